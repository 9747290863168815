//! Pure: `FieldSlot`, the place for the value of one field, and the sources that fill it.

use std::marker::PhantomData;

use serde::de::{Deserialize, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::forward_to_deserialize_any;

use super::identifier::FieldIndex;
use super::table::{Fields, Name};

/// A map or a list with the values of fields.
pub trait Source<'de>: Sized {
    /// The error of the deserializer.
    type Error: Error;

    /// Gives each of the `slots` the value of its field.
    ///
    /// # Errors
    /// That of the deserializer, or if a field is missing or repeated.
    fn fill(self, fields: &'static Fields, slots: Slots<'_, 'de, Self>) -> Result<(), Self::Error>;

    /// Reads the next value into `slot`, unless a list has ended.
    ///
    /// # Errors
    /// That of the deserializer.
    fn read<T: Deserialize<'de>>(&mut self, slot: &mut Option<T>) -> Result<(), Self::Error>;
}

type Slots<'a, 'de, S> = &'a mut [&'a mut dyn FieldSlot<'de, S>];

/// An `Option` of any type that can be decoded.
pub trait FieldSlot<'de, S: Source<'de>>: Vacancy<'de, S::Error> {
    /// See [`Source::read`].
    ///
    /// # Errors
    /// That of the deserializer.
    fn read_from(&mut self, source: &mut S) -> Result<(), S::Error>;
}

/// The part of [`FieldSlot`] that all sources of one deserializer share.
pub trait Vacancy<'de, E> {
    /// Returns `true` if the slot has a value.
    fn is_filled(&self) -> bool;

    /// Fills the slot of a field that the input lacks.
    ///
    /// # Errors
    /// If the type of the field is no option.
    fn fill_missing(&mut self, name: Name) -> Result<(), E>;
}

impl<'de, T: Deserialize<'de>, S: Source<'de>> FieldSlot<'de, S> for Option<T> {
    #[inline]
    fn read_from(&mut self, source: &mut S) -> Result<(), S::Error> {
        source.read(self)
    }
}

impl<'de, T: Deserialize<'de>, E: Error> Vacancy<'de, E> for Option<T> {
    #[inline]
    fn is_filled(&self) -> bool {
        self.is_some()
    }

    fn fill_missing(&mut self, name: Name) -> Result<(), E> {
        store(self, T::deserialize(Missing(name, PhantomData)))
    }
}

#[inline]
fn store<T, E>(slot: &mut Option<T>, read: Result<T, E>) -> Result<(), E> {
    match read {
        Ok(value) => {
            *slot = Some(value);
            Ok(())
        }
        Err(error) => Err(error),
    }
}

pub(super) struct Entries<A>(pub(super) A);

impl<'de, A: MapAccess<'de>> Source<'de> for Entries<A> {
    type Error = A::Error;

    // Inlined, the table is a constant and the calls are direct.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn fill(
        mut self,
        fields: &'static Fields,
        slots: Slots<'_, 'de, Self>,
    ) -> Result<(), A::Error> {
        let names = &fields.names;
        while let Some(field) = self.0.next_key_seed(FieldIndex(names))? {
            match field {
                Some(index) if slots[index].is_filled() => {
                    return Err(A::Error::duplicate_field(names.written[index]));
                }
                Some(index) => slots[index].read_from(&mut self)?,
                None => {
                    self.0.next_value::<IgnoredAny>()?;
                }
            }
        }

        for (slot, name) in slots.iter_mut().zip(names.written) {
            if !slot.is_filled() {
                slot.fill_missing(name)?;
            }
        }
        Ok(())
    }

    #[inline]
    fn read<T: Deserialize<'de>>(&mut self, slot: &mut Option<T>) -> Result<(), A::Error> {
        store(slot, self.0.next_value_seed(PhantomData))
    }
}

pub(super) struct Elements<A>(pub(super) A);

impl<'de, A: SeqAccess<'de>> Source<'de> for Elements<A> {
    type Error = A::Error;

    fn fill(
        mut self,
        fields: &'static Fields,
        slots: Slots<'_, 'de, Self>,
    ) -> Result<(), A::Error> {
        let count = slots.len();
        for (index, slot) in slots.iter_mut().enumerate() {
            slot.read_from(&mut self)?;
            if slot.is_filled() {
                continue;
            }
            if index < fields.required {
                let plural = if count == 1 { "" } else { "s" };
                let expected = format!("{} with {count} element{plural}", fields.expecting);
                return Err(A::Error::invalid_length(index, &expected.as_str()));
            }
            slot.fill_missing(fields.names.written[index])?;
        }
        Ok(())
    }

    fn read<T: Deserialize<'de>>(&mut self, slot: &mut Option<T>) -> Result<(), A::Error> {
        match self.0.next_element_seed(PhantomData) {
            Ok(element) => {
                *slot = element;
                Ok(())
            }
            Err(error) => Err(error),
        }
    }
}

/// Stands for a missing field: `None` for an option, and an error for all other types.
struct Missing<E>(Name, PhantomData<E>);

impl<'de, E: Error> Deserializer<'de> for Missing<E> {
    type Error = E;

    fn deserialize_any<V: Visitor<'de>>(self, _visitor: V) -> Result<V::Value, E> {
        Err(E::missing_field(self.0))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_none()
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit
        unit_struct newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}
