//! Pure: `Dialling`, the dialler's side of the handshake.
//!
//! ```text
//! start ──message 1──▶ Dialling ──message 2──▶ Dialled, message 3 to be sent
//! ```

use snow::HandshakeState;

use super::channel::Channel;
use super::error::HandshakeError;
use super::hello::Hello;
use super::noise::{self, Side};
use super::preamble::{check_size, preamble, to_wire};
use crate::secret::{LinkKey, StaticKey};

/// A dialler that waits for the second message.
#[derive(Debug)]
pub(crate) struct Dialling {
    state: HandshakeState,
    hello: Hello,
    handshake: u8,
}

/// The result of the handshake for the dialler. The acceptor can read data from the channel only
/// after it has read `third`.
#[derive(Debug)]
pub(crate) struct Dialled {
    /// The third message. It must be written before any record of `channel`.
    pub(crate) third: Vec<u8>,
    /// The hello of the peer.
    pub(crate) peer: Hello,
    /// The peer's static key, which changes with each restart.
    pub(crate) peer_key: [u8; 32],
    /// The agreed version of the wire format.
    pub(crate) version: u16,
    /// The encrypted stream for all further data.
    pub(crate) channel: Channel,
}

/// The error returned when the dialler rejects the second handshake message.
#[derive(Debug)]
pub(crate) struct InvalidSecondMessage {
    pub(crate) error: HandshakeError,
    /// The third message, if the peer has proved that it knows the secret. It must be written
    /// before the connection is closed, so that the peer can report the incompatibility too.
    pub(crate) third: Option<Vec<u8>>,
}

impl From<HandshakeError> for InvalidSecondMessage {
    fn from(error: HandshakeError) -> Self {
        Self { error, third: None }
    }
}

impl Dialling {
    /// Starts a handshake with this version and key. Returns the bytes to write.
    ///
    /// # Errors
    /// [`HandshakeError::TooLarge`], which can't happen for a first message.
    pub(crate) fn start(
        handshake: u8,
        key: &LinkKey,
        own: &StaticKey,
        cluster_name: &str,
        hello: &Hello,
    ) -> Result<(Self, Vec<u8>), HandshakeError> {
        let prologue = noise::prologue(handshake, cluster_name);
        let state = noise::fresh_state(Side::Dialler, key, own, &prologue);
        Self::begin(state, handshake, hello)
    }

    pub(super) fn begin(
        mut state: HandshakeState,
        handshake: u8,
        hello: &Hello,
    ) -> Result<(Self, Vec<u8>), HandshakeError> {
        let message = noise::write(&mut state, &[])?;
        noise::forget_key(&mut state);
        Ok((
            Self {
                state,
                hello: hello.clone(),
                handshake,
            },
            to_wire(&preamble(handshake), &message),
        ))
    }

    /// Reads the second message, as returned by [`take_second`](super::take_second).
    ///
    /// # Errors
    /// [`InvalidSecondMessage`] with one of these errors:
    /// * [`HandshakeError::BadMessage`] if this is not an answer to the first message.
    /// * [`HandshakeError::Incompatible`] if there is no common version of the wire format.
    /// * [`HandshakeError::Downgraded`] if both nodes support a later version of the handshake.
    /// * [`HandshakeError::TooOld`] if the peer lacks a required capability.
    pub(crate) fn read_second(mut self, message: &[u8]) -> Result<Dialled, InvalidSecondMessage> {
        check_size(message.len())?;
        let payload = noise::read(&mut self.state, message)
            .map_err(|_details_help_forgers| HandshakeError::BadMessage)?;
        let peer = Hello::decode(&payload)?;
        let agreed = self.hello.agree(&peer, self.handshake);

        let peer_key = noise::peer_key(&self.state)?;
        let message = noise::write(&mut self.state, &self.hello.encode())?;
        let third = to_wire(&[], &message);
        let version = match agreed {
            Ok(version) => version,
            Err(error) => {
                let third = Some(third);
                return Err(InvalidSecondMessage { error, third });
            }
        };

        let channel = Channel::new(self.state, Side::Dialler);
        Ok(Dialled {
            third,
            peer,
            peer_key,
            version,
            channel,
        })
    }
}
