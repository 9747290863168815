//! Pure: reads the name or the number of a variant or a field, and returns its index.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, Unexpected, Visitor};

use super::table::Names;

/// Fails for an unknown variant.
pub(super) struct VariantIndex(pub(super) &'static Names);

/// Returns `None` for an unknown field.
pub(super) struct FieldIndex(pub(super) &'static Names);

impl<'de> DeserializeSeed<'de> for VariantIndex {
    type Value = usize;

    #[inline]
    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<usize, D::Error> {
        deserializer.deserialize_identifier(self)
    }
}

impl Visitor<'_> for VariantIndex {
    type Value = usize;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("variant identifier")
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<usize, E> {
        let count = self.0.written.len();
        if number < count as u64 {
            return Ok(number as usize);
        }
        let expected = format!("variant index 0 <= i < {count}");
        Err(E::invalid_value(
            Unexpected::Unsigned(number),
            &expected.as_str(),
        ))
    }

    #[inline]
    fn visit_str<E: Error>(self, name: &str) -> Result<usize, E> {
        self.visit_bytes(name.as_bytes())
    }

    #[inline]
    fn visit_bytes<E: Error>(self, name: &[u8]) -> Result<usize, E> {
        match self.0.index_of(name) {
            Some(index) => Ok(index),
            None => Err(E::unknown_variant(
                &String::from_utf8_lossy(name),
                self.0.known,
            )),
        }
    }
}

impl<'de> DeserializeSeed<'de> for FieldIndex {
    type Value = Option<usize>;

    #[inline]
    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_identifier(self)
    }
}

impl Visitor<'_> for FieldIndex {
    type Value = Option<usize>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("field identifier")
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Self::Value, E> {
        if number < self.0.written.len() as u64 {
            Ok(Some(number as usize))
        } else {
            Ok(None)
        }
    }

    #[inline]
    fn visit_str<E: Error>(self, name: &str) -> Result<Self::Value, E> {
        Ok(self.0.index_of(name.as_bytes()))
    }

    fn visit_bytes<E: Error>(self, name: &[u8]) -> Result<Self::Value, E> {
        Ok(self.0.index_of(name))
    }
}
