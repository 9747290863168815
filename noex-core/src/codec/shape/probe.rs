//! `Probe`: finds the shape of a type without a value of it.
//!
//! The probe passes the usual decoder the start of a value, which ends just before the part in
//! question. The type asks for an integer, a list or a struct with certain fields, and the decoder
//! puts that request into its error. A search repeats this for each part.
//!
//! These parts are *unknown*:
//!
//! - a struct with `flatten`, the content of a tagged or untagged enum, and any type that calls
//!   `deserialize_any`;
//! - a part that panics, or replaces the decoder's error;
//! - a part that follows one without a sample, and a struct with an aliased field that has no
//!   sample;
//! - the parts below 24 levels, or beyond 16 KiB of the stored form;
//! - a whole type that takes more than 2 MiB of decoding, and all types in a build with
//!   `panic = "abort"`.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::description::{Field, Shape};
use super::samples::TUPLE_LEN_MAX;
use super::subject::{Answer, Subject, encoded, lead_of_field, lead_of_variant};
use super::written_parts::mark_written_parts;
use crate::codec::erased::{Copier, lend_place};
use crate::codec::error::{Clue, Request};
use crate::codec::tree::{list_header, map_header};

/// Parts that are nested more deeply are unknown. Each level takes three levels of the stored form.
const DEPTH_MAX: usize = 24;

/// The maximum size of the stored form of a shape. Further parts are unknown.
const SIZE_MAX: usize = 16 << 10;

/// The most bytes that a field or a part takes in the stored form, apart from its name.
const PART_SIZE: usize = 12;

type Names = &'static [&'static str];

/// Finds the shape of one type. It only refers to code that encodes and decodes the type anyway.
#[derive(Debug, Clone, Copy)]
pub struct Probe(Copier);

impl Probe {
    /// Returns the probe for `T`.
    #[must_use]
    pub const fn of<T: Serialize + DeserializeOwned>() -> Self {
        Self(lend_place::<T>)
    }

    /// Returns the shape of a state. This runs the type's `Deserialize` with made-up values.
    #[must_use]
    pub fn state(self) -> Shape {
        self.shape(Role::State)
    }

    /// Returns the shape of a key, which also says which of its fields are always written.
    #[must_use]
    pub fn key(self) -> Shape {
        self.shape(Role::Key)
    }

    fn shape(self, role: Role) -> Shape {
        // A made-up value can make a `Deserialize` panic, which must not end the program.
        if cfg!(panic = "abort") {
            return Shape::Unknown;
        }

        let subject = Subject::new(self.0);
        let mut search = Search {
            subject: &subject,
            role,
            enclosing: Vec::new(),
            depth: 0,
            size_left: SIZE_MAX,
        };
        let mut shape = search.part(&[]);
        if role == Role::Key {
            mark_written_parts(&subject, &mut shape);
        }
        if subject.is_exhausted() {
            return Shape::Unknown;
        }
        shape
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    State,
    Key,
}

/// A depth-first search through the parts of a type.
struct Search<'a> {
    subject: &'a Subject,
    role: Role,
    /// The structs and enums around the current part, with the outermost first.
    enclosing: Vec<Request>,
    depth: usize,
    size_left: usize,
}

impl Search<'_> {
    /// Returns the shape of the part after `lead`.
    fn part(&mut self, lead: &[u8]) -> Shape {
        if self.depth == DEPTH_MAX {
            return Shape::Unknown;
        }
        self.depth += 1;
        let shape = self.requested(lead, self.subject.request(lead));
        self.depth -= 1;
        shape.unwrap_or(Shape::Unknown)
    }

    fn requested(&mut self, lead: &[u8], request: Request) -> Option<Shape> {
        // Two types with the same field names count as one. That only hides the inner type.
        if let Some(level) = self.enclosing.iter().rev().position(|own| *own == request) {
            return u8::try_from(level).ok().map(Shape::Recursive);
        }

        match request {
            Request::Other => None,
            Request::Bool => Some(Shape::Bool),
            Request::Integer => Some(Shape::Integer),
            Request::WideInteger => Some(Shape::WideInteger),
            Request::Float => Some(Shape::Float),
            Request::Text => Some(Shape::Text),
            Request::Bytes => Some(Shape::Bytes),
            Request::List => {
                self.spend(PART_SIZE)?;
                let element = self.part(&[lead, &list_header(1)].concat());
                Some(Shape::List(Box::new(element)))
            }
            Request::Map => self.map(lead),
            Request::Tuple(len) if len > TUPLE_LEN_MAX => self.array(lead, len),
            Request::Tuple(len) => self.tuple(lead, Some(len)),
            // The decoder reads a variant with a tuple as a struct without names.
            Request::Struct([]) => self.tuple(lead, None),
            Request::Struct(names) => {
                let fields = self.named_parts(lead, request, names)?;
                self.without_aliases(lead, fields).map(Shape::Struct)
            }
            Request::Enum(names) => self.named_parts(lead, request, names).map(Shape::Enum),
        }
    }

    fn map(&mut self, lead: &[u8]) -> Option<Shape> {
        self.spend(PART_SIZE)?;
        let lead = [lead, &map_header(1)].concat();
        let key = self.part(&lead);
        if key == Shape::Unknown {
            // A struct with `flatten` also asks for a map.
            return None;
        }
        let value = match self.subject.sample(&lead, &key, &[]) {
            Some(key) => self.part(&[lead, key].concat()),
            None => Shape::Unknown,
        };
        Some(Shape::Map(Box::new(key), Box::new(value)))
    }

    fn array(&mut self, lead: &[u8], len: usize) -> Option<Shape> {
        let size_before = self.size_left;
        let mut field = Field::new("", self.part(&[lead, &list_header(1)].concat()));
        field.is_written = self.role == Role::Key;
        let size = size_before - self.size_left + PART_SIZE;
        self.spend(size.checked_mul(len)?)?;
        Some(Shape::Tuple(vec![field; len]))
    }

    /// Without `len`, the tuple ends where the type accepts the fields so far and asks for no more.
    fn tuple(&mut self, lead: &[u8], len: Option<usize>) -> Option<Shape> {
        let mut fields = Vec::new();
        // Samples of the fields so far. Without them, the later fields are out of reach.
        let mut earlier = Some(Vec::new());
        while len != Some(fields.len()) {
            if len.is_none() && fields.len() == TUPLE_LEN_MAX {
                return None;
            }
            self.spend(PART_SIZE)?;
            let Some(mut samples) = earlier.take() else {
                len?;
                fields.push(Field::new("", Shape::Unknown));
                continue;
            };

            let so_far = [list_header(fields.len()), samples.clone()].concat();
            let may_end = self.subject.accepts(lead, &so_far);
            let lead = [lead, &list_header(fields.len() + 1), &samples].concat();
            let mut field = Field::new("", self.part(&lead));
            if len.is_none() && may_end && field.shape == Shape::Unknown {
                break;
            }

            field.is_written = self.role == Role::Key && !may_end;
            if let Some(sample) = self.subject.sample(&lead, &field.shape, &[]) {
                samples.extend(sample);
                earlier = Some(samples);
            }
            fields.push(field);
        }

        if len.is_none() && fields.is_empty() {
            return Some(Shape::Struct(fields));
        }
        Some(Shape::Tuple(fields))
    }

    /// Returns a field for each of the `names` of a struct or an enum.
    fn named_parts(&mut self, lead: &[u8], request: Request, names: Names) -> Option<Vec<Field>> {
        // A shape has all names or none, because a name that is left out would look removed.
        self.spend(names.iter().map(|name| name.len() + PART_SIZE).sum())?;
        self.enclosing.push(request);
        let mut fields = Vec::new();
        for name in names {
            let shape = if matches!(request, Request::Struct(_)) {
                self.part(&lead_of_field(lead, name))
            } else if self.subject.accepts(lead, &encoded(name)) {
                Shape::Unit
            } else {
                self.part(&lead_of_variant(lead, name))
            };
            fields.push(Field::new(name, shape));
        }
        self.enclosing.pop();
        Some(fields)
    }

    /// Joins the names that belong to one field. serde lists them next to each other, as if they
    /// were fields. Returns `None` if some aliases can't be assigned.
    fn without_aliases(&self, lead: &[u8], listed: Vec<Field>) -> Option<Vec<Field>> {
        let subject = self.subject;
        let has_aliases = |fields: &[Field]| {
            !subject.has_field_number(lead, fields.len() - 1) && subject.has_field_number(lead, 0)
        };
        if !has_aliases(&listed) {
            return Some(listed);
        }

        let mut fields: Vec<Field> = Vec::new();
        for next in listed {
            if let Some(field) = fields.last_mut()
                && let Some(name) = self.common_name(lead, field, &next.name)
            {
                field.aliases.push(next.name);
                if let Some(alias) = field.aliases.iter_mut().find(|alias| *alias == name) {
                    std::mem::swap(alias, &mut field.name);
                }
            } else {
                fields.push(next);
            }
        }
        if has_aliases(&fields) {
            None
        } else {
            Some(fields)
        }
    }

    /// Returns the main name of `field` if the struct takes `other` for the same field.
    fn common_name(&self, lead: &[u8], field: &Field, other: &str) -> Option<&'static str> {
        let Field { name, shape, .. } = field;
        let sample = self
            .subject
            .sample(&lead_of_field(lead, name), shape, &[])?;
        let both = [map_header(2), encoded(name), sample, encoded(other)].concat();
        match self.subject.offer(lead, &both) {
            Answer::Rejected(Some(Clue::DuplicateField(name))) => Some(name),
            Answer::Accepted | Answer::Rejected(_) => None,
        }
    }

    fn spend(&mut self, size: usize) -> Option<()> {
        self.size_left = self.size_left.checked_sub(size)?;
        Some(())
    }
}
