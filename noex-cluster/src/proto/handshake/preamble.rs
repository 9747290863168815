//! Pure: the preamble of a connection, and how the received bytes are split into handshake
//! messages.

use bytes::{Buf, Bytes, BytesMut};

use super::error::{ForeignProtocol, HandshakeError};
use super::supported_versions::SupportedVersions;

/// The maximum size of a handshake message, in bytes. A hello has two names of at most 253 bytes
/// each, plus 200 other bytes. The limit leaves room for future fields, and bounds the memory that
/// an unauthenticated peer can use.
pub(crate) const HANDSHAKE_MESSAGE_SIZE_MAX: usize = 1024;

const MAGIC: [u8; 4] = *b"NOEX";

/// The size of the preamble: the magic and the version of the handshake.
const PREAMBLE_SIZE: usize = MAGIC.len() + 1;

/// The size of the refusal that replaces the second message: the magic and the supported versions.
const REFUSAL_SIZE: usize = MAGIC.len() + 2;

/// The first data that the dialler sends on a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FirstMessage {
    /// The version of the handshake.
    pub(crate) handshake: u8,
    /// The first message of the handshake.
    pub(crate) message: Bytes,
}

/// The first bytes of every connection with this version of the handshake.
pub(super) const fn preamble(handshake: u8) -> [u8; PREAMBLE_SIZE] {
    [MAGIC[0], MAGIC[1], MAGIC[2], MAGIC[3], handshake]
}

/// The answer to an unsupported version of the handshake. It can't be mistaken for a message,
/// because its first two bytes would be a length over the limit.
pub(crate) const fn version_refusal(versions: (u8, u8)) -> [u8; REFUSAL_SIZE] {
    [
        MAGIC[0], MAGIC[1], MAGIC[2], MAGIC[3], versions.0, versions.1,
    ]
}

/// Checks the start of a connection, which may be incomplete.
///
/// # Errors
/// [`HandshakeError::NotNoex`] or [`HandshakeError::UnsupportedVersion`], as soon as enough bytes
/// have arrived to detect it.
fn check_preamble(start: &[u8], ours: (u8, u8)) -> Result<(), HandshakeError> {
    if start.iter().zip(MAGIC).any(|(byte, magic)| *byte != magic) {
        return Err(HandshakeError::NotNoex(recognise(start)));
    }
    match start.get(MAGIC.len()) {
        Some(&version) => SupportedVersions::common_handshake(ours, (version, version)).map(drop),
        None => Ok(()),
    }
}

/// Guesses the protocol of a connection from its first bytes.
fn recognise(start: &[u8]) -> ForeignProtocol {
    const METHODS: [&[u8]; 7] = [
        b"GET ",
        b"POST ",
        b"PUT ",
        b"HEAD ",
        b"DELETE ",
        b"OPTIONS ",
        b"PRI * ",
    ];
    let begins = |whole: &[u8]| {
        start.len() >= 2
            && start
                .iter()
                .zip(whole)
                .all(|(byte, expected)| byte == expected)
    };
    match start {
        _ if METHODS.into_iter().any(begins) => ForeignProtocol::Http,
        _ if begins(&[0x16, 0x03]) => ForeignProtocol::Tls,
        _ if begins(b"SSH-") => ForeignProtocol::Ssh,
        _ => ForeignProtocol::Unknown,
    }
}

/// Removes the preamble and the first message from `wire` once they are complete. `ours` is the
/// range of handshake versions that this node supports.
///
/// # Errors
/// [`HandshakeError::NotNoex`], [`HandshakeError::UnsupportedVersion`] or
/// [`HandshakeError::TooLarge`], as soon as enough bytes have arrived to detect it.
pub(crate) fn take_first(
    wire: &mut BytesMut,
    ours: (u8, u8),
) -> Result<Option<FirstMessage>, HandshakeError> {
    check_preamble(wire, ours)?;
    let Some((preamble, message)) = wire.split_first_chunk::<PREAMBLE_SIZE>() else {
        return Ok(None);
    };
    let handshake = preamble[MAGIC.len()];
    if message_size(message)?.is_none_or(|size| message.len() < 2 + size) {
        return Ok(None);
    }
    wire.advance(PREAMBLE_SIZE);
    let message = take_third(wire)?;
    Ok(message.map(|message| FirstMessage { handshake, message }))
}

/// Removes the answer to the first message from `wire` once it is complete.
///
/// # Errors
/// * [`HandshakeError::UnsupportedVersion`] if the peer refuses the version of the handshake.
/// * [`HandshakeError::TooLarge`] if the answer is too large, as soon as its length has arrived.
pub(crate) fn take_second(
    wire: &mut BytesMut,
    ours: (u8, u8),
) -> Result<Option<Bytes>, HandshakeError> {
    if !wire.starts_with(&MAGIC) {
        // A prefix of `MAGIC` may be the start of a version refusal, so wait for more bytes instead
        // of reading it as a length.
        return if MAGIC.starts_with(wire) {
            Ok(None)
        } else {
            take_third(wire)
        };
    }
    let Some(&[_, _, _, _, lowest, highest]) = wire.first_chunk::<REFUSAL_SIZE>() else {
        return Ok(None);
    };
    let theirs = (lowest, highest);
    Err(HandshakeError::UnsupportedVersion { ours, theirs })
}

/// Removes the next handshake message from `wire` once it is complete.
///
/// # Errors
/// [`HandshakeError::TooLarge`] if the message is too large, as soon as its length has arrived.
pub(crate) fn take_third(wire: &mut BytesMut) -> Result<Option<Bytes>, HandshakeError> {
    match message_size(wire)? {
        Some(size) if wire.len() >= 2 + size => {
            wire.advance(2);
            Ok(Some(wire.split_to(size).freeze()))
        }
        Some(_) | None => Ok(None),
    }
}

fn message_size(wire: &[u8]) -> Result<Option<usize>, HandshakeError> {
    let Some(length) = wire.first_chunk() else {
        return Ok(None);
    };
    let size = usize::from(u16::from_be_bytes(*length));
    check_size(size)?;
    Ok(Some(size))
}

/// Checks the size limit of handshake messages.
pub(super) fn check_size(size: usize) -> Result<(), HandshakeError> {
    let limit = HANDSHAKE_MESSAGE_SIZE_MAX;
    if size > limit {
        return Err(HandshakeError::TooLarge { size, limit });
    }
    Ok(())
}

/// Returns the bytes to send for a handshake message: `before`, then the length of the message,
/// then the message.
pub(super) fn to_wire(before: &[u8], message: &[u8]) -> Vec<u8> {
    let length = u16::try_from(message.len()).expect("handshake messages are limited in size");
    [before, &length.to_be_bytes(), message].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OURS: (u8, u8) = (1, 1);

    #[test]
    fn a_foreign_protocol_is_recognised_by_its_first_bytes() {
        let stranger = |start: &[u8]| match check_preamble(start, OURS) {
            Err(HandshakeError::NotNoex(stranger)) => stranger,
            other => panic!("{other:?}"),
        };
        assert_eq!(stranger(b"GET / HTTP/1.1\r\n"), ForeignProtocol::Http);
        assert_eq!(stranger(b"POST "), ForeignProtocol::Http);
        assert_eq!(stranger(b"PRI * HTTP/2.0"), ForeignProtocol::Http);
        assert_eq!(stranger(&[0x16, 0x03, 0x01, 0, 5]), ForeignProtocol::Tls);
        assert_eq!(stranger(b"SSH-2"), ForeignProtocol::Ssh);
        assert_eq!(stranger(b"x"), ForeignProtocol::Unknown);
        assert_eq!(stranger(b"NOPE"), ForeignProtocol::Unknown);
    }

    #[test]
    fn an_incomplete_preamble_is_not_refused() {
        for size in 0..=PREAMBLE_SIZE {
            assert_eq!(check_preamble(&preamble(1)[..size], OURS), Ok(()));
        }
    }

    #[test]
    fn an_unsupported_version_is_reported_with_the_supported_ones() {
        let error = check_preamble(&preamble(2), OURS).unwrap_err();
        assert_eq!(
            error.to_string(),
            "no common handshake version: the peer supports 2-2, this node 1-1; upgrade the older \
             node"
        );
        assert_eq!(check_preamble(&preamble(2), (1, 3)), Ok(()));
    }

    #[test]
    fn a_refusal_of_the_version_is_no_message() {
        let whole = version_refusal((2, 3));
        for size in 0..whole.len() {
            let mut wire = BytesMut::from(&whole[..size]);
            assert_eq!(take_second(&mut wire, OURS), Ok(None));
        }
        assert_eq!(
            take_second(&mut BytesMut::from(&whole[..]), OURS),
            Err(HandshakeError::UnsupportedVersion {
                ours: OURS,
                theirs: (2, 3)
            })
        );
    }

    #[test]
    fn only_complete_messages_are_taken() {
        let whole = [&preamble(1)[..], &[0, 3], b"abc"].concat();
        for size in 0..whole.len() {
            let mut wire = BytesMut::from(&whole[..size]);
            assert_eq!(take_first(&mut wire, OURS), Ok(None));
            assert_eq!(wire.len(), size);
        }
        let mut wire = BytesMut::from(&[&whole[..], &[0, 1], b"d", &[0]].concat()[..]);
        let first = take_first(&mut wire, OURS).unwrap().unwrap();
        assert_eq!((first.handshake, &*first.message), (1, &b"abc"[..]));
        assert_eq!(take_second(&mut wire, OURS).unwrap().unwrap(), "d");
        assert_eq!(take_second(&mut wire, OURS), Ok(None));
        assert_eq!(take_third(&mut wire), Ok(None));
    }

    #[test]
    fn a_length_over_the_limit_is_refused_before_the_message_comes() {
        let mut wire = BytesMut::from(&[&preamble(1)[..], &[4, 1]].concat()[..]);
        let error = HandshakeError::TooLarge {
            size: 1025,
            limit: 1024,
        };
        assert_eq!(take_first(&mut wire, OURS), Err(error.clone()));
        let mut wire = BytesMut::from(&[4, 1][..]);
        assert_eq!(take_second(&mut wire, OURS), Err(error.clone()));
        assert_eq!(take_third(&mut wire), Err(error));
    }
}
