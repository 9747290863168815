//! `Decoder`: reads serde's data model from MessagePack, in any form.
//!
//! A function with a visitor or a seed is compiled again for each type of a program, so it only
//! calls the methods of that type. Functions without generics make the decisions.

#![expect(
    clippy::question_mark,
    reason = "`?` compiles more functions for each type"
)]

use std::cell::Cell;
use std::iter::Copied;
use std::mem::replace;
use std::slice;

use serde::de::value::{BorrowedBytesDeserializer, SeqAccessDeserializer, SeqDeserializer};
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error as _, Expected, IntoDeserializer, MapAccess,
    SeqAccess, Unexpected, VariantAccess, Visitor,
};

use super::form::Doubts;
use super::limits::Depth;
use super::token::{EXTENSION, MARK, NIL, Position, Reader, Token, are_equal};
use crate::codec::error::{Clue, Error, Request};
use crate::codec::evolution::arguments::{self, Arguments, MESSAGE};
use crate::codec::evolution::repair::{Reading, Replacement};

/// The name of the newtype that serde_json's `RawValue` asks for. It writes itself as a struct.
const RAW_JSON: &str = "$serde_json::private::RawValue";

/// A probe does not stop at byte strings up to this size. They are cheap, and the types of hashes,
/// keys and signatures then see no error.
const READ_SIZE_MAX: usize = 64;

/// With more variants than this, checking UTF-8 is faster than searching for the name.
const GUESSES_MAX: usize = 8;

/// All uses share this one type, so that the `Deserialize` of a value is only compiled once.
pub(in crate::codec) struct Decoder<'de> {
    input: Reader<'de>,
    is_marked: bool,
    depth: Depth,
    /// The number of [doubts](Doubts::open) that were read with their type.
    settled: Cell<usize>,
    /// The number of settled doubts at which a probe has seen enough.
    enough: usize,
    /// Whether a probe goes on after it has seen enough.
    pub(in crate::codec) reads_all: bool,
    /// Whether a byte string has settled the last doubt.
    pub(in crate::codec) has_seen_enough: bool,
    /// Whether a part was read without its type, as serde does for its buffers.
    pub(in crate::codec) has_buffered: bool,
    pub(in crate::codec) has_ignored: bool,
    /// The likely name of the next field or variant. Comparing it is faster than checking UTF-8.
    likely_name: Name,
    /// The field of the entry of a message, after [`Arguments`] has consumed the name of the entry.
    given_name: Option<Name>,
    reading: Option<&'de Reading<'de>>,
}

/// How a value without a type is shown to its visitor.
enum Untyped<'de> {
    Token(Token<'de>),
    List(&'de [u8]),
    Text(&'de str),
    Some,
}

/// The start of a value, ready for its visitor.
enum Start<'de> {
    /// A [`Token::Text`] is not UTF-8.
    Token(Token<'de>),
    Text(&'de str),
    Failed(Error),
}

impl<'de> Decoder<'de> {
    #[inline]
    pub(in crate::codec) fn new(mut input: Reader<'de>) -> Self {
        Self {
            is_marked: input.eat(MARK),
            input,
            depth: Depth::default(),
            settled: Cell::new(0),
            enough: 0,
            reads_all: false,
            has_seen_enough: false,
            has_buffered: false,
            has_ignored: false,
            likely_name: "",
            given_name: None,
            reading: None,
        }
    }

    /// A decoder that stops as soon as the `doubts` of the encoder are settled.
    #[inline]
    pub(in crate::codec) fn probing(input: Reader<'de>, doubts: Doubts) -> Self {
        Self {
            enough: if doubts.are_all_counted() {
                doubts.open
            } else {
                0
            },
            ..Self::new(input)
        }
    }

    /// A decoder that reads some of the buffered values differently.
    pub(in crate::codec) fn repairing(input: Reader<'de>, reading: &'de Reading<'de>) -> Self {
        Self {
            reading: Some(reading),
            ..Self::new(input)
        }
    }

    pub(in crate::codec) fn settled(&self) -> usize {
        self.settled.get()
    }

    pub(in crate::codec) const fn is_marked(&self) -> bool {
        self.is_marked
    }

    pub(in crate::codec) const fn rest(&self) -> Reader<'de> {
        self.input
    }

    #[inline]
    fn settle(&self) {
        self.settled.update(|count| count + 1);
    }

    /// Reads a token. If there is none, the error has the `request`, which reveals the type's
    /// [shape](crate::codec::shape).
    fn token_for(&mut self, request: Request) -> Result<Token<'de>, Error> {
        self.input
            .token()
            .map_err(|error| error.with_clue(Clue::Request(request)))
    }

    /// Reads a token for a visitor that has said which type it wants.
    fn typed(&mut self, request: Request) -> Result<Token<'de>, Error> {
        let mut token = self.token_for(request)?;
        // A type that has no option here reads a `Some` as its content.
        while token == Token::Mark && self.is_marked {
            token = self.input.token()?;
        }
        if let Token::Bytes(bytes) = token {
            self.settle_bytes(bytes)?;
        }
        Ok(token)
    }

    /// Notes that a byte string is read with its type, which can end a probe.
    #[inline]
    fn settle_bytes(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.settle();
        if self.settled() == self.enough {
            self.has_seen_enough = true;
            if bytes.len() > READ_SIZE_MAX && !self.reads_all {
                return Err(Error::STOP);
            }
        }
        Ok(())
    }

    fn untyped(&mut self) -> Result<Untyped<'de>, Error> {
        self.has_buffered = true;
        if let Some(reading) = self.reading
            && let Some((replacement, rest)) = reading.replace(self.input.position())
        {
            self.input = rest;
            return Ok(match replacement {
                Replacement::List(bytes) => Untyped::List(bytes),
                Replacement::Text(text) => Untyped::Text(text),
                Replacement::Unit => Untyped::Token(Token::Nil),
            });
        }
        Ok(match self.input.token_inlined()? {
            Token::Text(text) if let Ok(text) = str::from_utf8(text) => Untyped::Text(text),
            Token::Bytes(bytes) if self.is_marked => Untyped::List(bytes),
            Token::Mark if self.is_marked => match self.input.peek() {
                Some(NIL | MARK) => Untyped::Some,
                _ => Untyped::Token(self.input.token()?),
            },
            token => Untyped::Token(token),
        })
    }

    /// Consumes the name of a field or a variant if it is a short text.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn short_name(&mut self) -> Option<&'de str> {
        if let Some(name) = self.given_name {
            self.given_name = None;
            return Some(name);
        }
        let mut rest = self.input;
        let text = rest.short_text()?;
        let name = if are_equal(self.likely_name.as_bytes(), text) {
            self.likely_name
        } else {
            str::from_utf8(text).ok()?
        };
        self.input = rest;
        Some(name)
    }

    /// Reads the first token of a sequence or a struct.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn header(
        &mut self,
        request: Request,
        arguments: Option<&Arguments<'de>>,
    ) -> Result<Token<'de>, Error> {
        if let Some(len) = arguments.and_then(Arguments::implied_len) {
            return Ok(Token::Map(len));
        }
        match self.input.short_header() {
            Some((true, len)) => Ok(Token::Map(len)),
            Some((false, len)) => Ok(Token::Array(len)),
            None => self.typed(request),
        }
    }

    /// Reads a value, and notes its position in the error.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn child<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        let position = self.input.position();
        let mut read = seed.deserialize(self);
        if let Err(error) = &mut read {
            locate(error, position);
        }
        read
    }

    #[cold]
    fn visit_unlikely_scalar<V: Visitor<'de>>(
        &mut self,
        request: Request,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visit_scalar(self.token_for(request)?, visitor)
    }

    #[inline]
    fn visit_elements<V: Visitor<'de>>(
        &mut self,
        request: Request,
        visitor: V,
    ) -> Result<V::Value, Error> {
        match self.header(request, None) {
            // A loop of its own makes a `Vec<u8>` fast.
            Ok(Token::Bytes(bytes)) => visit_list(bytes, visitor),
            header => visit(self.open(header), visitor),
        }
    }

    #[inline]
    fn visit_some<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, Error> {
        self.depth.enter_wrapper()?;
        let read = visitor.visit_some(&mut *self);
        self.depth.leave_wrapper();
        read
    }

    /// Opens the next value, for a visitor that has said which type it wants.
    fn open_typed(&mut self, request: Request) -> Opened<'_, 'de> {
        let token = self.typed(request);
        self.open(token)
    }

    /// Opens an array, a map or a byte string as a struct with these `fields`.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn open_fields<'a>(
        &'a mut self,
        fields: &'static [Name],
        arguments: Option<&'a mut Arguments<'de>>,
    ) -> Opened<'a, 'de> {
        let header = self.header(Request::Struct(fields), arguments.as_deref());
        let mut opened = self.open(header);
        opened.fields = fields;
        opened.arguments = arguments;
        if let Start::Token(Token::Bytes(bytes)) = opened.start {
            opened.start = Start::Token(Token::Array(0));
            opened.bytes = Some(SeqDeserializer::new(bytes.iter().copied()));
        }
        opened
    }

    /// Opens the value that starts with `token`.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn open(&mut self, token: Result<Token<'de>, Error>) -> Opened<'_, 'de> {
        let mut len = None;
        let start = match token {
            Ok(token @ (Token::Array(count) | Token::Map(count))) => match self.depth.enter() {
                Ok(()) => {
                    len = Some(count);
                    Start::Token(token)
                }
                Err(error) => Start::Failed(error),
            },
            Ok(Token::Text(text)) if let Ok(text) = str::from_utf8(text) => Start::Text(text),
            Ok(token) => Start::Token(token),
            Err(error) => Start::Failed(error),
        };
        Opened {
            decoder: self,
            start,
            len,
            left: len.unwrap_or(0),
            fields: &[],
            arguments: None,
            bytes: None,
        }
    }

    /// Consumes the mark of a `Some`, but not that of a byte string.
    #[cold]
    fn eat_mark_of_some(&mut self) {
        let mut rest = self.input;
        if rest.eat(MARK) && matches!(rest.peek(), Some(NIL | MARK)) {
            self.input = rest;
        }
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn open_enum(
        &mut self,
        name: Name,
        variants: &'static [Name],
    ) -> Result<Variant<'_, 'de>, Error> {
        let has_fields = self.open_variant()?;
        if !has_fields && self.input.len() == 0 {
            return Err(Error::truncated().with_clue(Clue::Request(Request::Enum(variants))));
        }
        self.guess_name(variants);
        Ok(Variant {
            message: if name == MESSAGE {
                Some(self.input)
            } else {
                None
            },
            decoder: self,
            has_fields,
        })
    }

    /// Consumes the header of a variant with fields. Returns `false` for any other variant.
    #[inline]
    fn open_variant(&mut self) -> Result<bool, Error> {
        if !self.input.eat(0x81) {
            if !self.input.is_at_map() {
                return Ok(false);
            }
            self.read_long_variant_header()?;
        }
        self.depth.enter().map(|()| true)
    }

    #[cold]
    fn read_long_variant_header(&mut self) -> Result<(), Error> {
        match self.input.token()? {
            Token::Map(1) => Ok(()),
            _ => Err(Error::invalid_type(Unexpected::Map, &"one variant")),
        }
    }

    /// Takes one of the first `names` as the likely one, by the length and first byte of the next
    /// text.
    #[inline]
    fn guess_name(&mut self, names: &'static [Name]) {
        let text = { self.input }.short_text().unwrap_or_default();
        let fits =
            |name: &&Name| name.len() == text.len() && name.as_bytes().first() == text.first();
        self.likely_name = names.iter().take(GUESSES_MAX).find(fits).unwrap_or(&"");
    }

    /// Skips a value.
    fn skip(&mut self) -> Result<(), Error> {
        let mut token = self.input.token()?;
        while token == Token::Mark && self.is_marked {
            token = self.input.token()?;
        }
        match token {
            Token::Mark => Err(mismatch(token, &"a value")),
            Token::Array(_) | Token::Map(_) => {
                self.depth.enter()?;
                let skipped = (0..token.children()).try_for_each(|_| self.skip());
                self.depth.leave();
                skipped
            }
            _ => Ok(()),
        }
    }
}

/// Shows any value to `visitor`, which may accept other types than the one that it has asked for.
#[inline]
fn visit<'de, V: Visitor<'de>>(mut value: Opened<'_, 'de>, visitor: V) -> Result<V::Value, Error> {
    let read = match value.start {
        Start::Token(Token::Map(_)) => visitor.visit_map(&mut value),
        Start::Token(Token::Array(_)) => visitor.visit_seq(&mut value),
        Start::Text(text) => visitor.visit_borrowed_str(text),
        Start::Token(Token::Text(bytes) | Token::Bytes(bytes)) => {
            visitor.visit_borrowed_bytes(bytes)
        }
        Start::Token(Token::Nil) => visitor.visit_unit(),
        Start::Token(Token::Bool(value)) => visitor.visit_bool(value),
        Start::Token(Token::U8(value)) => visitor.visit_u8(value),
        Start::Token(Token::U16(value)) => visitor.visit_u16(value),
        Start::Token(Token::U32(value)) => visitor.visit_u32(value),
        Start::Token(Token::U64(value)) => visitor.visit_u64(value),
        Start::Token(Token::I8(value)) => visitor.visit_i8(value),
        Start::Token(Token::I16(value)) => visitor.visit_i16(value),
        Start::Token(Token::I32(value)) => visitor.visit_i32(value),
        Start::Token(Token::I64(value)) => visitor.visit_i64(value),
        Start::Token(Token::F32(value)) => visitor.visit_f32(value),
        Start::Token(Token::F64(value)) => visitor.visit_f64(value),
        Start::Token(Token::Mark | Token::Extension(..)) | Start::Failed(_) => {
            refuse(&value.start, visitor)
        }
    };
    match value.close(read.is_ok()) {
        Ok(()) => read,
        Err(error) => Err(error),
    }
}

#[cold]
#[expect(
    clippy::needless_pass_by_value,
    reason = "if all its arms take the visitor, `visit` needs no drop flag"
)]
fn refuse<'de, V: Visitor<'de>>(start: &Start<'de>, visitor: V) -> Result<V::Value, Error> {
    Err(start.refusal(&visitor))
}

impl Start<'_> {
    fn refusal(&self, expected: &dyn Expected) -> Error {
        match self {
            Self::Token(token) => mismatch(*token, expected),
            Self::Text(text) => mismatch(Token::Text(text.as_bytes()), expected),
            Self::Failed(error) => error.clone(),
        }
    }
}

/// Sets the position of `error`. The cold function gets the error by value, so that a result can
/// stay in registers.
#[cfg_attr(not(debug_assertions), inline(always))]
fn locate(error: &mut Error, position: Position) {
    *error = replace(error, Error::STOP).at(position);
}

#[cfg_attr(not(debug_assertions), inline(always))]
fn visit_scalar<'de, V: Visitor<'de>>(token: Token<'de>, visitor: V) -> Result<V::Value, Error> {
    match token {
        Token::Nil => visitor.visit_unit(),
        Token::Bool(value) => visitor.visit_bool(value),
        Token::U8(value) => visitor.visit_u8(value),
        Token::U16(value) => visitor.visit_u16(value),
        Token::U32(value) => visitor.visit_u32(value),
        Token::U64(value) => visitor.visit_u64(value),
        Token::I8(value) => visitor.visit_i8(value),
        Token::I16(value) => visitor.visit_i16(value),
        Token::I32(value) => visitor.visit_i32(value),
        Token::I64(value) => visitor.visit_i64(value),
        Token::F32(value) => visitor.visit_f32(value),
        Token::F64(value) => visitor.visit_f64(value),
        other => Err(mismatch(other, &visitor)),
    }
}

#[inline]
fn visit_text<'de, V: Visitor<'de>>(text: &'de [u8], visitor: V) -> Result<V::Value, Error> {
    match str::from_utf8(text) {
        Ok(text) => visitor.visit_borrowed_str(text),
        Err(_not_text) => visitor.visit_borrowed_bytes(text),
    }
}

fn visit_list<'de, V: Visitor<'de>>(bytes: &[u8], visitor: V) -> Result<V::Value, Error> {
    SeqDeserializer::new(bytes.iter().copied()).deserialize_any(visitor)
}

fn visit_extension<'de, V: Visitor<'de>>(token: Token<'de>, visitor: V) -> Result<V::Value, Error> {
    let Token::Extension(tag, data) = token else {
        return Err(mismatch(token, &visitor));
    };
    visitor.visit_newtype_struct(SeqAccessDeserializer::new(Extension(Some(tag), Some(data))))
}

#[cold]
fn mismatch(token: Token<'_>, expected: &dyn Expected) -> Error {
    let found = match token {
        Token::Text(text) => str::from_utf8(text).map_or(Unexpected::Bytes(text), Unexpected::Str),
        Token::Bytes(bytes) => Unexpected::Bytes(bytes),
        Token::Array(_) => Unexpected::Seq,
        Token::Map(_) => Unexpected::Map,
        Token::Mark => Unexpected::Other("the reserved byte 0xc1"),
        Token::Extension(..) => Unexpected::Other("extension"),
        _ => Unexpected::Other("scalar"),
    };
    Error::invalid_type(found, expected)
}

macro_rules! scalars {
    ($($($method:ident)* => $request:expr;)*) => {$($(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            match self.input.scalar() {
                Some(token) => visit_scalar(token, visitor),
                None => self.visit_unlikely_scalar($request, visitor),
            }
        }
    )*)*};
}

macro_rules! forward {
    ($($method:ident => $target:ident;)*) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.$target(visitor)
        }
    )*};
}

type Name = &'static str;

impl<'de> Deserializer<'de> for &mut Decoder<'de> {
    type Error = Error;

    #[inline]
    fn is_human_readable(&self) -> bool {
        self.settle();
        self.is_marked
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.untyped()? {
            Untyped::Token(token @ Token::Extension(..)) => visit_extension(token, visitor),
            Untyped::Token(token) => visit(self.open(Ok(token)), visitor),
            Untyped::List(bytes) => visit_list(bytes, visitor),
            Untyped::Text(text) => visitor.visit_borrowed_str(text),
            Untyped::Some => self.visit_some(visitor),
        }
    }

    scalars! {
        deserialize_bool => Request::Bool;
        deserialize_f32 deserialize_f64 => Request::Float;
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 => Request::Integer;
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 => Request::Integer;
    }

    forward! {
        deserialize_char => deserialize_str;
        deserialize_string => deserialize_str;
        deserialize_byte_buf => deserialize_bytes;
        deserialize_unit => deserialize_map;
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.typed(Request::WideInteger)? {
            Token::Bytes(bytes) if let Ok(bytes) = bytes.try_into() => {
                visitor.visit_i128(i128::from_be_bytes(bytes))
            }
            token => match token.integer() {
                Some(number) => visitor.visit_i128(number),
                None => visit_scalar(token, visitor),
            },
        }
    }

    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.typed(Request::WideInteger)? {
            Token::Bytes(bytes) if let Ok(bytes) = bytes.try_into() => {
                visitor.visit_u128(u128::from_be_bytes(bytes))
            }
            token => match token.integer().map(u128::try_from) {
                Some(Ok(number)) => visitor.visit_u128(number),
                Some(Err(_)) | None => visit_scalar(token, visitor),
            },
        }
    }

    #[inline]
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if let Some(text) = self.input.short_text() {
            return visit_text(text, visitor);
        }
        visit(self.open_typed(Request::Text), visitor)
    }

    #[inline]
    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let Some(bytes) = self.input.short_bytes() else {
            return visit(self.open_typed(Request::Bytes), visitor);
        };
        self.settle_bytes(bytes)?;
        visitor.visit_borrowed_bytes(bytes)
    }

    #[inline]
    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.short_name() {
            Some(name) => visitor.visit_borrowed_str(name),
            None => visit(self.open_typed(Request::Other), visitor),
        }
    }

    #[inline]
    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let start = self.input.position();
        match visit(self.open_typed(Request::Map), visitor) {
            Err(error) => Err(error.in_map(start)),
            read => read,
        }
    }

    #[inline]
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.visit_elements(Request::List, visitor)
    }

    #[inline]
    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        self.visit_elements(Request::Tuple(len), visitor)
    }

    #[inline]
    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _name: Name,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.visit_elements(Request::Tuple(len), visitor)
    }

    #[inline]
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: Name,
        fields: &'static [Name],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visit(self.open_fields(fields, None), visitor)
    }

    #[inline]
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.input.eat(NIL) {
            return visitor.visit_none();
        }
        if self.is_marked {
            self.eat_mark_of_some();
        }
        self.visit_some(visitor)
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _name: Name,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.settle();
        match self.typed(Request::Other)? {
            Token::Array(0) => visitor.visit_unit(),
            token => visit(self.open(Ok(token)), visitor),
        }
    }

    #[inline]
    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: Name,
        visitor: V,
    ) -> Result<V::Value, Error> {
        if name == EXTENSION {
            self.settle();
            return visit_extension(self.input.token()?, visitor);
        }
        if name == RAW_JSON && self.input.eat(0x81) {
            return visit(self.open(Ok(Token::Map(1))), visitor);
        }
        self.depth.enter_wrapper()?;
        let read = visitor.visit_newtype_struct(&mut *self);
        self.depth.leave_wrapper();
        read
    }

    #[inline]
    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: Name,
        variants: &'static [Name],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let variant = match self.open_enum(name, variants) {
            Ok(variant) => variant,
            Err(error) => return Err(error),
        };
        let has_fields = variant.has_fields;
        let read = visitor.visit_enum(variant);
        if has_fields {
            self.depth.leave();
        }
        read
    }

    #[inline]
    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.has_ignored = true;
        self.skip()?;
        visitor.visit_unit()
    }
}

/// A value whose first token has been read. It gives its elements or entries to a visitor.
struct Opened<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    start: Start<'de>,
    /// Set if the decoder has entered an array or a map.
    len: Option<u32>,
    left: u32,
    /// The fields of a struct that are likely to follow.
    fields: &'static [Name],
    /// Set for the entries of a generated message.
    arguments: Option<&'a mut Arguments<'de>>,
    /// Set for a struct whose fields are the bytes of a byte string.
    bytes: Option<SeqDeserializer<Copied<slice::Iter<'de, u8>>, Error>>,
}

impl Opened<'_, '_> {
    /// Counts one more element or entry. Returns `false` if there is none.
    #[inline]
    const fn advance(&mut self) -> bool {
        if self.left == 0 {
            return false;
        }
        self.left -= 1;
        true
    }

    /// Tells the decoder the name of the next entry, or the likely one. Returns `false` if there is
    /// no entry left.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn begin_entry(&mut self) -> Result<bool, Error> {
        if let Some(arguments) = &mut self.arguments
            && self.left > 0
        {
            self.decoder.given_name = arguments.take_name(&mut self.decoder.input)?;
        } else if let Some(name) = self.fields.split_off_first() {
            self.decoder.likely_name = name;
        }
        Ok(self.advance())
    }

    /// A wrong length must not make the visitor allocate more than the input can fill.
    #[inline]
    fn left_at_most(&self) -> usize {
        self.decoder.input.len().min(self.left as usize)
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn close(&mut self, is_read: bool) -> Result<(), Error> {
        if let Some(len) = self.len {
            self.decoder.depth.leave();
            if is_read && self.left > 0 {
                return Err(too_long(len, len - self.left));
            }
        } else if is_read && let Some(bytes) = self.bytes.take() {
            return bytes.end();
        }
        Ok(())
    }
}

#[cold]
fn too_long(len: u32, expected: u32) -> Error {
    Error::new(format_args!("invalid length {len}, expected {expected}"))
}

impl<'de> SeqAccess<'de> for Opened<'_, 'de> {
    type Error = Error;

    #[inline]
    fn next_element_seed<S>(&mut self, seed: S) -> Result<Option<S::Value>, Error>
    where
        S: DeserializeSeed<'de>,
    {
        if self.advance() {
            return self.decoder.child(seed).map(Some);
        }
        match &mut self.bytes {
            Some(bytes) => bytes.next_element_seed(seed),
            None => Ok(None),
        }
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        match &self.bytes {
            Some(bytes) => bytes.size_hint(),
            None => Some(self.left_at_most()),
        }
    }
}

impl<'de> MapAccess<'de> for Opened<'_, 'de> {
    type Error = Error;

    #[inline]
    fn next_key_seed<S>(&mut self, seed: S) -> Result<Option<S::Value>, Error>
    where
        S: DeserializeSeed<'de>,
    {
        match self.begin_entry() {
            Ok(true) => self.decoder.child(seed).map(Some),
            Ok(false) => Ok(None),
            Err(error) => Err(error),
        }
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        self.decoder.child(seed)
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        Some(self.left_at_most())
    }
}

/// A variant: its name alone, or a map from its name to its fields.
struct Variant<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    has_fields: bool,
    /// The input at the name, if the variant is a generated message.
    message: Option<Reader<'de>>,
}

impl<'de> Variant<'_, 'de> {
    /// Returns the message if a map follows its name.
    #[inline]
    fn message_with_entries(&mut self) -> Option<Reader<'de>> {
        let message = self.message?;
        if self.has_fields && self.decoder.input.is_at_map() {
            Some(message)
        } else {
            None
        }
    }

    /// Moves to the content of a newtype variant. For a message with entries, that is its reply
    /// handle, and the result is the input after the message.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn find_content(&mut self) -> Result<Option<Reader<'de>>, Error> {
        self.expect_fields()?;
        let Some(message) = self.message_with_entries() else {
            return Ok(None);
        };
        let [handle, after] = arguments::drop_all_but_handle(message)?;
        self.decoder.input = handle;
        self.decoder.has_ignored = true;
        Ok(Some(after))
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn arguments(&self, fields: &'static [Name]) -> Result<Option<Arguments<'de>>, Error> {
        let Some(message) = self.message else {
            return self.expect_fields().map(|()| None);
        };
        // If the input ends here, nil lets the decoder find that out.
        let next = { self.decoder.input }.peek().unwrap_or(NIL);
        Ok(Some(Arguments::new(
            message,
            if self.has_fields { Some(next) } else { None },
            fields,
        )))
    }

    #[inline]
    fn expect_fields(&self) -> Result<(), Error> {
        if self.has_fields {
            return Ok(());
        }
        let expected = &"a variant with fields";
        Err(Error::invalid_type(Unexpected::UnitVariant, expected))
    }
}

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = Error;
    type Variant = Self;

    #[inline]
    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        match seed.deserialize(&mut *self.decoder) {
            Ok(variant) => Ok((variant, self)),
            Err(error) if self.message.is_some() => Err(error.about_method()),
            Err(error) => Err(error),
        }
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = Error;

    #[inline]
    fn unit_variant(mut self) -> Result<(), Error> {
        if let Some(message) = self.message_with_entries() {
            self.decoder.has_ignored = true;
            self.decoder.input = arguments::drop_all(message)?;
        } else if self.has_fields && !self.decoder.input.eat(NIL) {
            let found = Unexpected::Other("a variant with fields");
            return Err(Error::invalid_type(found, &"unit variant"));
        }
        Ok(())
    }

    #[inline]
    fn newtype_variant_seed<S: DeserializeSeed<'de>>(mut self, seed: S) -> Result<S::Value, Error> {
        let rest = match self.find_content() {
            Ok(rest) => rest,
            Err(error) => return Err(error),
        };
        let read = self.decoder.child(seed);
        if let Some(rest) = rest {
            self.decoder.input = rest;
        }
        read
    }

    #[inline]
    fn tuple_variant<V: Visitor<'de>>(self, _len: usize, visitor: V) -> Result<V::Value, Error> {
        self.struct_variant(&[], visitor)
    }

    #[inline]
    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [Name],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let position = self.decoder.input.position();
        let mut arguments = match self.arguments(fields) {
            Ok(arguments) => arguments,
            Err(error) => return Err(error),
        };
        let mut read = visit(
            self.decoder.open_fields(fields, arguments.as_mut()),
            visitor,
        );
        if let Err(error) = &mut read {
            explain(error, arguments.as_ref(), position);
        }
        read
    }
}

#[cfg_attr(not(debug_assertions), inline(always))]
fn explain(error: &mut Error, arguments: Option<&Arguments<'_>>, position: Position) {
    if let Some(arguments) = arguments {
        *error = arguments.explain(replace(error, Error::STOP));
    }
    locate(error, position);
}

/// An extension, as the pair of its type and its bytes.
struct Extension<'de>(Option<i8>, Option<&'de [u8]>);

impl<'de> SeqAccess<'de> for Extension<'de> {
    type Error = Error;

    fn next_element_seed<S>(&mut self, seed: S) -> Result<Option<S::Value>, Error>
    where
        S: DeserializeSeed<'de>,
    {
        if let Some(tag) = self.0.take() {
            return seed.deserialize(tag.into_deserializer()).map(Some);
        }
        let data = self.1.take().map(BorrowedBytesDeserializer::new);
        data.map(|data| seed.deserialize(data)).transpose()
    }
}
