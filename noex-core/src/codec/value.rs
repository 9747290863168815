//! Encodes and decodes single values. Messages and states are built on this.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::erased::{Copier, Place, Value, take_filled};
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
use super::scope::{self, Handles};
use super::size_limit::{Excess, SizeLimit, bytes_within};
use crate::call::CallError;
use crate::panic::catch;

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

pub(super) fn encode_compact(value: &dyn Value, limit: usize) -> Result<Bytes, CallError> {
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

pub(super) fn decode_from(
    place: &mut dyn Place,
    body: &[u8],
    source: Option<&Bytes>,
    replies: &mut Handles,
) -> Result<(), CallError> {
    offer_tasks_if_large(body.len());
    scope::begin_decoding(source, replies);
    let decoded = read(place, body);
    scope::end_decoding(replies);
    decoded
}

#[cfg_attr(not(debug_assertions), inline(always))]
pub(super) fn read(place: &mut dyn Place, body: &[u8]) -> Result<(), CallError> {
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
