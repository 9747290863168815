//! Pure: deserializes an enum or a struct.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};

use super::identifier::VariantIndex;
use super::slot::{Elements, Entries, Source};
use super::table::{Enum, Fields, Name};
use crate::codec::evolution::arguments::MESSAGE;

/// A generated enum.
pub trait FromVariant<'de>: Sized {
    /// Reads the content of the variant at `index`.
    ///
    /// # Errors
    /// That of the deserializer.
    fn from_variant<A: VariantAccess<'de>>(index: usize, content: A) -> Result<Self, A::Error>;
}

/// A struct, or an enum that has variants with named fields.
pub trait FromFields<'de>: Sized {
    /// Reads the `fields` of the variant at `index`. For a struct, that is 0.
    ///
    /// # Errors
    /// That of the source.
    fn from_fields<S: Source<'de>>(
        index: usize,
        fields: &'static Fields,
        source: S,
    ) -> Result<Self, S::Error>;
}

/// Deserializes a generated enum.
///
/// # Errors
/// That of the deserializer.
#[inline]
pub fn read_enum<'de, T: FromVariant<'de>, D: Deserializer<'de>>(
    deserializer: D,
    table: &'static Enum,
) -> Result<T, D::Error> {
    let visitor = EnumVisitor(table, PhantomData);
    deserializer.deserialize_enum(MESSAGE, table.variants.known, visitor)
}

/// Deserializes the variant at `index`, which has named fields.
///
/// # Errors
/// That of the deserializer.
#[inline]
pub fn read_struct_variant<'de, T: FromFields<'de>, A: VariantAccess<'de>>(
    index: usize,
    content: A,
    table: &'static Enum,
) -> Result<T, A::Error> {
    let fields = &table.fields[index];
    content.struct_variant(
        fields.names.known,
        FieldsVisitor(index, fields, PhantomData),
    )
}

/// Deserializes a struct.
///
/// # Errors
/// That of the deserializer.
#[inline]
pub fn read_struct<'de, T: FromFields<'de>, D: Deserializer<'de>>(
    deserializer: D,
    name: Name,
    fields: &'static Fields,
) -> Result<T, D::Error> {
    deserializer.deserialize_struct(
        name,
        fields.names.known,
        FieldsVisitor(0, fields, PhantomData),
    )
}

/// Ends the `match` on the index of a variant.
#[cold]
pub fn no_variant() -> ! {
    unreachable!("an index comes from the table of its enum")
}

struct EnumVisitor<T>(&'static Enum, PhantomData<T>);

impl<'de, T: FromVariant<'de>> Visitor<'de> for EnumVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        describe(self.0, f)
    }

    #[inline]
    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<T, A::Error> {
        match access.variant_seed(VariantIndex(&self.0.variants)) {
            Ok((index, content)) => T::from_variant(index, content),
            Err(error) => Err(error),
        }
    }
}

fn describe(table: &Enum, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    write!(f, "enum {}", table.name)
}

/// Has the index of a variant, and its fields.
struct FieldsVisitor<T>(usize, &'static Fields, PhantomData<T>);

impl<'de, T: FromFields<'de>> Visitor<'de> for FieldsVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.1.expecting)
    }

    #[inline]
    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<T, A::Error> {
        T::from_fields(self.0, self.1, Entries(map))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<T, A::Error> {
        T::from_fields(self.0, self.1, Elements(list))
    }
}
