//! Pure: `ShapeRecord`, what the store knows of the programs that have run one protocol.

use bytes::Bytes;
use noex_core::codec::shape::{Shapes, Verdict, compare};
use serde::{Deserialize, Serialize};

use crate::backend::Row;

/// The names of the parts.
const SHAPE: &str = "shape";
const ACCEPTED: &str = "accepted";

const HASH_SIZE: usize = 8;

/// A larger record loses its oldest entries, because each start reads it.
const SIZE_MAX: usize = 1 << 20;

/// A list of entries, oldest first. An entry never changes, so a release keeps those that it does
/// not understand.
#[derive(Debug, Default)]
pub(crate) struct ShapeRecord {
    entries: Vec<Entry>,
    shapes: Vec<Shapes>,
    /// How many of `shapes` come before one that this release can't decode. That one may have
    /// settled a difference, so they refuse nothing.
    outdated: usize,
    is_damaged: bool,
}

/// The name of a part of the record, and one value for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry(String, Bytes);

impl Entry {
    pub(crate) fn new(part: &str, value: impl Into<Bytes>) -> Self {
        Self(part.into(), value.into())
    }

    pub(crate) fn shape(shapes: &Shapes) -> Self {
        Self::new(SHAPE, shapes.to_bytes())
    }

    /// Returns the entry with which an operator allows the shape with this [ID](id_of).
    pub(crate) fn accepted(id: &str) -> Self {
        Self::new(ACCEPTED, id.to_owned())
    }
}

impl ShapeRecord {
    /// Decodes a row. A missing or damaged one gives an empty record.
    pub(crate) fn of(row: &Row) -> Self {
        let Some(data) = &row.data else {
            return Self::default();
        };
        let Some(entries) = decode(data) else {
            return Self {
                is_damaged: true,
                ..Self::default()
            };
        };

        let mut record = Self::default();
        for Entry(_, value) in entries.iter().filter(|entry| entry.0 == SHAPE) {
            match Shapes::from_bytes(value) {
                Some(shapes) => record.shapes.push(shapes),
                None => record.outdated = record.shapes.len(),
            }
        }
        record.entries = entries;
        record
    }

    pub(crate) const fn is_damaged(&self) -> bool {
        self.is_damaged
    }

    /// Returns the shapes that this release can decode, oldest first.
    pub(crate) fn shapes(&self) -> &[Shapes] {
        &self.shapes
    }

    /// Returns the values of one part, oldest first.
    pub(crate) fn part(&self, name: &str) -> impl Iterator<Item = &Bytes> {
        let entries = self.entries.iter().filter(move |entry| entry.0 == name);
        entries.map(|entry| &entry.1)
    }

    /// Returns the IDs that an operator has accepted.
    pub(crate) fn accepted(&self) -> impl Iterator<Item = &str> {
        self.part(ACCEPTED).filter_map(|id| str::from_utf8(id).ok())
    }

    /// Returns those of `entries` that the record lacks, each once.
    pub(crate) fn missing<'a>(&self, entries: impl IntoIterator<Item = &'a Entry>) -> Vec<Entry> {
        let mut missing = Vec::new();
        for entry in entries {
            if !self.entries.contains(entry) && !missing.contains(entry) {
                missing.push(entry.clone());
            }
        }
        missing
    }

    /// Returns `true` if `program` is recorded, but must be appended again, because another program
    /// has started since. Its `siblings` don't count, or each start would write.
    pub(crate) fn must_repeat(&self, program: &Shapes, siblings: &[&Shapes]) -> bool {
        let is_own = |last| siblings.contains(&last);
        self.shapes.contains(program)
            && !self.shapes.last().is_some_and(is_own)
            && compare(program, &self.shapes) == Verdict::New
    }

    /// Returns why `program` would misread states that were written with the recorded shapes.
    /// `siblings` are the other types that the same program runs under this protocol name.
    pub(crate) fn conflict(&self, program: &Shapes, siblings: &[&Shapes]) -> Option<String> {
        let id = id_of(program);
        if self.shapes.contains(program) || self.accepted().any(|accepted| accepted == id) {
            return None;
        }
        let mut others = self.shapes[self.outdated..].to_vec();
        others.retain(|shapes| !siblings.contains(&shapes));
        match compare(program, &others) {
            Verdict::Refused(reason) => Some(reason),
            Verdict::Recorded | Verdict::New => None,
        }
    }

    /// Returns the data of a row that also has the `newer` entries, at its end. A repeated entry
    /// replaces the earlier repeats in its part, so that programs that take turns don't fill the
    /// record.
    pub(crate) fn with_newer(&self, newer: &[Entry]) -> Bytes {
        let repeats = Vec::from_iter(newer.iter().filter(|entry| self.entries.contains(entry)));
        let mut kept = Vec::new();
        for entry in &self.entries {
            if repeats.iter().all(|repeat| repeat.0 != entry.0) || !kept.contains(&entry) {
                kept.push(entry);
            }
        }
        encode(kept.into_iter().chain(newer))
    }

    /// Returns the data of a row that also has the `older` entries, at its beginning.
    pub(crate) fn with_older(&self, older: &[Entry]) -> Bytes {
        encode(older.iter().chain(&self.entries))
    }
}

/// Returns the text by which an operator names a shape.
pub(crate) fn id_of(shapes: &Shapes) -> String {
    blake3::hash(&shapes.to_bytes()).to_hex()[..2 * HASH_SIZE].into()
}

/// Encodes entries after a checksum.
fn encode<'a>(entries: impl Iterator<Item = &'a Entry>) -> Bytes {
    let mut entries = Vec::from_iter(entries);
    let mut size: usize = entries.iter().map(|entry| entry.1.len()).sum();
    while size > SIZE_MAX {
        size -= entries.remove(0).1.len();
    }

    let list = rmp_serde::to_vec(&entries).expect("plain data can be encoded");
    let checksum = blake3::hash(&list);
    [&checksum.as_bytes()[..HASH_SIZE], &list].concat().into()
}

fn decode(data: &[u8]) -> Option<Vec<Entry>> {
    let (checksum, list) = data.split_at_checked(HASH_SIZE)?;
    if !blake3::hash(list).as_bytes().starts_with(checksum) {
        return None;
    }
    rmp_serde::from_slice(list).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::{Key, Version};

    fn record_of(data: Bytes) -> ShapeRecord {
        ShapeRecord::of(&Row::plain(Key::shapes("k"), Version::FIRST, Some(data)))
    }

    #[test]
    fn entries_of_a_later_release_survive_a_write() {
        let later = [Entry::new("later", "x"), Entry::new(SHAPE, vec![0xc1])];
        let record = record_of(ShapeRecord::default().with_newer(&later));
        let missing = record.missing(&[Entry::accepted("a"), later[0].clone()]);
        let record = record_of(record.with_newer(&missing));
        assert_eq!(
            record.entries,
            [&later[..], &[Entry::accepted("a")]].concat()
        );
    }

    #[test]
    fn a_repeat_only_replaces_those_of_its_own_part() {
        let [a, b] = ["a", "b"].map(|value| Entry::new("one", value));
        let other = Entry::new("other", "x");
        let mut record = ShapeRecord::default();
        for entry in [&a, &b, &other, &other, &a, &b, &a, &b] {
            record = record_of(record.with_newer(std::slice::from_ref(entry)));
        }
        assert_eq!(record.entries, [a, b.clone(), other.clone(), other, b]);
    }

    #[test]
    fn any_changed_byte_gives_an_empty_record() {
        let data = ShapeRecord::default().with_newer(&[Entry::accepted("a")]);
        for index in 0..data.len() {
            let mut damaged = data.to_vec();
            damaged[index] ^= 1;
            let record = record_of(damaged.into());
            assert!(record.is_damaged && record.entries.is_empty(), "{index}");
        }
    }

    #[test]
    fn a_full_record_loses_its_oldest_entries() {
        let entries = [1, 2, 3].map(|byte| Entry::new("large", vec![byte; SIZE_MAX / 2]));
        let record = record_of(ShapeRecord::default().with_newer(&entries));
        assert!(record.entries == entries[1..]);
    }
}
