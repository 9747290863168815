//! `Encoder`: writes serde's data model as MessagePack, and counts the doubts about it.

use std::cell::Cell;

use serde::ser::{self, Serialize, Serializer};

use super::form::{Doubts, Form};
use super::limits::Depth;
use super::only_byte::OnlyByte;
use super::token::{EXTENSION, MARK, NIL, Reader, Token};
use crate::codec::erased::Value;
use crate::codec::error::Error;
use crate::codec::parts::PayloadWriter;
use crate::codec::size_limit::SizeLimit;

type Name = &'static str;
type Written = Result<(), Error>;

/// The length that an array or a map has until its real length is known.
const UNKNOWN: usize = u32::MAX as usize;

/// The first bytes of the headers of one kind, from the shortest to the longest.
#[derive(Clone, Copy)]
struct Kind {
    short: u8,
    /// Lengths below this are added to `short`.
    short_end: usize,
    with_u8: Option<u8>,
    /// The next byte is the one with a `u32`.
    with_u16: u8,
}

const fn kind(short: u8, short_end: usize, with_u8: Option<u8>, with_u16: u8) -> Kind {
    Kind {
        short,
        short_end,
        with_u8,
        with_u16,
    }
}

const ARRAY: Kind = kind(0x90, 16, None, 0xdc);
const MAP: Kind = kind(0x80, 16, None, 0xde);
const TEXT: Kind = kind(0xa0, 32, Some(0xd9), 0xda);
const BYTES: Kind = kind(0, 0, Some(0xc4), 0xc5);
const EXTENDED: Kind = kind(0, 0, Some(0xc7), 0xc8);

/// All forms share this one type, so that the `Serialize` of a value is only compiled once.
pub(in crate::codec) struct Encoder {
    pub(in crate::codec) out: PayloadWriter,
    /// Makes the first [fragile](Doubts::fragile) part an error, which then has its path.
    pub(in crate::codec) refuses_fragile: bool,
    form: Form,
    depth: Depth,
    doubts: Cell<Doubts>,
    /// The position of the last byte string, and the number of open doubts with it.
    last_bytes: (usize, usize),
}

impl Encoder {
    #[inline]
    pub(in crate::codec) fn new(form: Form, limit: SizeLimit) -> Self {
        Self {
            out: PayloadWriter::new(limit),
            refuses_fragile: false,
            form,
            depth: Depth::default(),
            doubts: Cell::default(),
            last_bytes: (0, 0),
        }
    }

    /// Writes a whole value.
    #[inline]
    pub(in crate::codec) fn write(&mut self, value: &dyn Value) -> Written {
        if self.form.is_marked() {
            self.out.put_array([MARK])?;
        }
        value.serialize_to(self)
    }

    #[inline]
    pub(in crate::codec) fn doubts(&self) -> Doubts {
        self.doubts.get()
    }

    /// If a byte string is the last doubt, returns the size of the output before it.
    #[inline]
    pub(in crate::codec) fn lead_size(&self) -> Option<usize> {
        let (position, open) = self.last_bytes;
        let doubts = self.doubts();
        if open == doubts.open && doubts.are_all_counted() && !doubts.may_hide_scope {
            Some(position)
        } else {
            None
        }
    }

    #[inline]
    fn add_bytes(&mut self, start: usize) {
        self.add_doubt();
        self.last_bytes = (start, self.doubts().open);
    }

    #[inline]
    fn add_doubt(&self) {
        self.doubts.update(|doubts| Doubts {
            open: doubts.open + 1,
            ..doubts
        });
    }

    fn add_fragile(&mut self, cause: &str) -> Written {
        self.doubts.get_mut().fragile += 1;
        if self.refuses_fragile {
            return Err(Error::new(cause));
        }
        Ok(())
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn header(&mut self, kind: Kind, len: usize) -> Written {
        match kind.with_u8 {
            _ if len < kind.short_end => self.out.put_array([kind.short + len as u8]),
            Some(first) if kind.short_end == 0 && len <= 0xff => {
                self.out.put_array([first, len as u8])
            }
            _ => self.long_header(kind, len),
        }
    }

    fn long_header(&mut self, kind: Kind, len: usize) -> Written {
        match (kind.with_u8, len) {
            (Some(first), ..=0xff) => self.out.put_array([first, len as u8]),
            (_, ..=0xffff) => self.number(kind.with_u16, (len as u16).to_be_bytes()),
            (_, ..=UNKNOWN) => self.number(kind.with_u16 + 1, (len as u32).to_be_bytes()),
            _ => Err(Error::new("longer than MessagePack allows")),
        }
    }

    #[inline]
    fn number<const N: usize>(&mut self, first: u8, bytes: [u8; N]) -> Written {
        self.out.put_array([first])?;
        self.out.put_array(bytes)
    }

    fn long_unsigned(&mut self, value: u64) -> Written {
        match value {
            ..=0xff => self.out.put_array([0xcc, value as u8]),
            0x100..=0xffff => self.number(0xcd, (value as u16).to_be_bytes()),
            0x1_0000..=0xffff_ffff => self.number(0xce, (value as u32).to_be_bytes()),
            _ => self.number(0xcf, value.to_be_bytes()),
        }
    }

    fn negative(&mut self, value: i64) -> Written {
        match value {
            -0x20.. => self.out.put_array([value as u8]),
            -0x80.. => self.out.put_array([0xd0, value as u8]),
            -0x8000.. => self.number(0xd1, (value as i16).to_be_bytes()),
            -0x8000_0000.. => self.number(0xd2, (value as i32).to_be_bytes()),
            _ => self.number(0xd3, value.to_be_bytes()),
        }
    }

    /// Writes a 128-bit number. `small` is its value if that may fit into 64 bits.
    fn wide(&mut self, bytes: [u8; 16], small: Option<i128>) -> Written {
        self.add_fragile(
            "serde can't read a 128-bit number within `flatten`, `tag` or `untagged`",
        )?;
        self.add_doubt();
        let small = if self.form.is_marked() { small } else { None };
        match small.map(|number| (u64::try_from(number), i64::try_from(number))) {
            Some((Ok(unsigned), _)) => self.serialize_u64(unsigned),
            Some((_, Ok(signed))) => self.serialize_i64(signed),
            _ => {
                self.header(BYTES, bytes.len())?;
                self.out.put(&bytes)
            }
        }
    }

    /// Enters a variant with fields, which is a map with one entry.
    #[inline]
    fn variant(&mut self, name: Name) -> Written {
        self.depth.enter()?;
        self.header(MAP, 1)?;
        self.serialize_str(name)
    }

    #[inline]
    fn open(&mut self, is_map: bool, len: usize) -> Result<Compound<'_>, Error> {
        self.depth.enter()?;
        let start = self.out.position();
        self.header(if is_map { MAP } else { ARRAY }, len)?;
        Ok(Compound {
            encoder: self,
            start,
            declared: len,
            count: 0,
            is_map,
        })
    }

    /// Gives the array or the map at `start` the length `count`.
    fn correct_header(&mut self, start: usize, is_map: bool, count: usize) -> Written {
        self.last_bytes = (0, 0);
        let end = self.out.position();
        let kind = if is_map { MAP } else { ARRAY };
        self.header(kind, count)?;
        let new_size = self.out.position() - end;
        let written = self.out.since(start);
        let old_size = match written[0] {
            first if first == kind.with_u16 => 3,
            first if first == kind.with_u16 + 1 => 5,
            _ => 1,
        };
        written.rotate_right(new_size);
        written[new_size..].rotate_left(old_size);
        self.out.truncate(end + new_size - old_size);
        Ok(())
    }

    /// Ends a `Some` whose content begins at `start`.
    #[inline]
    fn end_some(&mut self, start: usize) -> Written {
        match self.out.copied_since(start) {
            [NIL] | [MARK, NIL | MARK, ..] => self.end_some_around_nil(start),
            _ => Ok(()),
        }
    }

    #[cold]
    fn end_some_around_nil(&mut self, start: usize) -> Written {
        let marks = self.out.position() - start - 1 + usize::from(self.form.marks_options());
        self.out.truncate(start);
        self.add_fragile("this `Some` would come back as `None`")?;
        self.doubts.get_mut().hides_some = true;
        for _ in 0..marks {
            self.out.put_array([MARK])?;
        }
        self.out.put_array([NIL])
    }

    /// Turns the pair of a type and bytes at `start` into an extension.
    #[cold]
    fn end_extension(&mut self, start: usize) -> Written {
        let pair = self.out.since(start).to_vec();
        let tokens = Reader::new(&pair)
            .tokens()
            .filter(|token| *token != Token::Mark);
        let (tag, data) = match tokens.collect::<Vec<_>>()[..] {
            [Token::Array(2), Token::U8(tag), Token::Bytes(data)] => (tag, data),
            [Token::Array(2), Token::I8(tag), Token::Bytes(data)] => (tag.cast_unsigned(), data),
            _ => return Err(Error::new("an extension must be an i8 and bytes")),
        };
        self.out.truncate(start);
        match data.len() {
            len @ (1 | 2 | 4 | 8 | 16) => self.out.put_array([0xd4 + len.ilog2() as u8])?,
            len => self.header(EXTENDED, len)?,
        }
        self.out.put_array([tag])?;
        self.out.put(data)
    }

    /// Writes a list that starts with a `u8` as a byte string, or as an array if that turns out to
    /// be wrong.
    fn byte_list<I>(&mut self, items: I, len: usize) -> Written
    where
        I: Iterator<Item: Serialize>,
    {
        let start = self.out.position();
        self.header(BYTES, len)?;
        let content = self.out.position();

        let mut others = Vec::new();
        // Nothing leaves this loop early, so that it becomes a plain copy for a `Vec<u8>`.
        let bytes = items.enumerate().map(|(index, item)| {
            item.serialize(OnlyByte).unwrap_or_else(|_no_byte| {
                others.push((index, item));
                0
            })
        });
        self.out.extend(len, bytes)?;
        if others.is_empty() && self.out.position() == content + len {
            self.add_bytes(start);
            self.doubts.get_mut().lists += 1;
            return Ok(());
        }

        let bytes = self.out.since(content).to_vec();
        self.out.truncate(start);
        let mut list = self.open(false, bytes.len())?;
        let mut others = others.into_iter().peekable();
        for (index, byte) in bytes.iter().enumerate() {
            match others.next_if(|(at, _)| *at == index) {
                Some((_, item)) => list.element(&item)?,
                None => list.element(byte)?,
            }
        }
        list.close()
    }
}

macro_rules! widen {
    ($($method:ident($narrow:ty) => $wide:ident;)*) => {$(
        #[inline]
        fn $method(self, value: $narrow) -> Written {
            self.$wide(value.into())
        }
    )*};
}

impl<'a> Serializer for &'a mut Encoder {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Compound<'a>;
    type SerializeTuple = Compound<'a>;
    type SerializeTupleStruct = Compound<'a>;
    type SerializeTupleVariant = Compound<'a>;
    type SerializeMap = Compound<'a>;
    type SerializeStruct = Compound<'a>;
    type SerializeStructVariant = Compound<'a>;

    #[inline]
    fn is_human_readable(&self) -> bool {
        self.add_doubt();
        self.form.is_marked()
    }

    widen! {
        serialize_u8(u8) => serialize_u64;
        serialize_u16(u16) => serialize_u64;
        serialize_u32(u32) => serialize_u64;
        serialize_i8(i8) => serialize_i64;
        serialize_i16(i16) => serialize_i64;
        serialize_i32(i32) => serialize_i64;
    }

    #[inline]
    fn serialize_bool(self, value: bool) -> Written {
        self.out.put_array([0xc2 + u8::from(value)])
    }

    #[inline]
    fn serialize_u64(self, value: u64) -> Written {
        match value {
            ..0x80 => self.out.put_array([value as u8]),
            _ => self.long_unsigned(value),
        }
    }

    #[inline]
    fn serialize_i64(self, value: i64) -> Written {
        match u64::try_from(value) {
            Ok(value) => self.serialize_u64(value),
            Err(_negative) => self.negative(value),
        }
    }

    fn serialize_u128(self, value: u128) -> Written {
        self.wide(value.to_be_bytes(), value.try_into().ok())
    }

    fn serialize_i128(self, value: i128) -> Written {
        self.wide(value.to_be_bytes(), Some(value))
    }

    #[inline]
    fn serialize_f32(self, value: f32) -> Written {
        self.number(0xca, value.to_be_bytes())
    }

    #[inline]
    fn serialize_f64(self, value: f64) -> Written {
        self.number(0xcb, value.to_be_bytes())
    }

    fn serialize_char(self, value: char) -> Written {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }

    #[inline]
    fn serialize_str(self, text: &str) -> Written {
        self.header(TEXT, text.len())?;
        self.out.put(text.as_bytes())
    }

    #[inline]
    fn serialize_bytes(self, bytes: &[u8]) -> Written {
        self.add_bytes(self.out.position());
        if self.form == Form::Exact {
            self.out.put_array([MARK])?;
        }
        self.header(BYTES, bytes.len())?;
        self.out.put(bytes)
    }

    #[inline]
    fn serialize_none(self) -> Written {
        self.out.put_array([NIL])
    }

    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Written {
        let start = self.out.position();
        self.depth.enter_wrapper()?;
        value.serialize(&mut *self)?;
        self.depth.leave_wrapper();
        self.end_some(start)
    }

    #[inline]
    fn serialize_unit(self) -> Written {
        self.out.put_array([NIL])
    }

    fn serialize_unit_struct(self, _name: Name) -> Written {
        self.add_doubt();
        let byte = if self.form.is_marked() { NIL } else { 0x90 };
        self.out.put_array([byte])
    }

    #[inline]
    fn serialize_unit_variant(self, _name: Name, _index: u32, variant: Name) -> Written {
        self.serialize_str(variant)
    }

    #[inline]
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: Name, value: &T) -> Written {
        let start = self.out.position();
        self.depth.enter_wrapper()?;
        value.serialize(&mut *self)?;
        self.depth.leave_wrapper();
        if name == EXTENSION {
            return self.end_extension(start);
        }
        Ok(())
    }

    #[inline]
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _name: Name,
        _index: u32,
        variant: Name,
        value: &T,
    ) -> Written {
        self.variant(variant)?;
        value.serialize(&mut *self)?;
        self.depth.leave();
        Ok(())
    }

    #[inline]
    fn serialize_seq(self, len: Option<usize>) -> Result<Compound<'a>, Error> {
        self.open(false, len.unwrap_or(UNKNOWN))
    }

    #[inline]
    fn serialize_tuple(self, len: usize) -> Result<Compound<'a>, Error> {
        // A socket address asks whether the format is human-readable, and so does its IP address.
        if len == 16 && self.doubts().open >= 2 {
            self.doubts.get_mut().may_hide_scope = true;
        }
        self.open(false, len)
    }

    #[inline]
    fn serialize_tuple_struct(self, _name: Name, len: usize) -> Result<Compound<'a>, Error> {
        self.open(false, len)
    }

    #[inline]
    fn serialize_tuple_variant(
        self,
        _name: Name,
        _index: u32,
        variant: Name,
        len: usize,
    ) -> Result<Compound<'a>, Error> {
        self.variant(variant)?;
        self.open(false, len)
    }

    #[inline]
    fn serialize_map(self, len: Option<usize>) -> Result<Compound<'a>, Error> {
        self.open(true, len.unwrap_or(UNKNOWN))
    }

    #[inline]
    fn serialize_struct(self, _name: Name, len: usize) -> Result<Compound<'a>, Error> {
        self.open(true, len)
    }

    #[inline]
    fn serialize_struct_variant(
        self,
        _name: Name,
        _index: u32,
        variant: Name,
        len: usize,
    ) -> Result<Compound<'a>, Error> {
        self.variant(variant)?;
        self.open(true, len)
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Written {
        let items = items.into_iter();
        let (len, len_max) = items.size_hint();
        let len = if len_max == Some(len) {
            Some(len)
        } else {
            None
        };

        let mut items = items.peekable();
        // These are the iterators that `rmp-serde` takes for those of a slice or a `Vec`.
        if const {
            (size_of::<I::Item>() == 1 || size_of::<I::Item>() == size_of::<&u8>())
                && size_of::<I::IntoIter>() <= size_of::<&[u8]>()
        } && self.form != Form::Lists
            && let Some(len) = len
            && (items.peek()).is_some_and(|first| first.serialize(OnlyByte).is_ok())
        {
            return self.byte_list(items, len);
        }

        let mut list = self.serialize_seq(len)?;
        for item in items {
            list.element(&item)?;
        }
        list.close()
    }
}

/// An array or a map that is being written.
pub(in crate::codec) struct Compound<'a> {
    encoder: &'a mut Encoder,
    start: usize,
    /// The length in the header. Like JSON, the result does not depend on whether it is right.
    declared: usize,
    count: usize,
    is_map: bool,
}

impl Compound<'_> {
    #[inline]
    fn element<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
        self.count += 1;
        value.serialize(&mut *self.encoder)
    }

    #[inline]
    fn close(&mut self) -> Written {
        self.encoder.depth.leave();
        if self.count == self.declared {
            return Ok(());
        }
        (self.encoder).correct_header(self.start, self.is_map, self.count)
    }

    #[inline]
    fn close_variant(&mut self) -> Written {
        self.encoder.depth.leave();
        self.close()
    }
}

macro_rules! list {
    ($($kind:ident: $element:ident, $close:ident;)*) => {$(
        impl ser::$kind for Compound<'_> {
            type Ok = ();
            type Error = Error;

            #[inline]
            fn $element<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
                self.element(value)
            }

            #[inline]
            fn end(mut self) -> Written {
                self.$close()
            }
        }
    )*};
}

list! {
    SerializeSeq: serialize_element, close;
    SerializeTuple: serialize_element, close;
    SerializeTupleStruct: serialize_field, close;
    SerializeTupleVariant: serialize_field, close_variant;
}

macro_rules! fields {
    ($($kind:ident: $close:ident;)*) => {$(
        impl ser::$kind for Compound<'_> {
            type Ok = ();
            type Error = Error;

            #[inline]
            fn serialize_field<T: Serialize + ?Sized>(&mut self, key: Name, value: &T) -> Written {
                self.encoder.serialize_str(key)?;
                self.element(value)
            }

            #[inline]
            fn skip_field(&mut self, _key: Name) -> Written {
                self.encoder.doubts.get_mut().has_skipped = true;
                Ok(())
            }

            #[inline]
            fn end(mut self) -> Written {
                self.$close()
            }
        }
    )*};
}

fields! {
    SerializeStruct: close;
    SerializeStructVariant: close_variant;
}

impl ser::SerializeMap for Compound<'_> {
    type Ok = ();
    type Error = Error;

    #[inline]
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Written {
        key.serialize(&mut *self.encoder)
    }

    #[inline]
    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
        self.element(value)
    }

    #[inline]
    fn end(mut self) -> Written {
        self.close()
    }
}
