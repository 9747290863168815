//! A digest of a value that ignores the order in maps and in sets.
//!
//! The encodings of two values can't be compared for this, because a set looks like a list in them.

use std::fmt::Error;
use std::hash::{BuildHasher, Hash, RandomState};

use serde::ser::{self, Serialize, Serializer};

use super::collection::Collection;

/// Returns the digest of `value` under `key`, or `None` if it can't be serialized.
#[must_use]
pub fn digest<T: Serialize>(value: &T, key: &RandomState) -> Option<u64> {
    value.serialize(Digest(key)).ok()
}

#[derive(Clone, Copy)]
struct Digest<'a>(&'a RandomState);

/// The digest of the parts of a value so far.
struct Parts<'a> {
    digest: Digest<'a>,
    sum: u64,
    /// The digest of the last key of a map.
    key: u64,
}

type Digested = Result<u64, Error>;

impl<'a> Digest<'a> {
    fn of(self, value: impl Hash) -> u64 {
        self.0.hash_one(value)
    }

    fn parts(self, variant: &str) -> Parts<'a> {
        Parts {
            digest: self,
            sum: self.of(variant),
            key: 0,
        }
    }
}

impl Parts<'_> {
    fn push<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result<(), Error> {
        self.sum = self
            .digest
            .of((self.sum, name, value.serialize(self.digest)?));
        Ok(())
    }

    fn add<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let part = self.digest.of((self.key, value.serialize(self.digest)?));
        self.sum = self.sum.wrapping_add(part);
        Ok(())
    }
}

macro_rules! scalars {
    ($($method:ident($type:ty))*) => {$(
        fn $method(self, value: $type) -> Digested {
            Ok(self.of((stringify!($method), value)))
        }
    )*};
}

macro_rules! compounds {
    ($($method:ident($($type:ty),*))*) => {$(
        fn $method(self, $(_: $type),*) -> Result<Parts<'a>, Error> {
            Ok(self.parts(stringify!($method)))
        }
    )*};
}

impl<'a> Serializer for Digest<'a> {
    type Ok = u64;
    type Error = Error;
    type SerializeSeq = Parts<'a>;
    type SerializeTuple = Parts<'a>;
    type SerializeTupleStruct = Parts<'a>;
    type SerializeTupleVariant = Parts<'a>;
    type SerializeMap = Parts<'a>;
    type SerializeStruct = Parts<'a>;
    type SerializeStructVariant = Parts<'a>;

    scalars! {
        serialize_bool(bool) serialize_char(char) serialize_str(&str) serialize_bytes(&[u8])
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64)
        serialize_i128(i128) serialize_u128(u128) serialize_unit_struct(&'static str)
    }

    compounds! {
        serialize_seq(Option<usize>) serialize_map(Option<usize>) serialize_tuple(usize)
        serialize_tuple_struct(&'static str, usize) serialize_struct(&'static str, usize)
    }

    fn serialize_f32(self, value: f32) -> Digested {
        self.serialize_f64(value.into())
    }

    fn serialize_f64(self, value: f64) -> Digested {
        Ok(self.of(("float", value.to_bits())))
    }

    fn serialize_none(self) -> Digested {
        Ok(self.of("none"))
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Digested {
        Ok(self.of(("some", value.serialize(self)?)))
    }

    fn serialize_unit(self) -> Digested {
        Ok(self.of("unit"))
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Digested {
        Ok(self.of(("variant", variant)))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        value: &T,
    ) -> Digested {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Digested {
        Ok(self.of(("variant", variant, value.serialize(self)?)))
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Parts<'a>, Error> {
        Ok(self.parts(variant))
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Parts<'a>, Error> {
        Ok(self.parts(variant))
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Digested {
        // If a set is not recognized, equal sets count as different, which is the safe side.
        let collection = Collection::of::<I>();
        let is_set = collection.is_set() && !collection.is_slice();
        let mut parts = self.parts("serialize_seq");
        for item in items {
            if is_set {
                parts.add(&item)?;
            } else {
                parts.push("", &item)?;
            }
        }
        Ok(parts.sum)
    }
}

macro_rules! ordered {
    ($($trait:ident::$method:ident($($name:ident)?))*) => {$(
        impl ser::$trait for Parts<'_> {
            type Ok = u64;
            type Error = Error;

            fn $method<T>(&mut self, $($name: &'static str,)? value: &T) -> Result<(), Error>
            where
                T: Serialize + ?Sized,
            {
                self.push([$($name,)? ""][0], value)
            }

            fn end(self) -> Digested {
                Ok(self.sum)
            }
        }
    )*};
}

ordered! {
    SerializeSeq::serialize_element()
    SerializeTuple::serialize_element()
    SerializeTupleStruct::serialize_field()
    SerializeTupleVariant::serialize_field()
    SerializeStruct::serialize_field(name)
    SerializeStructVariant::serialize_field(name)
}

impl ser::SerializeMap for Parts<'_> {
    type Ok = u64;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.key = key.serialize(self.digest)?;
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.add(value)
    }

    fn end(self) -> Digested {
        Ok(self.sum)
    }
}
