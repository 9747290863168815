//! `Subject`: a type that answers questions about itself, by decoding made-up bytes.
//!
//! The bytes go through the usual decoder, so no `Deserialize` is compiled a second time. A part of
//! the type is addressed by its *lead*: the start of an encoded value, up to that part. For
//! example, the lead of the field `a` is the header of a map, followed by the text `a`.

use std::cell::Cell;

use bytes::Bytes;
use serde::Serialize;

use crate::codec::Payload;
use crate::codec::erased::{Copier, WirePlace};
use crate::codec::error::{Clue, Error, Request};
use crate::codec::msgpack::decoder::Decoder;
use crate::codec::msgpack::token::Reader;
use crate::codec::scope::on_trial;
use crate::codec::size_limit::SizeLimit;
use crate::codec::tree::map_header;
use crate::codec::value::write_value;
use crate::panic::catch_quietly;

/// The most work that one type gets, in decoded bytes. Each attempt also counts as [`RUN_COST`].
const WORK_MAX: usize = 2 << 20;
const RUN_COST: usize = 32;

/// The maximum size of a sample that is encoded again.
const SAMPLE_SIZE_MAX: usize = 64 << 10;

pub(super) struct Subject {
    copy: Copier,
    work: Cell<usize>,
}

/// What a part of the type does with a value.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Accepted,
    Rejected(Option<Clue>),
}

impl Subject {
    pub(super) const fn new(copy: Copier) -> Self {
        Self {
            copy,
            work: Cell::new(0),
        }
    }

    /// Returns `true` if the type was asked so often that some answers are missing.
    pub(super) const fn is_exhausted(&self) -> bool {
        self.work.get() > WORK_MAX
    }

    /// Returns the kind of value that the part after `lead` asks the decoder for.
    pub(super) fn request(&self, lead: &[u8]) -> Request {
        match self.decode(&mut Decoder::new(Reader::new(lead))) {
            Some(Err(error)) if let Some(Clue::Request(request)) = error.clue() => request,
            Some(_) | None => Request::Other,
        }
    }

    /// Gives `value` to the part after `lead`.
    pub(super) fn offer(&self, lead: &[u8], value: &[u8]) -> Answer {
        let bytes = [lead, value].concat();
        let decoded = self.decode(&mut Decoder::new(Reader::new(&bytes)));
        answer(decoded, &bytes, lead.len())
    }

    pub(super) fn accepts(&self, lead: &[u8], value: &[u8]) -> bool {
        self.offer(lead, value) == Answer::Accepted
    }

    /// Returns `true` if the struct after `lead` has a field with this `number`. serde's derive
    /// accepts numbers in place of names, and does not count aliases.
    pub(super) fn has_field_number(&self, lead: &[u8], number: usize) -> bool {
        let lead = [lead, &map_header(2)].concat();
        let bytes = [lead.as_slice(), &encoded(&number)].concat();
        let mut decoder = Decoder::new(Reader::new(&bytes));
        let decoded = self.decode(&mut decoder);
        !decoder.has_ignored && answer(decoded, &bytes, lead.len()) == Answer::Accepted
    }

    /// Decodes a whole value, and encodes it again.
    pub(super) fn rewrite(&self, value: &[u8]) -> Option<Bytes> {
        self.run(value.len(), &mut |place| {
            place.fill(&mut Decoder::new(Reader::new(value))).ok()?;
            let mut payload = Payload::EMPTY;
            let limit = SizeLimit::Bytes(SAMPLE_SIZE_MAX);
            write_value(&mut payload, place.value(), || {}, None, limit, None).ok()?;
            Some(payload.into_bytes())
        })?
    }

    fn decode(&self, decoder: &mut Decoder<'_>) -> Option<Result<(), Error>> {
        self.run(decoder.rest().len(), &mut |place| place.fill(decoder))
    }

    /// Runs code of the type on `size` bytes. Returns `None` if it panics.
    fn run<T>(&self, size: usize, work: &mut dyn FnMut(&mut dyn WirePlace) -> T) -> Option<T> {
        self.work.update(|done| done + RUN_COST + size);
        if self.is_exhausted() {
            return None;
        }
        let mut done = None;
        let mut lend = || (self.copy)(&mut |place| done = Some(work(place)));
        // The result counts even if the destructor of the decoded value panics.
        on_trial(&[], || catch_quietly(&mut lend));
        done
    }
}

/// Interprets the result of decoding `bytes`, in which the offered value begins at `start`.
///
/// The bytes are rarely a whole value. An error that lies before or after the offered value
/// belongs to another part of the type.
fn answer(decoded: Option<Result<(), Error>>, bytes: &[u8], start: usize) -> Answer {
    let error = match decoded {
        Some(Ok(())) => return Answer::Accepted,
        Some(Err(error)) => error,
        None => return Answer::Rejected(None),
    };
    let position_of = |offset: usize| Reader::new(&bytes[offset..]).position();
    let position = error.position().unwrap_or_else(|| position_of(0));
    if (position_of(start)..position_of(bytes.len())).contains(&position) {
        Answer::Rejected(error.clue())
    } else {
        Answer::Accepted
    }
}

/// Returns the lead of the field `name`, within the struct after `lead`.
///
/// The header announces a second field that never comes. So the struct is not built, and neither
/// its defaults nor its destructor run.
pub(super) fn lead_of_field(lead: &[u8], name: &str) -> Vec<u8> {
    [lead, &map_header(2), &encoded(name)].concat()
}

/// Returns the lead of the content of the variant `name`, within the enum after `lead`.
pub(super) fn lead_of_variant(lead: &[u8], name: &str) -> Vec<u8> {
    [lead, &map_header(1), &encoded(name)].concat()
}

/// Encodes a number or a text.
pub(super) fn encoded<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    rmp_serde::to_vec(value).expect("numbers and texts can be encoded")
}
