//! Pure: exit reasons and call errors on the wire, as MessagePack with named fields.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use noex_core::{CallError, ExitReason, Panic};
use rmp_serde::Deserializer;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

use super::body::Body;
use super::error::WireError;
use super::limits::{MSGPACK_DEPTH_MAX, MSGPACK_SIZE_MAX, TEXT_SIZE_MAX};

/// How a frame says [`CallError::NotUnderstood`].
#[derive(Serialize, Deserialize)]
enum NotExecuted {
    Undecodable(Arc<str>),
}

/// Appends an exit reason. It has no length prefix, so it must be the last field of a frame.
pub(super) fn put_reason(out: &mut BytesMut, reason: &ExitReason) {
    put_msgpack(out, &bound_reason(reason));
}

/// Appends a call error. It has no length prefix, so it must be the last field of a frame.
pub(super) fn put_call_error(out: &mut BytesMut, error: &CallError) {
    match error {
        CallError::NotUnderstood(text) => {
            put_msgpack(out, &NotExecuted::Undecodable(bound_text(text)));
        }
        error => put_msgpack(out, &bound_error(error)),
    }
}

/// Reads an exit reason, which extends to the end of the frame.
pub(super) fn take_reason(body: Body<'_>) -> Result<ExitReason, WireError> {
    let unknown = || ExitReason::error("unknown exit reason from a newer version of noex");
    Ok(decode_whole(&take_msgpack(body)?).unwrap_or_else(unknown))
}

/// Reads a call error, which extends to the end of the frame.
pub(super) fn take_call_error(body: Body<'_>) -> Result<CallError, WireError> {
    let unknown = || CallError::Codec(Arc::from("unknown error from a newer version of noex"));
    let bytes = take_msgpack(body)?;
    Ok(match decode_whole::<CallError>(&bytes) {
        // In a frame, only `NotExecuted` says that the call was not executed.
        Some(CallError::NotUnderstood(cause)) => CallError::Codec(cause),
        Some(error) => error,
        None => match decode_whole(&bytes) {
            Some(NotExecuted::Undecodable(cause)) => CallError::not_understood_by_peer(&cause),
            None => unknown(),
        },
    })
}

fn put_msgpack(out: &mut BytesMut, value: &impl Serialize) {
    rmp_serde::encode::write_named(&mut out.writer(), value)
        .expect("encoding plain data into memory can't fail");
}

/// Returns the bytes of a valid MessagePack value. If it does not have the expected type, it is
/// assumed to come from a later version of noex.
fn take_msgpack(body: Body<'_>) -> Result<Bytes, WireError> {
    if body.len() > MSGPACK_SIZE_MAX {
        return Err(WireError::TooLong("reason"));
    }
    let bytes = body.into_rest();
    // This comes first, because it counts every level. With a type, rmp-serde skips the variants.
    if decode_whole::<IgnoredAny>(&bytes).is_none() {
        return Err(WireError::Field("reason"));
    }
    Ok(bytes)
}

fn decode_whole<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let mut rest = bytes;
    let mut decoder = Deserializer::new(&mut rest);
    decoder.set_max_depth(MSGPACK_DEPTH_MAX);
    let value = T::deserialize(&mut decoder).ok()?;
    if rest.is_empty() { Some(value) } else { None }
}

/// Truncates the texts of an error if they are too long.
fn bound_error(error: &CallError) -> CallError {
    match error {
        CallError::Exited(reason) => CallError::Exited(bound_reason(reason)),
        CallError::Codec(text) => CallError::Codec(bound_text(text)),
        CallError::NotUnderstood(text) => CallError::NotUnderstood(bound_text(text)),
        CallError::NotCommitted(text) => CallError::NotCommitted(bound_text(text)),
        CallError::Forwarded(inner) => CallError::Forwarded(Box::new(bound_error(inner))),
        short => short.clone(),
    }
}

/// Truncates the texts of a reason if they are too long.
fn bound_reason(reason: &ExitReason) -> ExitReason {
    match reason {
        ExitReason::ShutdownWith(text) => ExitReason::ShutdownWith(bound_text(text)),
        ExitReason::Error(text) => ExitReason::Error(bound_text(text)),
        ExitReason::Panic(Panic {
            message, location, ..
        }) => {
            let location = location.as_ref().map(bound_text);
            ExitReason::Panic(Panic::new(bound_text(message), location))
        }
        short => short.clone(),
    }
}

fn bound_text(text: &Arc<str>) -> Arc<str> {
    if text.len() <= TEXT_SIZE_MAX {
        return Arc::clone(text);
    }
    Arc::from(&text[..text.floor_char_boundary(TEXT_SIZE_MAX)])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: impl Into<Bytes>) -> Result<ExitReason, WireError> {
        take_reason(Body::shared(&bytes.into()))
    }

    #[test]
    fn a_reason_of_a_later_version_is_an_error_with_a_text() {
        for later in [&b"\xa8Migrated"[..], b"\x81\xa8Migrated\x91\x01"] {
            assert!(matches!(read(later), Ok(ExitReason::Error(_))), "{later:?}");
        }
    }

    #[test]
    fn only_the_variant_on_the_wire_says_that_a_call_was_not_decoded() {
        let error = CallError::NotUnderstood("unknown variant".into());
        let mut out = BytesMut::new();
        put_call_error(&mut out, &error);
        assert!(out.starts_with(b"\x81\xabUndecodable"));
        let read = |out: BytesMut| take_call_error(Body::shared(&out.freeze())).unwrap();
        assert_eq!(read(out), error);

        // Release 0.1.9 sends the whole text of its error.
        let mut out = BytesMut::new();
        put_msgpack(
            &mut out,
            &NotExecuted::Undecodable(error.to_string().into()),
        );
        assert_eq!(read(out), error);

        let mut out = BytesMut::new();
        put_msgpack(&mut out, &error);
        assert_eq!(read(out), CallError::Codec("unknown variant".into()));
    }

    #[test]
    fn what_is_not_messagepack_is_refused() {
        for bad in [&b""[..], b"\xc1", b"\xa8Migr", b"\xa6Normal\x00"] {
            assert_eq!(read(bad), Err(WireError::Field("reason")), "{bad:?}");
        }
        assert_eq!(read(vec![0x91; 10_000]), Err(WireError::Field("reason")));
        assert_eq!(
            read(vec![0; MSGPACK_SIZE_MAX + 1]),
            Err(WireError::TooLong("reason"))
        );
    }

    #[test]
    fn an_error_within_thousands_of_variants_is_refused() {
        let deep = [&b"\x81\xa9Forwarded".repeat(2_000)[..], b"\xa4Full"].concat();
        let read = take_call_error(Body::shared(&deep.into()));
        assert_eq!(read, Err(WireError::Field("reason")));
    }

    #[test]
    fn a_long_text_is_cut_between_characters() {
        let long: Arc<str> = Arc::from("xč".repeat(TEXT_SIZE_MAX));
        let panic = Panic::new(Arc::clone(&long), Some(Arc::clone(&long)));
        for reason in [
            ExitReason::Error(Arc::clone(&long)),
            ExitReason::ShutdownWith(Arc::clone(&long)),
            ExitReason::Panic(panic),
        ] {
            let mut out = BytesMut::new();
            put_reason(&mut out, &reason);
            assert!(out.len() <= MSGPACK_SIZE_MAX);
            let read = read(out).unwrap();
            assert_eq!(read.is_orderly(), reason.is_orderly());
            assert!(
                reason
                    .to_string()
                    .starts_with(read.to_string().split("xčxč").next().unwrap())
            );
        }
    }
}
