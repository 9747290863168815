//! Encodes and decodes values that outlive the program that wrote them: the states of servers.

use bytes::Bytes;

use super::erased::{Copier, Value, WirePlace, lend_place, take_filled};
use super::evolution::repair::{self, Sites};
use super::large::offer_tasks_if_large;
use super::msgpack::decoder::Decoder;
use super::msgpack::token::Reader;
use super::parts::Payload;
use super::round_trip::findings::{Findings, StateHasher};
use super::round_trip::trial::{self, Refusal};
use super::scope;
use super::size_limit::{SizeLimit, bytes_within};
use super::value::{Wire, read_with, write_value};
use crate::call::CallError;
use crate::panic::drop_silently;

/// Encodes a value without reply handles, such as the state of a server. A value that its own type
/// can't decode is encoded all the same, because the next version of the type may be able to.
///
/// # Errors
/// [`CallError::Codec`] if the value can't be encoded, or if it would come back changed.
pub fn encode_state<T: Wire>(value: &T) -> Result<Bytes, CallError> {
    encode(value, lend_place::<T>, usize::MAX, None)
}

/// Like [`encode_state`], but stops if the value has more than `limit` bytes.
///
/// # Errors
/// [`CallError::TooLarge`], or those of [`encode_state`].
pub fn encode_state_within<T: Wire>(value: &T, limit: usize) -> Result<Bytes, CallError> {
    encode(value, lend_place::<T>, limit, None)
}

/// Like [`encode_state_within`], for a value that is only stored if its own type can decode it.
/// A `hasher` saves work on a state that has not changed.
///
/// # Errors
/// The same as [`encode_state_within`].
pub fn encode_to_store<T: Wire>(
    value: &T,
    limit: usize,
    hasher: Option<&StateHasher>,
) -> Result<Unchecked, CallError> {
    encode_unchecked(value, lend_place::<T>, limit, hasher)
}

/// The result of [`encode_to_store`].
#[derive(Debug)]
pub struct Unchecked {
    bytes: Bytes,
    copy: Copier,
    hash: Option<u64>,
    is_decoded: bool,
}

impl Unchecked {
    /// Returns the bytes after [`check_state`]. If the choice of their form has already decoded
    /// them, they are not decoded again.
    ///
    /// # Errors
    /// The same as [`check_state`].
    pub fn check(self) -> Result<Bytes, CallError> {
        if !self.is_decoded {
            check(&self.bytes, self.copy)?;
        }
        Ok(self.bytes)
    }

    /// Returns the bytes without a check.
    #[must_use]
    pub fn into_bytes(self) -> Bytes {
        self.bytes
    }

    /// Returns the bytes without a check.
    #[must_use]
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Returns the [hash](StateHasher::hash) of the bytes. If the encoding had a `hasher`, this must
    /// be the same one.
    #[must_use]
    pub fn hash(&self, hasher: &StateHasher) -> u64 {
        self.hash.unwrap_or_else(|| hasher.hash(&self.bytes))
    }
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

fn encode_unchecked(
    value: &dyn Value,
    copy: Copier,
    limit: usize,
    hasher: Option<&StateHasher>,
) -> Result<Unchecked, CallError> {
    let mut findings = Findings::new(hasher);
    let bytes = encode(value, copy, limit, Some(&mut findings))?;
    Ok(Unchecked {
        bytes,
        copy,
        hash: findings.hash,
        is_decoded: findings.is_decoded,
    })
}

fn encode(
    value: &dyn Value,
    copy: Copier,
    limit: usize,
    findings: Option<&mut Findings<'_>>,
) -> Result<Bytes, CallError> {
    let mut payload = Payload::EMPTY;
    match write_value(
        &mut payload,
        value,
        || {},
        Some(copy),
        SizeLimit::Bytes(limit),
        findings,
    ) {
        Ok(()) | Err(Refusal::Unreadable(_) | Refusal::Unknown) => bytes_within(payload, limit),
        Err(Refusal::TooLarge(excess)) => Err(excess.into()),
        Err(Refusal::Unwritable(cause)) => Err(CallError::Codec(cause)),
    }
}

fn check(bytes: &[u8], copy: Copier) -> Result<(), CallError> {
    offer_tasks_if_large(bytes.len());
    trial::check(copy, Reader::new(bytes), &[]).map_err(|cause| CallError::Codec(cause.into()))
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
            scope::without_effects(|| drop_silently(place));
            read_with(place, &mut Decoder::repairing(input, &reading), bytes)
        }
        None => plain,
    }
}
