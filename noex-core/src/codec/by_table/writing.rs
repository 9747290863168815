//! Pure: serializes a variant with named fields.

use serde::ser::{Serialize, SerializeStructVariant, Serializer};

use super::table::{Enum, Name};

/// The value of a field, of any type, for the serializer `S`.
pub trait Field<S: Serializer> {
    /// Serializes the value.
    ///
    /// # Errors
    /// That of the serializer.
    fn write(&self, name: Name, out: &mut S::SerializeStructVariant) -> Result<(), S::Error>;
}

impl<T: Serialize, S: Serializer> Field<S> for T {
    #[inline]
    fn write(&self, name: Name, out: &mut S::SerializeStructVariant) -> Result<(), S::Error> {
        out.serialize_field(name, self)
    }
}

/// Serializes the variant at `index` with these `values`.
///
/// # Errors
/// That of the serializer.
// Inlined, the table is a constant and the calls are direct.
#[cfg_attr(not(debug_assertions), inline(always))]
pub fn write_struct_variant<S: Serializer>(
    serializer: S,
    table: &Enum,
    index: u32,
    values: &[&dyn Field<S>],
) -> Result<S::Ok, S::Error> {
    let variant = table.variants.written[index as usize];
    let names = table.fields[index as usize].names.written;
    let mut out = serializer.serialize_struct_variant(table.name, index, variant, values.len())?;
    for (name, value) in names.iter().zip(values) {
        value.write(name, &mut out)?;
    }
    out.end()
}
