//! Pure: `Shape`, what a type expects to find in an encoded value.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The structure of a type, without the names that only Rust knows. Options, newtypes and pointers
/// have the shape of their content, because they leave no bytes.
///
/// Stores keep shapes forever, so the serialized names and the order of fields must never change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::exhaustive_enums, reason = "its variants are a stored format")]
pub enum Shape {
    /// A part that hides its structure from a probe, or that exceeds the probe's limits.
    #[serde(rename = "?")]
    Unknown,
    /// The content of a variant without fields.
    #[serde(rename = "u")]
    Unit,
    /// A `bool`.
    #[serde(rename = "b")]
    Bool,
    /// An integer of up to 64 bits.
    #[serde(rename = "i")]
    Integer,
    /// An integer of 128 bits, which is encoded as bytes.
    #[serde(rename = "w")]
    WideInteger,
    /// An `f32` or an `f64`.
    #[serde(rename = "f")]
    Float,
    /// A string or a `char`.
    #[serde(rename = "t")]
    Text,
    /// A byte string.
    #[serde(rename = "y")]
    Bytes,
    /// A list or a set, with the shape of its elements.
    #[serde(rename = "l")]
    List(Box<Self>),
    /// A map, with the shapes of its keys and its values.
    #[serde(rename = "m")]
    Map(Box<Self>, Box<Self>),
    /// A tuple or an array. Its fields have empty names.
    #[serde(rename = "p")]
    Tuple(Vec<Field>),
    /// A struct, with its fields in their order.
    #[serde(rename = "s")]
    Struct(Vec<Field>),
    /// An enum, with its variants.
    #[serde(rename = "e")]
    Enum(Vec<Field>),
    /// One of the structs and enums that contain this part. The innermost has the number 0.
    #[serde(rename = "r")]
    Recursive(u8),
}

/// A field of a struct or a tuple, or a variant of an enum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Field {
    /// The stored name.
    pub name: String,
    /// The shape of the value.
    pub shape: Shape,
    /// The other names under which the type reads this field.
    pub aliases: Vec<String>,
    /// Only set within a key: the field is known to be written even if its value is the default, or
    /// the variant is known to be written under this name.
    pub is_written: bool,
}

impl Field {
    /// Returns a field without aliases.
    #[must_use]
    pub fn new(name: &str, shape: Shape) -> Self {
        Self {
            name: name.to_owned(),
            shape,
            aliases: Vec::new(),
            is_written: false,
        }
    }

    pub(super) fn has_name(&self, name: &str) -> bool {
        self.name == name || self.aliases.iter().any(|alias| alias == name)
    }

    /// Returns `true` if the two fields share a name or an alias.
    pub(super) fn is_same_field(&self, other: &Self) -> bool {
        self.has_name(&other.name) || other.aliases.iter().any(|alias| self.has_name(alias))
    }

    /// Returns the field of another version of the struct that corresponds to this one.
    pub(super) fn partner_in<'a>(&self, others: &'a [Self]) -> Option<&'a Self> {
        let with_name = others.iter().find(|other| other.name == self.name);
        with_name.or_else(|| others.iter().find(|other| self.is_same_field(other)))
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown => f.write_str("?"),
            Self::Unit => f.write_str("()"),
            Self::Bool => f.write_str("bool"),
            Self::Integer => f.write_str("integer"),
            Self::WideInteger => f.write_str("128-bit integer"),
            Self::Float => f.write_str("float"),
            Self::Text => f.write_str("text"),
            Self::Bytes => f.write_str("bytes"),
            Self::List(element) => write!(f, "[{element}]"),
            Self::Map(key, value) => write!(f, "[{key} => {value}]"),
            Self::Tuple(fields) => show("(", fields, ")", f),
            Self::Struct(fields) => show("{", fields, "}", f),
            Self::Enum(variants) => show("enum {", variants, "}", f),
            Self::Recursive(_) => f.write_str("recursive"),
        }
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.name.is_empty() {
            return write!(f, "{}", self.shape);
        }
        write!(f, "{}", self.name.escape_debug())?;
        for alias in &self.aliases {
            write!(f, " or {}", alias.escape_debug())?;
        }
        if self.shape != Shape::Unit {
            write!(f, ": {}", self.shape)?;
        }
        Ok(())
    }
}

fn show(open: &str, fields: &[Field], close: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str(open)?;
    for (index, field) in fields.iter().enumerate() {
        if index > 0 {
            f.write_str(", ")?;
        }
        write!(f, "{field}")?;
    }
    f.write_str(close)
}
