//! Encodes and decodes messages, replies and other values.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::erased::{Copier, Place, Value, lend_place, take_filled};
use super::error::Error;
use super::large::offer_tasks_if_large;
use super::msgpack::decoder::Decoder;
use super::msgpack::encoder::Encoder;
use super::msgpack::form::Form;
use super::msgpack::token::Reader;
use super::parts::Payload;
use super::round_trip::findings::Findings;
use super::round_trip::leads::Lead;
use super::round_trip::trial::{self, Refusal};
use super::scope;
use super::size_limit::{Excess, SizeLimit, bytes_within};
use crate::call::{CallError, RemoteReplier, ReplyAddress};
use crate::explorer::{self, Seen};
use crate::id::Creation;
use crate::node::LocalNode;
use crate::process::catch;
use crate::signal::{Encoded, Target};

/// A message or reply that can be sent to other nodes.
///
/// This trait is implemented automatically for every type that meets its bounds, so you only need
/// to derive `Serialize` and `Deserialize`. A value may be serialized several times, and the sender
/// may deserialize and then drop a copy to check that the value survives a round trip. Serializing,
/// deserializing and dropping a value must therefore have no side effects.
///
/// If a type derives `Deserialize` and has a parameter `T: Wire`, add `#[serde(bound = "")]`.
/// Otherwise the derive adds a second `Deserialize` bound, which the compiler finds ambiguous.
#[diagnostic::on_unimplemented(
    message = "`{Self}` can't be sent to other nodes",
    label = "not a message",
    note = "it and the types that it contains need \
            `#[derive(serde::Serialize, serde::Deserialize)]`, and must be `Send`",
    note = "in a message or a reply, an error can be sent as a `String`; a value that stays on \
            its node, such as a channel, can be wrapped in `noex::gen_server::NodeLocal`",
    note = "local messages only need to be `Send`: write `#[noex::server(local)]`; without that \
            macro, derive `noex::gen_server::LocalMessage` for the message type, and use \
            `LocalReplyTo` for such a reply"
)]
#[expect(
    misplaced_diagnostic_attributes,
    reason = "for `type Call = …`, it makes the compiler show the hint above instead of serde's"
)]
#[diagnostic::do_not_recommend]
pub trait Wire: Serialize + DeserializeOwned + Send + 'static {}

#[diagnostic::do_not_recommend]
impl<T: Serialize + DeserializeOwned + Send + 'static> Wire for T {}

/// Encodes `value` for the node `to`. Returns the bytes, and the addresses of the calls that its
/// reply handles answer.
///
/// # Errors
/// [`CallError::LocalOnly`] if the value contains a [`NodeLocal`](super::NodeLocal),
/// [`CallError::TooLarge`] if it is far larger than a message to `to` can be, otherwise
/// [`CallError::Codec`]. If reply handles were already encoded, their calls fail with this error.
/// The exact size is left to the router.
pub fn encode<T: Wire>(
    node: &LocalNode,
    to: Creation,
    value: &T,
) -> Result<(Payload, Vec<ReplyAddress>), CallError> {
    encode_erased(node, to, value, lend_place::<T>, limit_for(node, to))
}

/// Like [`encode`], for a value whose destination is chosen later. It is encoded for `node`
/// itself, and is too large if it is far over `limit`.
///
/// # Errors
/// The same as [`encode`].
pub fn encode_within<T: Wire>(
    node: &LocalNode,
    value: &T,
    limit: usize,
) -> Result<(Payload, Vec<ReplyAddress>), CallError> {
    let limit = SizeLimit::Bytes(limit);
    encode_erased(node, node.creation(), value, lend_place::<T>, limit)
}

/// Like [`encode`], but for a `target`, and writes the payload and the reply addresses into
/// `message`. That is faster than moving them there.
///
/// # Errors
/// The same as [`encode`].
#[inline]
pub fn encode_into<T: Wire>(
    message: &mut Encoded,
    node: &LocalNode,
    target: &Target,
    value: &T,
) -> Result<(), CallError> {
    encode_erased_into(message, node, target, value, lend_place::<T>)
}

#[inline]
fn limit_for(node: &LocalNode, to: Creation) -> SizeLimit {
    if to == node.creation() {
        SizeLimit::NONE
    } else {
        SizeLimit::OfMessage
    }
}

#[inline]
fn encode_erased(
    node: &LocalNode,
    to: Creation,
    value: &dyn Value,
    copy: Copier,
    limit: SizeLimit,
) -> Result<(Payload, Vec<ReplyAddress>), CallError> {
    let mut payload = Payload::EMPTY;
    scope::begin_encoding(node, to);
    let written = write_message(&mut payload, value, copy, limit);
    let replies = end_encoding(node, written)?;
    Ok((payload, replies))
}

#[inline]
fn encode_erased_into(
    message: &mut Encoded,
    node: &LocalNode,
    target: &Target,
    value: &dyn Value,
    copy: Copier,
) -> Result<(), CallError> {
    scope::begin_encoding(node, target.creation());
    let mut written = write_message(&mut message.payload, value, copy, SizeLimit::OfMessage);
    // Finding the node of a key takes time, so only a value that is too large asks for it.
    if matches!(written, Err(Refusal::TooLarge(_))) && node.may_be_local(target) {
        scope::repeat_handles();
        written = write_message(&mut message.payload, value, copy, SizeLimit::NONE);
    }
    let replies = end_encoding(node, written);
    if let (Err(CallError::LocalOnly), Target::Keyed { id, .. }) = (&replies, target) {
        node.report_local_message(id);
    }
    message.replies = replies?.into();
    Ok(())
}

#[cfg_attr(not(debug_assertions), inline(always))]
fn write_message(
    payload: &mut Payload,
    value: &dyn Value,
    copy: Copier,
    limit: SizeLimit,
) -> Result<(), Refusal> {
    write_value(
        payload,
        value,
        scope::repeat_handles,
        Some(copy),
        limit,
        None,
    )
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
        Err(Refusal::TooLarge(excess)) => excess.into(),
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
    encode_compact(&value, usize::MAX)
}

/// Like [`encode_value`], but stops if the value has more than `limit` bytes.
///
/// # Errors
/// [`CallError::TooLarge`], or [`CallError::Codec`] if the value can't be encoded.
pub fn encode_value_within<T: Serialize>(value: &T, limit: usize) -> Result<Bytes, CallError> {
    encode_compact(value, limit)
}

/// Shows a reply to the explorer of a test. Its `text_of` would be compiled for each type of reply.
#[inline]
pub(crate) fn announce_reply<R: Wire>(reply: &R) {
    announce_erased_reply(reply);
}

#[inline]
fn announce_erased_reply(reply: &dyn Value) {
    if explorer::is_installed() && size_of_val(reply) > 0 {
        explorer::sees(Seen::Reply(&|| encode_compact(reply, usize::MAX).ok()));
    }
}

fn encode_compact(value: &dyn Value, limit: usize) -> Result<Bytes, CallError> {
    let mut payload = Payload::EMPTY;
    match write_value(
        &mut payload,
        value,
        || {},
        None,
        SizeLimit::Bytes(limit),
        None,
    ) {
        Ok(()) | Err(Refusal::Unknown) => bytes_within(payload, limit),
        Err(Refusal::TooLarge(excess)) => Err(excess.into()),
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
    let mut place = None;
    match decode_from(&mut place, bytes, None, &mut []) {
        Ok(()) => Ok(take_filled(&mut place)),
        Err(error) => Err(error),
    }
}

/// Writes `value` in the first form from which it comes back. Without `copy`, doubts are ignored.
/// Calls `before_repeat` before it serializes the value again.
pub(super) fn write_value(
    payload: &mut Payload,
    value: &dyn Value,
    before_repeat: fn(),
    copy: Option<Copier>,
    limit: SizeLimit,
    findings: Option<&mut Findings<'_>>,
) -> Result<(), Refusal> {
    let write = |out: &mut Encoder| out.write(value);
    let mut encoder = Encoder::new(Form::Compact, limit);
    let written = catch(|| write(&mut encoder));
    if let Some(excess) = encoder.out.excess {
        // Another form is only chosen after a trial, and only differs where there are doubts.
        let copy = copy.filter(|_| encoder.doubts().open > 0);
        drop(encoder);
        return match copy {
            Some(copy) => write_if_shorter(payload, value, before_repeat, copy, excess, findings),
            None => Err(Refusal::TooLarge(excess)),
        };
    }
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

    trial::settle(payload, &encoder, &write, before_repeat, copy, findings)
}

/// Writes a value whose compact form is too large, if it may need a form that is not. For example,
/// the address `::` in a flattened struct shrinks from 19 bytes to 3.
#[cold]
fn write_if_shorter(
    payload: &mut Payload,
    value: &dyn Value,
    before_repeat: fn(),
    copy: Copier,
    excess: Excess,
    findings: Option<&mut Findings<'_>>,
) -> Result<(), Refusal> {
    before_repeat();
    if !trial::fits_if_marked(&|out| out.write(value), SizeLimit::Bytes(excess.limit)) {
        return Err(Refusal::TooLarge(excess));
    }
    before_repeat();
    write_value(
        payload,
        value,
        before_repeat,
        Some(copy),
        SizeLimit::NONE,
        findings,
    )
}

/// Decodes a `T`, and takes its reply handles out of `replies`.
#[inline]
pub(crate) fn decode<T: DeserializeOwned, const INLINE: usize>(
    payload: &Payload<INLINE>,
    replies: &mut [Option<RemoteReplier>],
) -> Result<T, CallError> {
    let mut place = None;
    match decode_payload(&mut place, payload, replies) {
        Ok(()) => Ok(take_filled(&mut place)),
        Err(error) => Err(error),
    }
}

#[cfg_attr(not(debug_assertions), inline(always))]
fn decode_payload<const INLINE: usize>(
    place: &mut dyn Place,
    payload: &Payload<INLINE>,
    replies: &mut [Option<RemoteReplier>],
) -> Result<(), CallError> {
    match payload.parts() {
        (body, []) if replies.is_empty() && scope::is_outside() => read(place, body),
        (body, []) => decode_from(place, body, None, replies),
        _shared => {
            let body = payload.clone().into_bytes();
            decode_from(place, &body, Some(&body), replies)
        }
    }
}

fn decode_from(
    place: &mut dyn Place,
    body: &[u8],
    source: Option<&Bytes>,
    replies: &mut [Option<RemoteReplier>],
) -> Result<(), CallError> {
    offer_tasks_if_large(body.len());
    scope::begin_decoding(source, replies);
    let decoded = read(place, body);
    scope::end_decoding(replies);
    decoded
}

#[cfg_attr(not(debug_assertions), inline(always))]
fn read(place: &mut dyn Place, body: &[u8]) -> Result<(), CallError> {
    read_with(place, &mut Decoder::new(Reader::new(body)), body)
}

/// Fills `place` with a `decoder` that is at the start of `body`.
#[cfg_attr(not(debug_assertions), inline(always))]
pub(super) fn read_with<'de>(
    place: &mut dyn Place,
    decoder: &mut Decoder<'de>,
    body: &'de [u8],
) -> Result<(), CallError> {
    match catch(|| place.fill(decoder)) {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(undecodable(&error, body)),
        Err(panic) => Err(undecodable(&Error::foreign(panic), body)),
    }
}

#[cold]
fn undecodable(error: &Error, body: &[u8]) -> CallError {
    CallError::Codec(error.describe_decoding(Reader::new(body)).into())
}
