//! Encodes and decodes messages and replies, with their reply handles.

use serde::de::DeserializeOwned;

use super::erased::{Copier, Place, Value, lend_place, take_filled};
use super::parts::Payload;
use super::round_trip::trial::Refusal;
use super::scope;
use super::size_limit::SizeLimit;
use super::value::{Wire, decode_from, encode_compact, read, write_value};
use crate::call::{CallError, RemoteReplier, ReplyAddress};
use crate::explorer::{self, Seen};
use crate::id::Creation;
use crate::node::LocalNode;
use crate::signal::{Encoded, Target};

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
