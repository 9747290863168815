//! Values and places for them without their types, so that the code around the serde of a type is
//! only compiled once.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::Error;
use super::msgpack::decoder::Decoder;
use super::msgpack::encoder::Encoder;
use crate::panic::Clear;

/// A value of any type that can be encoded.
pub(super) trait Value {
    fn serialize_to(&self, out: &mut Encoder) -> Result<(), Error>;
}

impl<T: Serialize> Value for T {
    #[inline]
    fn serialize_to(&self, out: &mut Encoder) -> Result<(), Error> {
        self.serialize(out)
    }
}

/// An `Option` of any type that can be decoded.
pub(super) trait Place {
    /// Decodes a value into the empty place.
    fn fill(&mut self, decoder: &mut Decoder<'_>) -> Result<(), Error>;
}

impl<T: DeserializeOwned> Place for Option<T> {
    #[inline]
    fn fill(&mut self, decoder: &mut Decoder<'_>) -> Result<(), Error> {
        match T::deserialize(decoder) {
            Ok(value) => {
                *self = Some(value);
                Ok(())
            }
            Err(error) => Err(error),
        }
    }
}

/// A place whose value can be encoded again, and dropped.
pub(super) trait WirePlace: Place + Clear {
    fn value(&self) -> &dyn Value;
}

impl<T: Serialize + DeserializeOwned> WirePlace for Option<T> {
    fn value(&self) -> &dyn Value {
        match self {
            Some(value) => value,
            None => not_filled(),
        }
    }
}

/// Lends an empty place for one type to its argument.
pub(super) type Copier = fn(&mut dyn FnMut(&mut dyn WirePlace));

/// The [`Copier`] of `T`.
pub(super) fn lend_place<T: Serialize + DeserializeOwned>(
    work: &mut dyn FnMut(&mut dyn WirePlace),
) {
    work(&mut None::<T>);
}

/// Takes the value out of a place that has been filled.
#[inline]
pub fn take_filled<T>(place: &mut Option<T>) -> T {
    match place.take() {
        Some(value) => value,
        None => not_filled(),
    }
}

#[cold]
fn not_filled() -> ! {
    unreachable!("a place is filled unless its decoding fails")
}
