//! Pure: reads a value without knowing its type, for example to show it.

use std::fmt;
use std::marker::PhantomData;

use serde::Deserializer;
use serde::de::{DeserializeOwned, Error, IgnoredAny, MapAccess, SeqAccess, Unexpected, Visitor};

/// One part of a value. The parts within it are already converted to `T`.
#[derive(Debug)]
#[expect(clippy::exhaustive_enums, reason = "the encoding has no other parts")]
pub enum Part<'a, T> {
    /// `None` or a unit.
    Nil,
    /// A boolean.
    Bool(bool),
    /// An integer that was encoded with a sign.
    Signed(i64),
    /// An integer that was encoded without a sign.
    Unsigned(u64),
    /// A float of 32 bits.
    F32(f32),
    /// A float of 64 bits.
    F64(f64),
    /// A string.
    Text(&'a str),
    /// A byte string.
    Bytes(&'a [u8]),
    /// A list, a set or a tuple.
    List(Vec<T>),
    /// The keys and values of a map or a struct, in the order of the encoding.
    Map(Vec<(T, T)>),
    /// A `Some` around nil. Any other `Some` is encoded as its content.
    Some(T),
    /// An extension of MessagePack, as a list of its type and its bytes.
    Extension(T),
}

/// A type that can stand for a value of any type. Its `Deserialize` calls [`read_untyped`].
pub trait FromPart: DeserializeOwned {
    /// The elements of a list after this many are skipped.
    const ELEMENTS_MAX: usize = usize::MAX;

    /// Converts a part. Returns `None` if the type can't represent it, which fails the decoding.
    fn from_part(part: Part<'_, Self>) -> Option<Self>;
}

/// Reads the next value, whatever its type.
///
/// # Errors
/// The error of the deserializer if the input is not valid, or has a part that `T` can't represent.
pub fn read_untyped<'de, T: FromPart, D: Deserializer<'de>>(input: D) -> Result<T, D::Error> {
    input.deserialize_any(PartVisitor(PhantomData))
}

struct PartVisitor<T>(PhantomData<T>);

impl<T: FromPart> PartVisitor<T> {
    fn convert<E: Error>(self, part: Part<'_, T>, found: Unexpected<'_>) -> Result<T, E> {
        T::from_part(part).ok_or_else(|| E::invalid_type(found, &self))
    }
}

impl<'de, T: FromPart> Visitor<'de> for PartVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E: Error>(self) -> Result<T, E> {
        self.convert(Part::Nil, Unexpected::Unit)
    }

    fn visit_bool<E: Error>(self, flag: bool) -> Result<T, E> {
        self.convert(Part::Bool(flag), Unexpected::Bool(flag))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<T, E> {
        self.convert(Part::Signed(number), Unexpected::Signed(number))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<T, E> {
        self.convert(Part::Unsigned(number), Unexpected::Unsigned(number))
    }

    fn visit_f32<E: Error>(self, number: f32) -> Result<T, E> {
        self.convert(Part::F32(number), Unexpected::Float(number.into()))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<T, E> {
        self.convert(Part::F64(number), Unexpected::Float(number))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        self.convert(Part::Text(text), Unexpected::Str(text))
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<T, E> {
        self.convert(Part::Bytes(bytes), Unexpected::Bytes(bytes))
    }

    fn visit_some<D: Deserializer<'de>>(self, content: D) -> Result<T, D::Error> {
        let content = read_untyped(content)?;
        self.convert(Part::Some(content), Unexpected::Option)
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, pair: D) -> Result<T, D::Error> {
        let pair = read_untyped(pair)?;
        self.convert(Part::Extension(pair), Unexpected::NewtypeStruct)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<T, A::Error> {
        let mut elements = Vec::new();
        while let Some(element) = list.next_element()? {
            elements.push(element);
            if elements.len() == T::ELEMENTS_MAX {
                while list.next_element::<IgnoredAny>()?.is_some() {}
                break;
            }
        }
        self.convert(Part::List(elements), Unexpected::Seq)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<T, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = map.next_entry()? {
            entries.push(entry);
        }
        self.convert(Part::Map(entries), Unexpected::Map)
    }
}
