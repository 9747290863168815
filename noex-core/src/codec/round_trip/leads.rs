//! Remembers the trials that need no repetition.
//!
//! The *lead* of a value is its bytes before its last doubt, if that is a byte string. A decoder of
//! the same type does the same with the same lead, so one trial is enough for all those values.

use std::cell::RefCell;

use crate::codec::erased::Copier;
use crate::codec::msgpack::encoder::Encoder;
use crate::codec::msgpack::token::are_equal;
use crate::codec::parts::Payload;

const LEAD_SIZE_MAX: usize = 64;
const ENTRIES: usize = 16;

thread_local! {
    static PASSED: RefCell<[Entry; ENTRIES]> = const { RefCell::new([Entry::NONE; ENTRIES]) };
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Key {
    /// The address of the type's `Copier`.
    copier: usize,
    doubts: usize,
    lead_size: usize,
}

struct Entry {
    key: Key,
    bytes: [u8; LEAD_SIZE_MAX],
}

impl Entry {
    const NONE: Self = Self {
        key: Key {
            copier: 0,
            doubts: 0,
            lead_size: 0,
        },
        bytes: [0; LEAD_SIZE_MAX],
    };
}

pub(in crate::codec) struct Lead<'a> {
    key: Key,
    bytes: &'a [u8],
}

impl<'a> Lead<'a> {
    /// Returns the lead of what `encoder` has written to `payload`, unless it is too long.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(in crate::codec) fn of(
        payload: &'a Payload,
        encoder: &Encoder,
        copy: Copier,
    ) -> Option<Self> {
        let lead_size = encoder.lead_size()?;
        if lead_size > LEAD_SIZE_MAX {
            return None;
        }
        let first_part = match payload.parts() {
            (_, [first, ..]) => first.as_ref(),
            (copied, []) => copied,
        };
        let bytes = first_part.get(..lead_size)?;
        let key = Key {
            copier: copy as usize,
            doubts: encoder.doubts().open,
            lead_size,
        };
        Some(Self { key, bytes })
    }

    #[inline]
    pub(in crate::codec) fn has_passed(self) -> bool {
        PASSED.with_borrow(move |passed| {
            let entry = &passed[self.index()];
            entry.key == self.key && are_equal(&entry.bytes[..self.bytes.len()], self.bytes)
        })
    }

    pub(super) fn remember(&self) {
        PASSED.with_borrow_mut(|passed| {
            let entry = &mut passed[self.index()];
            entry.key = self.key;
            entry.bytes[..self.bytes.len()].copy_from_slice(self.bytes);
        });
    }

    #[inline]
    const fn index(&self) -> usize {
        ((self.key.copier >> 4) + self.bytes.len()) % ENTRIES
    }
}
