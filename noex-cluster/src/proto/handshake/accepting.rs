//! Pure: `Accepting`, the acceptor's side of the handshake.
//!
//! ```text
//! message 1 ──read_first──▶ Accepting, message 2 to be sent ──message 3──▶ Accepted
//! ```

use snow::HandshakeState;

use super::channel::Channel;
use super::error::HandshakeError;
use super::hello::Hello;
use super::noise::{self, Side};
use super::preamble::{FirstMessage, check_size, to_wire};
use crate::secret::{Keyring, StaticKey};

/// An acceptor that has answered and waits for the third message.
#[derive(Debug)]
pub(crate) struct Accepting {
    state: HandshakeState,
    hello: Hello,
    handshake: u8,
    key_index: usize,
}

/// The result of the handshake for the acceptor.
#[derive(Debug)]
pub(crate) struct Accepted {
    /// The hello of the peer.
    pub(crate) peer: Hello,
    /// The peer's static key, which changes with each restart.
    pub(crate) peer_key: [u8; 32],
    /// The agreed version of the wire format.
    pub(crate) version: u16,
    /// The encrypted stream for all further data.
    pub(crate) channel: Channel,
    /// The index of the secret that the peer used. 0 is the current one.
    pub(crate) key_index: usize,
}

impl Accepting {
    /// Reads the first message, as returned by [`take_first`](super::take_first). Returns the
    /// answer to write.
    ///
    /// # Errors
    /// * [`HandshakeError::WrongSecret`] if no key fits. The dialler must not get an answer then.
    /// * [`HandshakeError::BadMessage`] if the message is malformed.
    pub(crate) fn read_first(
        keys: &Keyring,
        own: &StaticKey,
        cluster_name: &str,
        hello: &Hello,
        first: &FirstMessage,
    ) -> Result<(Self, Vec<u8>), HandshakeError> {
        check_size(first.message.len())?;
        let prologue = noise::prologue(first.handshake, cluster_name);
        for (key_index, key) in keys.iter().enumerate() {
            // A failed read leaves its cipher key in the Noise state, so each key is tried with a
            // new state.
            let mut state = noise::fresh_state(Side::Acceptor, key, own, &prologue);
            match noise::read(&mut state, &first.message) {
                Ok(_nothing) => return Self::answer(state, hello, first.handshake, key_index),
                Err(snow::Error::Decrypt) => {}
                Err(_malformed) => return Err(HandshakeError::BadMessage),
            }
        }
        Err(HandshakeError::WrongSecret)
    }

    pub(super) fn answer(
        mut state: HandshakeState,
        hello: &Hello,
        handshake: u8,
        key_index: usize,
    ) -> Result<(Self, Vec<u8>), HandshakeError> {
        noise::forget_key(&mut state);
        let answer = noise::write(&mut state, &hello.encode())?;
        let accepting = Self {
            state,
            hello: hello.clone(),
            handshake,
            key_index,
        };
        Ok((accepting, to_wire(&[], &answer)))
    }

    /// Reads the third message, as returned by [`take_third`](super::take_third).
    ///
    /// # Errors
    /// * [`HandshakeError::BadMessage`] if the message does not belong to this handshake.
    /// * [`HandshakeError::Incompatible`] if there is no common version of the wire format.
    /// * [`HandshakeError::Downgraded`] if both nodes support a later version of the handshake.
    /// * [`HandshakeError::TooOld`] if the peer lacks a required capability.
    pub(crate) fn read_third(mut self, message: &[u8]) -> Result<Accepted, HandshakeError> {
        check_size(message.len())?;
        let payload = noise::read(&mut self.state, message)
            .map_err(|_details_help_forgers| HandshakeError::BadMessage)?;
        let peer = Hello::decode(&payload)?;
        let version = self.hello.agree(&peer, self.handshake)?;
        let peer_key = noise::peer_key(&self.state)?;
        let channel = Channel::new(self.state, Side::Acceptor);
        Ok(Accepted {
            peer,
            peer_key,
            version,
            channel,
            key_index: self.key_index,
        })
    }
}
