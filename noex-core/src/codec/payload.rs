//! Encodes and decodes messages, replies and other values.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::decoder::Decoder;
use super::encoder::Encoder;
use super::error::Error;
use super::form::Form;
use super::large::{LARGE_SIZE, run_large, run_large_if};
use super::leads::Lead;
use super::parts::Payload;
use super::scope;
use super::token::Reader;
use super::trial::{self, Copier, Refusal, Write, copy};
use crate::call::{CallError, RemoteReplier, ReplyAddress};
use crate::id::Creation;
use crate::node::LocalNode;
use crate::process::catch;
use crate::signal::Encoded;

/// A message or reply that can be sent to other nodes.
///
/// Implemented for every type with these bounds. Derive `Serialize` and `Deserialize` to get it. A
/// value can be serialized several times, and its sender may decode and drop a copy to see whether
/// it comes back equal. So these steps must have no side effects.
#[diagnostic::on_unimplemented(
    message = "`{Self}` can't be sent to other nodes",
    label = "not a message",
    note = "it and the types that it contains need \
            `#[derive(serde::Serialize, serde::Deserialize)]`, and must be `Send`",
    note = "in a message or a reply, an error can be sent as a `String`; a value that stays on \
            its node, such as a channel, can be wrapped in `noex::gen_server::NodeLocal`; with \
            `#[noex::server(local)]`, parameters and returned values only need to be `Send`"
)]
pub trait Wire: Serialize + DeserializeOwned + Send + 'static {}

#[diagnostic::do_not_recommend]
impl<T: Serialize + DeserializeOwned + Send + 'static> Wire for T {}

/// Encodes `value` for the node `to`. Returns the bytes, and the addresses of the calls that its
/// reply handles answer.
///
/// # Errors
/// [`CallError::LocalOnly`] if the value contains a [`NodeLocal`](super::NodeLocal), otherwise
/// [`CallError::Codec`]. If reply handles were already encoded, their calls fail with this error.
pub fn encode<T: Wire>(
    node: &LocalNode,
    to: Creation,
    value: &T,
) -> Result<(Payload, Vec<ReplyAddress>), CallError> {
    let mut payload = Payload::EMPTY;
    let replies = encode_payload(&mut payload, node, to, value)?;
    Ok((payload, replies))
}

/// Like [`encode`], but writes the payload and the reply addresses into `message`. That is faster
/// than moving them there.
///
/// # Errors
/// The same as [`encode`].
#[inline]
pub fn encode_into<T: Wire>(
    message: &mut Encoded,
    node: &LocalNode,
    to: Creation,
    value: &T,
) -> Result<(), CallError> {
    message.replies = encode_payload(&mut message.payload, node, to, value)?.into();
    Ok(())
}

#[cfg_attr(not(debug_assertions), inline(always))]
fn encode_payload<T: Wire>(
    payload: &mut Payload,
    node: &LocalNode,
    to: Creation,
    value: &T,
) -> Result<Vec<ReplyAddress>, CallError> {
    scope::begin_encoding(node, to);
    let written = write_faithfully(payload, value, scope::repeat_handles);
    end_encoding(node, written)
}

#[cfg_attr(not(debug_assertions), inline(always))]
fn end_encoding(
    node: &LocalNode,
    written: Result<(), Refusal>,
) -> Result<Vec<ReplyAddress>, CallError> {
    let (replies, local_only) = scope::end_encoding();
    let error = match written {
        Ok(()) | Err(Refusal::Unknown) => return Ok(replies),
        Err(_) if local_only => CallError::LocalOnly,
        Err(Refusal::Unwritable(cause) | Refusal::Unreadable(cause)) => CallError::Codec(cause),
    };
    for address in replies {
        node.fail_call(address, error.clone().forwarded());
    }
    Err(error)
}

/// Encodes plain data of noex itself, always in the compact form. For the values of users, there is
/// [`encode_state`](super::encode_state).
///
/// # Errors
/// [`CallError::Codec`] if the value can't be encoded.
pub fn encode_value<T: Serialize + ?Sized>(value: &T) -> Result<Bytes, CallError> {
    let mut payload = Payload::EMPTY;
    match write_erased(&mut payload, &|out| out.write(value), || {}, None) {
        Ok(()) | Err(Refusal::Unknown) => Ok(payload.into_bytes()),
        Err(Refusal::Unwritable(cause) | Refusal::Unreadable(cause)) => {
            Err(CallError::Codec(cause))
        }
    }
}

/// Decodes a value without reply handles.
///
/// # Errors
/// [`CallError::Codec`] if the bytes are not a `T`.
pub fn decode_value<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CallError> {
    decode_from(bytes, None, &mut [])
}

/// Writes `value` in the first form from which it comes back. Calls `before_repeat` before it
/// serializes the value again.
#[cfg_attr(not(debug_assertions), inline(always))]
pub(super) fn write_faithfully<T: Wire>(
    payload: &mut Payload,
    value: &T,
    before_repeat: fn(),
) -> Result<(), Refusal> {
    let write = |out: &mut Encoder| out.write(value);
    write_erased(payload, &write, before_repeat, Some(copy::<T>))
}

/// Serializes a value. If it turns out to be large, starts over while another thread takes over
/// this thread's tasks. Without `copy`, doubts are ignored.
fn write_erased(
    payload: &mut Payload,
    write: Write<'_>,
    before_repeat: fn(),
    copy: Option<Copier>,
) -> Result<(), Refusal> {
    let mut encoder = Encoder::new(Form::Compact);
    let written = catch(|| {
        let mut written = write(&mut encoder);
        if encoder.out.has_stopped {
            encoder.restart();
            before_repeat();
            run_large(&mut || written = write(&mut encoder));
        }
        written
    });
    encoder.out.finish(payload);

    if let Err(error) = written.unwrap_or_else(|panic| Err(Error::new(panic))) {
        let cause = error.describe_encoding(payload.reader());
        return Err(Refusal::Unwritable(cause.into()));
    }

    let Some(copy) = copy else {
        return Ok(());
    };
    if encoder.doubts().are_none() {
        return Ok(());
    }
    if Lead::of(payload, &encoder, copy).is_some_and(Lead::has_passed) {
        return Ok(());
    }

    trial::settle(payload, &encoder, write, before_repeat, copy)
}

/// Decodes a `T`, and takes its reply handles out of `replies`.
#[inline]
pub(crate) fn decode<T: DeserializeOwned, const INLINE: usize>(
    payload: &Payload<INLINE>,
    replies: &mut [Option<RemoteReplier>],
) -> Result<T, CallError> {
    match payload.parts() {
        (body, []) if replies.is_empty() && scope::is_outside() => read(body),
        (body, []) => decode_from(body, None, replies),
        _shared => {
            let body = payload.clone().into_bytes();
            decode_from(&body, Some(&body), replies)
        }
    }
}

fn decode_from<T: DeserializeOwned>(
    body: &[u8],
    source: Option<&Bytes>,
    replies: &mut [Option<RemoteReplier>],
) -> Result<T, CallError> {
    scope::begin_decoding(source, replies);
    let decoded = run_large_if(body.len() > LARGE_SIZE, || read(body));
    scope::end_decoding(replies);
    decoded
}

fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, CallError> {
    read_with(&mut Decoder::new(Reader::new(body)), body)
}

/// Decodes a `T` with a `decoder` that is at the start of `body`.
#[inline]
pub(super) fn read_with<'de, T: DeserializeOwned>(
    decoder: &mut Decoder<'de>,
    body: &'de [u8],
) -> Result<T, CallError> {
    match catch(|| T::deserialize(&mut *decoder)) {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => Err(undecodable(&error, body)),
        Err(panic) => Err(undecodable(&Error::foreign(panic), body)),
    }
}

#[cold]
fn undecodable(error: &Error, body: &[u8]) -> CallError {
    CallError::Codec(error.describe_decoding(Reader::new(body)).into())
}
