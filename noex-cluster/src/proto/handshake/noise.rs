//! Pure: the Noise state of both sides. Only the ephemeral key is random; snow generates it itself.

use snow::{Builder, HandshakeState};

use super::crypto::{Crypto, PATTERN};
use super::error::HandshakeError;
use super::preamble::{HANDSHAKE_MESSAGE_SIZE_MAX, preamble};
use crate::secret::{LinkKey, StaticKey};

/// The side of the connection that a state belongs to.
#[derive(Debug, Clone, Copy)]
pub(super) enum Side {
    Dialler,
    Acceptor,
}

/// Creates the Noise state for a new handshake. The handshake succeeds only if both sides have the
/// same key, version and cluster name.
pub(super) fn fresh_state(
    side: Side,
    key: &LinkKey,
    own: &StaticKey,
    prologue: &[u8],
) -> HandshakeState {
    let params = PATTERN.parse().expect("snow supports the pattern");
    let builder = Builder::with_resolver(params, Box::new(Crypto))
        .psk(0, key.bytes())
        .and_then(|builder| builder.local_private_key(own.private()))
        .and_then(|builder| builder.prologue(prologue))
        .expect("each part is set once");
    let state = match side {
        Side::Dialler => builder.build_initiator(),
        Side::Acceptor => builder.build_responder(),
    };
    state.expect("all keys of the pattern are set, with the right size")
}

/// Like [`fresh_state`], but with fixed keys instead of secret and random ones.
#[cfg(test)]
pub(super) fn fixed_state(
    side: Side,
    key: &LinkKey,
    private: &[u8; 32],
    one_time: &[u8; 32],
    prologue: &[u8],
) -> HandshakeState {
    let params = PATTERN.parse().unwrap();
    let builder = Builder::with_resolver(params, Box::new(Crypto))
        .psk(0, key.bytes())
        .unwrap()
        .local_private_key(private)
        .unwrap()
        .fixed_ephemeral_key_for_testing_only(one_time)
        .prologue(prologue)
        .unwrap();
    match side {
        Side::Dialler => builder.build_initiator().unwrap(),
        Side::Acceptor => builder.build_responder().unwrap(),
    }
}

/// Returns the prologue of the Noise protocol. It is not sent, but the handshake fails if the two
/// sides have different ones.
pub(super) fn prologue(version: u8, cluster_name: &str) -> Vec<u8> {
    let length = u64::try_from(cluster_name.len()).expect("lengths fit 64 bits");
    [
        &preamble(version)[..],
        &length.to_be_bytes(),
        cluster_name.as_bytes(),
    ]
    .concat()
}

/// Wipes the pre-shared key from the state. The key is only needed for the first message.
pub(super) fn forget_key(state: &mut HandshakeState) {
    state
        .set_psk(0, &[0; 32])
        .expect("the index and the size are those of the pre-shared key");
}

/// Creates the next message, with this payload.
pub(super) fn write(state: &mut HandshakeState, payload: &[u8]) -> Result<Vec<u8>, HandshakeError> {
    let size = payload.len();
    let limit = HANDSHAKE_MESSAGE_SIZE_MAX;
    let mut message = vec![0; limit];
    let size = state
        .write_message(payload, &mut message)
        .map_err(|_it_did_not_fit| HandshakeError::TooLarge { size, limit })?;
    message.truncate(size);
    Ok(message)
}

/// Reads the peer's next message, and returns its payload.
pub(super) fn read(state: &mut HandshakeState, message: &[u8]) -> Result<Vec<u8>, snow::Error> {
    // snow needs a buffer that is larger than the payload. The caller has checked the message's
    // size.
    let mut payload = vec![0; message.len()];
    let size = state.read_message(message, &mut payload)?;
    payload.truncate(size);
    Ok(payload)
}

/// The peer's static public key, which the handshake has verified.
pub(super) fn peer_key(state: &HandshakeState) -> Result<[u8; 32], HandshakeError> {
    state
        .get_remote_static()
        .and_then(|key| key.try_into().ok())
        .ok_or(HandshakeError::BadMessage)
}
