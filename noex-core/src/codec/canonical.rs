//! The canonical form of a value, for digests that outlive the program.
//!
//! Values that mean the same have the same form, in every process and every release:
//! - The order in maps and sets does not count, nor do the width of a number and the names of types.
//! - A field that is empty is left out, like one that another version of the type lacks. So are
//!   reply handles, and underscores around the name of a field.
//!
//! The form is never decoded. `docs/protocol.md` specifies it.

use serde::ser::{self, Serialize, Serializer};

use super::collection::Collection;
use super::error::Error;
use super::scope::REPLY_HANDLE;
use crate::call::CallError;

const NIL: u8 = b'n';
/// Starts a `Some` around nil.
const SOME: u8 = b's';

/// Returns the canonical form of `value`.
///
/// # Errors
/// [`CallError::Codec`] if the value can't be serialized.
pub fn canonical<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, CallError> {
    let mut out = Vec::with_capacity(64);
    match value.serialize(Writer(&mut out)) {
        Ok(_) => Ok(out),
        Err(error) => Err(CallError::Codec(error.to_string().into())),
    }
}

struct Writer<'a>(&'a mut Vec<u8>);

/// How much a value says.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Content {
    /// `None`, a unit, a reply handle, or a struct without fields that count.
    Nothing,
    /// Zero, `false`, or a text or collection without elements.
    Empty,
    Full,
}

type Written = Result<Content, Error>;

/// A list, a set, a map or a struct that is being written.
struct Parts<'a> {
    out: &'a mut Vec<u8>,
    /// Where the opening bracket is.
    start: usize,
    /// Where each part ends, if the parts are to be sorted.
    ends: Option<Vec<usize>>,
    /// Entries with less than this are left out.
    least: Content,
    /// Where the variant begins that has these parts, if any.
    variant: Option<usize>,
}

impl Content {
    const fn unless_empty(is_empty: bool) -> Self {
        if is_empty { Self::Empty } else { Self::Full }
    }
}

impl<'a> Writer<'a> {
    /// Writes `tag`, and `value` in LEB128.
    fn number(&mut self, tag: u8, mut value: u128) -> Content {
        let content = Content::unless_empty(value == 0);
        self.0.push(tag);
        while value >= 0x80 {
            self.0.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.0.push(value as u8);
        content
    }

    fn text(&mut self, text: &str) -> Content {
        let content = self.number(b'"', text.len() as u128);
        self.0.extend_from_slice(text.as_bytes());
        content
    }

    /// Begins a variant with content, and returns where.
    fn variant(&mut self, name: &str) -> usize {
        let start = self.0.len();
        self.0.push(b':');
        self.text(name);
        start
    }

    fn open(self, bracket: u8, is_sorted: bool, least: Content) -> Parts<'a> {
        let start = self.0.len();
        self.0.push(bracket);
        Parts {
            out: self.0,
            start,
            ends: if is_sorted { Some(Vec::new()) } else { None },
            least,
            variant: None,
        }
    }

    fn list(self) -> Parts<'a> {
        self.open(b'[', false, Content::Nothing)
    }

    fn fields(self) -> Parts<'a> {
        self.open(b'{', true, Content::Full)
    }
}

/// Ends the variant at `start`. If its content, which begins at `inner`, says nothing, only the name
/// is left, as for a unit variant.
fn end_variant(out: &mut Vec<u8>, start: usize, inner: usize, content: Content) -> Content {
    if content == Content::Nothing {
        out.truncate(inner);
        out.remove(start);
    }
    Content::Full
}

impl Parts<'_> {
    /// Where the next part of a sorted collection begins.
    fn next_start(&self) -> usize {
        self.ends
            .as_ref()
            .and_then(|ends| ends.last())
            .copied()
            .unwrap_or(self.start + 1)
    }

    /// Ends a part with `value`.
    fn push<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        if value.serialize(Writer(self.out))? < self.least {
            self.out.truncate(self.next_start());
        } else if let Some(ends) = &mut self.ends {
            ends.push(self.out.len());
        }
        Ok(())
    }

    fn close(self) -> Content {
        let out = self.out;
        let first = self.start + 1;
        if let Some(ends) = self.ends
            && ends.len() > 1
        {
            let starts = [first].into_iter().chain(ends.iter().copied());
            let mut parts: Vec<_> = starts.zip(&ends).map(|(at, end)| &out[at..*end]).collect();
            parts.sort_unstable();
            let sorted = parts.concat();
            out[first..].copy_from_slice(&sorted);
        }
        let content = match (out.len() == first, self.least) {
            (true, Content::Full) => Content::Nothing,
            (is_empty, _) => Content::unless_empty(is_empty),
        };
        out.push(b')');
        match self.variant {
            Some(variant) => end_variant(out, variant, self.start, content),
            None => content,
        }
    }
}

macro_rules! widen {
    ($wide:ident: $($method:ident($narrow:ty))*) => {$(
        fn $method(self, value: $narrow) -> Written {
            self.$wide(value.into())
        }
    )*};
}

type Name = &'static str;
type Opened<'a> = Result<Parts<'a>, Error>;

impl<'a> Serializer for Writer<'a> {
    type Ok = Content;
    type Error = Error;
    type SerializeSeq = Parts<'a>;
    type SerializeTuple = Parts<'a>;
    type SerializeTupleStruct = Parts<'a>;
    type SerializeTupleVariant = Parts<'a>;
    type SerializeMap = Parts<'a>;
    type SerializeStruct = Parts<'a>;
    type SerializeStructVariant = Parts<'a>;

    widen!(serialize_u128: serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64));
    widen!(serialize_i128: serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64));
    widen!(serialize_f64: serialize_f32(f32));

    fn is_human_readable(&self) -> bool {
        false
    }

    fn serialize_bool(self, value: bool) -> Written {
        self.0.push(if value { b't' } else { b'f' });
        Ok(Content::unless_empty(!value))
    }

    fn serialize_u128(mut self, value: u128) -> Written {
        Ok(self.number(b'+', value))
    }

    fn serialize_i128(mut self, value: i128) -> Written {
        Ok(self.number(if value < 0 { b'-' } else { b'+' }, value.unsigned_abs()))
    }

    fn serialize_f64(mut self, value: f64) -> Written {
        if value.fract() == 0.0 && value.abs() <= (1_u64 << 53) as f64 {
            return self.serialize_i128(value as i128);
        }
        // The bits of a NaN depend on the processor that has computed it.
        let bits = if value.is_nan() {
            u64::MAX
        } else {
            value.to_bits()
        };
        Ok(self.number(b'.', bits.into()))
    }

    fn serialize_char(self, value: char) -> Written {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }

    fn serialize_str(mut self, text: &str) -> Written {
        Ok(self.text(text))
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Written {
        self.collect_seq(bytes)
    }

    fn serialize_none(self) -> Written {
        self.0.push(NIL);
        Ok(Content::Nothing)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Written {
        let start = self.0.len();
        value.serialize(Writer(self.0))?;
        if matches!(self.0[start], NIL | SOME) {
            self.0.insert(start, SOME);
        }
        Ok(Content::Full)
    }

    fn serialize_unit(self) -> Written {
        self.serialize_none()
    }

    fn serialize_unit_struct(self, _name: Name) -> Written {
        self.serialize_none()
    }

    fn serialize_unit_variant(self, _name: Name, _index: u32, variant: Name) -> Written {
        self.serialize_str(variant)?;
        Ok(Content::Full)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: Name, value: &T) -> Written {
        if name == REPLY_HANDLE {
            return self.serialize_none();
        }
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        mut self,
        _name: Name,
        _index: u32,
        variant: Name,
        value: &T,
    ) -> Written {
        let start = self.variant(variant);
        let inner = self.0.len();
        let content = value.serialize(Writer(self.0))?;
        Ok(end_variant(self.0, start, inner, content))
    }

    fn serialize_seq(self, _len: Option<usize>) -> Opened<'a> {
        Ok(self.list())
    }

    fn serialize_tuple(self, _len: usize) -> Opened<'a> {
        Ok(self.list())
    }

    fn serialize_tuple_struct(self, _name: Name, _len: usize) -> Opened<'a> {
        Ok(self.list())
    }

    fn serialize_tuple_variant(mut self, _: Name, _: u32, name: Name, _: usize) -> Opened<'a> {
        let variant = Some(self.variant(name));
        Ok(Parts {
            variant,
            ..self.list()
        })
    }

    fn serialize_map(self, len: Option<usize>) -> Opened<'a> {
        // A struct with a flattened field is a map without a length.
        let least = if len.is_some() {
            Content::Nothing
        } else {
            Content::Empty
        };
        Ok(self.open(b'{', true, least))
    }

    fn serialize_struct(self, _name: Name, _len: usize) -> Opened<'a> {
        Ok(self.fields())
    }

    fn serialize_struct_variant(mut self, _: Name, _: u32, name: Name, _: usize) -> Opened<'a> {
        let variant = Some(self.variant(name));
        Ok(Parts {
            variant,
            ..self.fields()
        })
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Written {
        let is_set = Collection::of::<I>().is_set();
        let mut parts = self.open(b'[', is_set, Content::Nothing);
        for item in items {
            parts.push(&item)?;
        }
        Ok(parts.close())
    }
}

macro_rules! parts {
    ($($trait:ident::$method:ident($($name:ident)?))*) => {$(
        impl ser::$trait for Parts<'_> {
            type Ok = Content;
            type Error = Error;

            fn $method<T>(&mut self, $($name: Name,)? value: &T) -> Result<(), Error>
            where
                T: Serialize + ?Sized,
            {
                $(Writer(self.out).text($name.trim_matches('_'));)?
                self.push(value)
            }

            fn end(self) -> Written {
                Ok(self.close())
            }
        }
    )*};
}

parts! {
    SerializeSeq::serialize_element()
    SerializeTuple::serialize_element()
    SerializeTupleStruct::serialize_field()
    SerializeTupleVariant::serialize_field()
    SerializeStruct::serialize_field(name)
    SerializeStructVariant::serialize_field(name)
}

impl ser::SerializeMap for Parts<'_> {
    type Ok = Content;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        key.serialize(Writer(self.out)).map(drop)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.push(value)
    }

    fn end(self) -> Written {
        Ok(self.close())
    }
}
