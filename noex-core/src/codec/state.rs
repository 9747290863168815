//! Encodes and decodes values that outlive the program that wrote them: the states of servers.

use bytes::Bytes;

use super::erased::{Copier, Value, WirePlace, lend_place, take_filled};
use super::evolution::repair::{self, Sites};
use super::large::offer_tasks_if_large;
use super::msgpack::decoder::Decoder;
use super::msgpack::token::Reader;
use super::parts::Payload;
use super::payload::{Wire, read_with, write_value};
use super::round_trip::trial::{Refusal, make_copy};
use super::scope;
use super::size_limit::{SizeLimit, bytes_within};
use crate::call::CallError;
use crate::effects::discarding;
use crate::process::drop_silently;

/// Encodes a value without reply handles, such as the state of a server. A value that its own type
/// can't decode is encoded all the same, because the next version of the type may be able to.
///
/// # Errors
/// [`CallError::Codec`] if the value can't be encoded, or if it would come back changed.
pub fn encode_state<T: Wire>(value: &T) -> Result<Bytes, CallError> {
    encode(value, lend_place::<T>, usize::MAX)
}

/// Like [`encode_state`], but stops if the value has more than `limit` bytes.
///
/// # Errors
/// [`CallError::TooLarge`], or those of [`encode_state`].
pub fn encode_state_within<T: Wire>(value: &T, limit: usize) -> Result<Bytes, CallError> {
    encode(value, lend_place::<T>, limit)
}

/// Checks that the result of [`encode_state`] can be decoded as a `T`.
///
/// # Errors
/// [`CallError::Codec`] with the path of the field that can't be decoded.
pub fn check_state<T: Wire>(bytes: &[u8]) -> Result<(), CallError> {
    check(bytes, lend_place::<T>)
}

/// Decodes a state. Unlike [`decode_value`](super::decode_value), this also reads the states that
/// release 0.1.0 has written, but could not read.
///
/// # Errors
/// [`CallError::Codec`] with the path of the field that can't be decoded.
pub fn decode_state<T: Wire>(bytes: &[u8]) -> Result<T, CallError> {
    let mut place: Option<T> = None;
    match decode(&mut place, bytes, lend_place::<T>) {
        Ok(()) => Ok(take_filled(&mut place)),
        Err(error) => Err(error),
    }
}

fn encode(value: &dyn Value, copy: Copier, limit: usize) -> Result<Bytes, CallError> {
    let mut payload = Payload::EMPTY;
    match write_value(
        &mut payload,
        value,
        || {},
        Some(copy),
        SizeLimit::Bytes(limit),
    ) {
        Ok(()) | Err(Refusal::Unreadable(_) | Refusal::Unknown) => bytes_within(payload, limit),
        Err(Refusal::TooLarge(excess)) => Err(excess.into()),
        Err(Refusal::Unwritable(cause)) => Err(CallError::Codec(cause)),
    }
}

fn check(bytes: &[u8], copy: Copier) -> Result<(), CallError> {
    let input = Reader::new(bytes);
    offer_tasks_if_large(bytes.len());
    let copied = make_copy(copy, &mut Decoder::new(input), &[], &mut |_, _| {});
    copied.map_err(|error| CallError::Codec(error.describe_decoding(input).into()))
}

fn decode(place: &mut dyn WirePlace, bytes: &[u8], copy: Copier) -> Result<(), CallError> {
    offer_tasks_if_large(bytes.len());
    scope::begin_decoding(None, &mut []);
    let decoded = read_or_repair(place, bytes, copy);
    scope::end_decoding(&mut []);
    decoded
}

fn read_or_repair(place: &mut dyn WirePlace, bytes: &[u8], copy: Copier) -> Result<(), CallError> {
    let input = Reader::new(bytes);
    let mut decoder = Decoder::new(input);
    let plain = read_with(place, &mut decoder, bytes);
    let is_right = || repair::keeps_bytes(input, &|out| out.write(place.value()));
    if decoder.is_marked() || !decoder.has_buffered || plain.is_ok() && is_right() {
        return plain;
    }
    let sites = Sites::of(bytes);
    match sites.best_reading(copy) {
        Some(reading) => {
            discarding(|| drop_silently(place));
            read_with(place, &mut Decoder::repairing(input, &reading), bytes)
        }
        None => plain,
    }
}
