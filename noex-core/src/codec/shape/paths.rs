//! Pure: finds the parts of shapes that belong together.
//!
//! The *path* of a field has the names of the fields and variants that lead to it, joined by dots.
//! Lists, maps and tuples add nothing. Within a recursive type, the shortest path is used.

use super::description::{Field, Shape};

const UNKNOWN: &Shape = &Shape::Unknown;

/// One step into an encoded value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "MessagePack has two containers")]
pub enum Step<'a> {
    /// To the value under a text: a field, the content of a variant, or a value of a map.
    Name(&'a str),
    /// To an element of an array, or to the value of a map under a key that is no text.
    Index(usize),
}

/// Where some steps lead to in a shape.
pub(super) struct Located<'a> {
    pub(super) path: String,
    pub(super) shape: &'a Shape,
    /// Whether the last step leads to a field or a variant that the shape has.
    pub(super) is_field: bool,
    /// Whether a step leads to a field or a variant that the shape is known to lack.
    pub(super) is_lacking: bool,
}

/// The versions of one struct. Each of the `others` has the number of the shape that it is from.
pub(super) struct Versions<'a> {
    pub(super) path: &'a str,
    pub(super) own: &'a [Field],
    pub(super) others: &'a [(usize, &'a [Field])],
}

impl Versions<'_> {
    pub(super) fn path_of(&self, name: &str) -> String {
        joined(self.path, name)
    }

    /// Returns the own fields that none of the other versions has.
    pub(super) fn gained(&self) -> impl Iterator<Item = &Field> {
        self.own.iter().filter(|field| {
            let mut others = self.others.iter();
            others.all(|(_, fields)| field.partner_in(fields).is_none())
        })
    }

    /// Returns the fields that the own version lacks, each with the number of its shape.
    pub(super) fn lost(&self) -> Vec<(usize, &Field)> {
        let mut lost = Vec::new();
        for (number, fields) in self.others {
            for field in *fields {
                if field.partner_in(self.own).is_none() {
                    lost.push((*number, field));
                }
            }
        }
        lost
    }
}

/// Follows `steps` from the start of a value that has the shape `whole`.
pub(super) fn locate<'a>(whole: &'a Shape, steps: &[Step<'_>]) -> Located<'a> {
    let mut part = Located {
        path: String::new(),
        shape: whole,
        is_field: false,
        is_lacking: false,
    };
    // The structs and enums so far, with the lengths of their paths.
    let mut enclosing = Vec::new();
    for step in steps {
        part.is_field = false;
        part.shape = match (part.shape, *step) {
            (Shape::Struct(fields) | Shape::Enum(fields), Step::Name(name)) => {
                enclosing.push((part.shape, part.path.len()));
                let field = fields.iter().find(|field| field.has_name(name));
                part.is_field = field.is_some();
                part.is_lacking = field.is_none();
                part.path = joined(&part.path, field.map_or(name, |field| &field.name));
                field.map_or(UNKNOWN, |field| &field.shape)
            }
            (Shape::Tuple(fields), Step::Index(index)) => {
                fields.get(index).map_or(UNKNOWN, |field| &field.shape)
            }
            (Shape::List(inner), Step::Index(_)) | (Shape::Map(_, inner), _) => inner,
            (_, Step::Name(name)) => {
                part.path = joined(&part.path, name);
                UNKNOWN
            }
            (_, Step::Index(_)) => UNKNOWN,
        };

        if let Shape::Recursive(level) = part.shape
            && let Some(index) = enclosing.len().checked_sub(usize::from(*level) + 1)
        {
            let (shape, path_len) = enclosing[index];
            enclosing.truncate(index);
            part.shape = shape;
            part.path.truncate(path_len);
        }
    }
    part
}

/// Calls `visit` for each struct in `own` that has a known version in one of the numbered `others`.
pub(super) fn for_each_struct(
    own: &Shape,
    others: &[(usize, &Shape)],
    visit: &mut dyn FnMut(&Versions<'_>),
) {
    walk("", own, others, visit);
}

fn walk(path: &str, own: &Shape, others: &[(usize, &Shape)], visit: &mut dyn FnMut(&Versions<'_>)) {
    if let Shape::Struct(own) = own {
        let mut structs = Vec::new();
        for (number, other) in others {
            if let Shape::Struct(fields) = other {
                structs.push((*number, fields.as_slice()));
            }
        }
        if !structs.is_empty() {
            let others = &structs;
            visit(&Versions { path, own, others });
        }
    }

    for (index, (name, child)) in children(own).into_iter().enumerate() {
        let mut partners = Vec::new();
        for (number, other) in others {
            if let Some(partner) = partner(own, index, other) {
                partners.push((*number, partner));
            }
        }
        if !partners.is_empty() {
            walk(&joined(path, name), child, &partners, visit);
        }
    }
}

/// Returns the direct parts of `shape`, with the names that they add to a path.
fn children(shape: &Shape) -> Vec<(&str, &Shape)> {
    match shape {
        Shape::List(element) => vec![("", element.as_ref())],
        Shape::Map(key, value) => vec![("", key.as_ref()), ("", value.as_ref())],
        Shape::Tuple(fields) | Shape::Struct(fields) | Shape::Enum(fields) => fields
            .iter()
            .map(|field| (field.name.as_str(), &field.shape))
            .collect(),
        _leaf => Vec::new(),
    }
}

/// Returns the part of `other` that corresponds to the child of `own` with this `index`.
fn partner<'a>(own: &Shape, index: usize, other: &'a Shape) -> Option<&'a Shape> {
    match (own, other) {
        (Shape::List(_), Shape::List(element)) => Some(element),
        (Shape::Map(..), Shape::Map(key, value)) => Some(if index == 0 { key } else { value }),
        (Shape::Tuple(_), Shape::Tuple(others)) => Some(&others.get(index)?.shape),
        (Shape::Struct(own), Shape::Struct(others)) | (Shape::Enum(own), Shape::Enum(others)) => {
            Some(&own[index].partner_in(others)?.shape)
        }
        _ => None,
    }
}

/// Returns `path` with one more name.
pub(super) fn joined(path: &str, name: &str) -> String {
    if path.is_empty() || name.is_empty() {
        format!("{path}{name}")
    } else {
        format!("{path}.{name}")
    }
}
