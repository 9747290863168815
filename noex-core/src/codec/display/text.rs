//! Writes a value for people, as `#[derive(Debug)]` would. It only needs `Serialize`, which all
//! messages have.

use std::fmt::{self, Debug, Write};

use serde::ser::{self, Serialize, Serializer};

use crate::codec::scope::REPLY_HANDLE;
use crate::panic::catch;

/// The text ends after the value that reaches this size.
const SIZE_MAX: usize = 80;

/// A longer string is cut.
const STRING_SIZE_MAX: usize = 32;

/// Returns the beginning of `value` as one line. Reply handles are left out, and stay usable.
pub fn text_of<T: Serialize + ?Sized>(value: &T) -> String {
    let mut text = String::new();
    if !matches!(catch(|| value.serialize(Writer(&mut text))), Ok(Ok(()))) {
        text.push('…');
    }
    text
}

struct Writer<'a>(&'a mut String);

/// A list, a map or a struct that is being written.
struct Parts<'a> {
    out: &'a mut String,
    /// The size of the text before the first part.
    start: usize,
    closing: &'static str,
}

impl<'a> Writer<'a> {
    fn plain(self, value: &dyn Debug) -> fmt::Result {
        write!(self.0, "{value:?}")
    }

    fn open(self, name: &str, brackets: [&'static str; 2]) -> Result<Parts<'a>, fmt::Error> {
        let [opening, closing] = brackets;
        write!(self.0, "{name}{opening}")?;
        Ok(Parts {
            start: self.0.len(),
            out: self.0,
            closing,
        })
    }

    fn around<T: Serialize + ?Sized>(self, name: &str, value: &T) -> fmt::Result {
        let mut parts = self.open(name, ROUND)?;
        parts.add(None, value)?;
        parts.close()
    }
}

impl Parts<'_> {
    fn add<T: Serialize + ?Sized>(&mut self, field: Option<&str>, value: &T) -> fmt::Result {
        let before = self.out.len();
        if before > self.start {
            self.out.push_str(", ");
        }
        if before >= SIZE_MAX {
            return Err(fmt::Error);
        }
        if let Some(field) = field {
            write!(self.out, "{field}: ")?;
        }

        let start = self.out.len();
        value.serialize(Writer(self.out))?;
        let is_reply_handle = self.out.len() == start;
        if is_reply_handle {
            self.out.truncate(before);
        }
        Ok(())
    }

    fn close(self) -> fmt::Result {
        self.out.write_str(self.closing)
    }
}

const ROUND: [&str; 2] = ["(", ")"];
const CURLY: [&str; 2] = [" { ", " }"];

type Name = &'static str;
type Opened<'a> = Result<Parts<'a>, fmt::Error>;

macro_rules! plain_values {
    ($($method:ident($type:ty))*) => {$(
        fn $method(self, value: $type) -> fmt::Result {
            self.plain(&value)
        }
    )*};
}

impl<'a> Serializer for Writer<'a> {
    type Ok = ();
    type Error = fmt::Error;
    type SerializeSeq = Parts<'a>;
    type SerializeTuple = Parts<'a>;
    type SerializeTupleStruct = Parts<'a>;
    type SerializeTupleVariant = Parts<'a>;
    type SerializeMap = Parts<'a>;
    type SerializeStruct = Parts<'a>;
    type SerializeStructVariant = Parts<'a>;

    plain_values! {
        serialize_bool(bool) serialize_char(char) serialize_f32(f32) serialize_f64(f64)
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64)
        serialize_i128(i128) serialize_u128(u128)
    }

    fn serialize_str(self, text: &str) -> fmt::Result {
        let shown = &text[..text.floor_char_boundary(STRING_SIZE_MAX)];
        let rest = if shown == text { "" } else { "…" };
        write!(self.0, "{shown:?}{rest}")
    }

    fn serialize_bytes(self, bytes: &[u8]) -> fmt::Result {
        write!(self.0, "{} bytes", bytes.len())
    }

    fn serialize_none(self) -> fmt::Result {
        self.0.write_str("None")
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> fmt::Result {
        self.around("Some", value)
    }

    fn serialize_unit(self) -> fmt::Result {
        self.plain(&())
    }

    fn serialize_unit_struct(self, name: Name) -> fmt::Result {
        self.0.write_str(name)
    }

    fn serialize_unit_variant(self, _: Name, _: u32, name: Name) -> fmt::Result {
        self.0.write_str(name)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: Name, value: &T) -> fmt::Result {
        if name == REPLY_HANDLE {
            return Ok(());
        }
        value.serialize(self)
    }

    fn serialize_newtype_variant<T>(self, _: Name, _: u32, name: Name, value: &T) -> fmt::Result
    where
        T: Serialize + ?Sized,
    {
        self.around(name, value)
    }

    fn serialize_seq(self, _: Option<usize>) -> Opened<'a> {
        self.open("", ["[", "]"])
    }

    fn serialize_tuple(self, _: usize) -> Opened<'a> {
        self.open("", ROUND)
    }

    fn serialize_tuple_struct(self, name: Name, _: usize) -> Opened<'a> {
        self.open(name, ROUND)
    }

    fn serialize_tuple_variant(self, _: Name, _: u32, name: Name, _: usize) -> Opened<'a> {
        self.open(name, ROUND)
    }

    fn serialize_map(self, _: Option<usize>) -> Opened<'a> {
        self.open("", ["{", "}"])
    }

    fn serialize_struct(self, name: Name, _: usize) -> Opened<'a> {
        self.open(name, CURLY)
    }

    fn serialize_struct_variant(self, _: Name, _: u32, name: Name, _: usize) -> Opened<'a> {
        self.open(name, CURLY)
    }
}

macro_rules! parts {
    ($($trait:ident::$method:ident($($field:ident)?) as $name:expr;)*) => {$(
        impl ser::$trait for Parts<'_> {
            type Ok = ();
            type Error = fmt::Error;

            fn $method<T>(&mut self, $($field: Name,)? value: &T) -> fmt::Result
            where
                T: Serialize + ?Sized,
            {
                self.add($name, value)
            }

            fn end(self) -> fmt::Result {
                self.close()
            }
        }
    )*};
}

parts! {
    SerializeSeq::serialize_element() as None;
    SerializeTuple::serialize_element() as None;
    SerializeTupleStruct::serialize_field() as None;
    SerializeTupleVariant::serialize_field() as None;
    SerializeStruct::serialize_field(field) as Some(field);
    SerializeStructVariant::serialize_field(field) as Some(field);
}

impl ser::SerializeMap for Parts<'_> {
    type Ok = ();
    type Error = fmt::Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> fmt::Result {
        self.add(None, key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> fmt::Result {
        self.out.push_str(": ");
        value.serialize(Writer(self.out))
    }

    fn end(self) -> fmt::Result {
        self.close()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[derive(Debug, serde::Serialize)]
    enum Message {
        Stop,
        Move(i8, f32),
        Set {
            to: Result<Option<String>, ()>,
            all: BTreeMap<u8, Vec<bool>>,
        },
    }

    #[test]
    fn a_short_value_is_written_as_by_debug() {
        let set = Message::Set {
            to: Ok(Some("a\nb".into())),
            all: [(1, vec![true, false]), (2, vec![])].into(),
        };
        for value in [Message::Stop, Message::Move(-1, 2.0), set] {
            assert_eq!(text_of(&value), format!("{value:?}"));
        }
    }

    #[test]
    fn long_lists_and_strings_are_cut() {
        let list = text_of(&vec![7_u32; 100_000]);
        assert!(list.ends_with("7, …") && list.len() < 90, "{list}");
        assert_eq!(text_of(&"é".repeat(99)), format!("{:?}…", "é".repeat(16)));
    }
}
