//! Makes up values that a part of a type accepts. A probe needs them to get past that part, for
//! example from the key of a map to its value.

use super::description::{Field, Shape};
use super::subject::{Answer, Subject, encoded, lead_of_field, lead_of_variant};
use crate::codec::error::Clue;
use crate::codec::msgpack::token::NIL;
use crate::codec::tree::{list_header, map_header};

/// serde has no longer tuples than this. A longer one is an array, so its first element stands for
/// all.
pub(super) const TUPLE_LEN_MAX: usize = 16;

/// The numbers that are tried. Zero is not the first, because `NonZero` rejects it.
const INTEGERS: [i64; 5] = [1, 0, 100, 2_000, -1];

/// The texts that are tried. Common types parse one of them.
const TEXTS: [&str; 12] = [
    "a",
    "1",
    "2000-01-01",
    "2000-01-01T00:00:00Z",
    "2000-01-01T00:00:00",
    "00:00:00",
    "UTC",
    "01010101-0101-4101-8101-010101010101",
    "a@example.com",
    "https://example.com/",
    "1.0.0",
    "192.0.2.1",
];

/// The sizes of the byte strings that are tried: those of IDs and hashes.
const BYTES_SIZES: [u8; 5] = [16, 32, 12, 20, 0];

impl Subject {
    /// Returns a small value for the part after `lead`, which has this `shape`. The value leaves
    /// out optional fields, except that it contains the part that the indices in `focus` lead to.
    pub(super) fn sample(&self, lead: &[u8], shape: &Shape, focus: &[usize]) -> Option<Vec<u8>> {
        let typed = match shape {
            Shape::Unknown | Shape::Recursive(_) => {
                let values = [
                    vec![NIL],
                    vec![1],
                    encoded("a"),
                    list_header(0),
                    map_header(0),
                ];
                return self.first_accepted(lead, &values);
            }
            Shape::Unit => None,
            Shape::Bool => self.first_accepted(lead, &[encoded(&true), encoded(&false)]),
            Shape::Integer | Shape::WideInteger | Shape::Float => {
                self.first_accepted(lead, &INTEGERS.map(|number| encoded(&number)))
            }
            Shape::Text => self.first_accepted(lead, &TEXTS.map(encoded)),
            Shape::Bytes => self.first_accepted(lead, &BYTES_SIZES.map(byte_string)),
            Shape::List(element) => self
                .accepted(lead, list_header(0))
                .or_else(|| self.sample_of_parts(lead, list_header(1), &[element], &[])),
            Shape::Map(key, value) => self
                .accepted(lead, map_header(0))
                .or_else(|| self.sample_of_parts(lead, map_header(1), &[key, value], &[])),
            Shape::Tuple(fields) if fields.len() > TUPLE_LEN_MAX => {
                let header = list_header(fields.len());
                let first = self.sample(&[lead, &header].concat(), &fields[0].shape, &[]);
                first.and_then(|first| {
                    self.accepted(lead, [header, first.repeat(fields.len())].concat())
                })
            }
            Shape::Tuple(fields) => {
                let parts: Vec<&Shape> = fields.iter().map(|field| &field.shape).collect();
                self.sample_of_parts(lead, list_header(parts.len()), &parts, focus)
            }
            Shape::Struct(fields) => self.sample_of_struct(lead, fields, focus),
            Shape::Enum(variants) => match focus {
                [index, inner @ ..] => self.sample_of_variant(lead, &variants[*index], inner),
                [] => variants
                    .iter()
                    .find_map(|variant| self.sample_of_variant(lead, variant, &[])),
            },
        };
        // The part may be an `Option`.
        typed.or_else(|| self.accepted(lead, vec![NIL]))
    }

    /// Appends a sample of each of the `parts` to `value`, which is their header.
    fn sample_of_parts(
        &self,
        lead: &[u8],
        mut value: Vec<u8>,
        parts: &[&Shape],
        focus: &[usize],
    ) -> Option<Vec<u8>> {
        for (index, part) in parts.iter().enumerate() {
            let lead = [lead, &value].concat();
            value.extend(self.sample(&lead, part, focus_within(focus, index))?);
        }
        self.accepted(lead, value)
    }

    /// Adds the fields that the struct reports as missing, one after the other.
    fn sample_of_struct(&self, lead: &[u8], fields: &[Field], focus: &[usize]) -> Option<Vec<u8>> {
        let mut entries = Vec::new();
        let mut next = focus.first().copied();
        let mut count = 0;
        while count <= fields.len() {
            if let Some(index) = next {
                let Field { name, shape, .. } = &fields[index];
                let focus = focus_within(focus, index);
                entries.extend(encoded(name));
                entries.extend(self.sample(&lead_of_field(lead, name), shape, focus)?);
                count += 1;
            }

            let value = [map_header(count), entries.clone()].concat();
            let missing = match self.offer(lead, &value) {
                Answer::Accepted => return Some(value),
                Answer::Rejected(Some(Clue::MissingField(name))) => name,
                Answer::Rejected(_) => return None,
            };
            next = Some(fields.iter().position(|field| field.has_name(missing))?);
        }
        None
    }

    fn sample_of_variant(&self, lead: &[u8], variant: &Field, focus: &[usize]) -> Option<Vec<u8>> {
        let Field { name, shape, .. } = variant;
        if *shape == Shape::Unit {
            return self.accepted(lead, encoded(name));
        }
        let content = self.sample(&lead_of_variant(lead, name), shape, focus)?;
        self.accepted(lead, [lead_of_variant(&[], name), content].concat())
    }

    fn first_accepted(&self, lead: &[u8], values: &[Vec<u8>]) -> Option<Vec<u8>> {
        let value = values.iter().find(|value| self.accepts(lead, value))?;
        Some(value.clone())
    }

    fn accepted(&self, lead: &[u8], value: Vec<u8>) -> Option<Vec<u8>> {
        if self.accepts(lead, &value) {
            Some(value)
        } else {
            None
        }
    }
}

/// Returns the rest of `focus` if it leads into the field with this `index`.
fn focus_within(focus: &[usize], index: usize) -> &[usize] {
    focus.strip_prefix(&[index]).unwrap_or_default()
}

fn byte_string(size: u8) -> Vec<u8> {
    [vec![0xc4, size], vec![1; size.into()]].concat()
}
