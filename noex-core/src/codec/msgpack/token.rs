//! Pure: `Token`, one MessagePack value without its children, and the reader that finds them.

use bytes::Bytes;

use crate::codec::error::Error;

pub(in crate::codec) const NIL: u8 = 0xc0;

/// The one byte that MessagePack never uses. It starts a value in a [marked](super::form::Form)
/// form. Within such a value, it stands for `Some` before nil, and for real bytes before bytes.
pub(crate) const MARK: u8 = 0xc1;

/// The name of the newtype that stands for an extension type in `rmp-serde` and `rmpv`.
pub(super) const EXTENSION: &str = "_ExtStruct";

/// Numbers keep the width of their encoding, because visitors can tell the widths apart.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(in crate::codec) enum Token<'de> {
    Nil,
    Mark,
    Bool(bool),
    U8(u8),
    U16(u16),
    U32(u32),
    U64(u64),
    I8(i8),
    I16(i16),
    I32(i32),
    I64(i64),
    F32(f32),
    F64(f64),
    /// Not checked to be UTF-8 yet.
    Text(&'de [u8]),
    Bytes(&'de [u8]),
    Extension(i8, &'de [u8]),
    Array(u32),
    Map(u32),
}

impl Token<'_> {
    pub(in crate::codec) fn integer(self) -> Option<i128> {
        Some(match self {
            Self::U8(number) => number.into(),
            Self::U16(number) => number.into(),
            Self::U32(number) => number.into(),
            Self::U64(number) => number.into(),
            Self::I8(number) => number.into(),
            Self::I16(number) => number.into(),
            Self::I32(number) => number.into(),
            Self::I64(number) => number.into(),
            _ => return None,
        })
    }

    /// Returns the number of values that follow as parts of this one.
    pub(in crate::codec) fn children(self) -> u64 {
        match self {
            Self::Mark => 1,
            Self::Array(len) => len.into(),
            Self::Map(len) => 2 * u64::from(len),
            _ => 0,
        }
    }
}

/// A place in the input of a [`Reader`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::codec) struct Position(usize);

/// Reads tokens from a slice, or from the parts of a payload that was encoded on this node.
#[derive(Debug, Clone, Copy)]
pub(in crate::codec) struct Reader<'de> {
    input: &'de [u8],
    later: &'de [Bytes],
}

impl<'de> Reader<'de> {
    #[inline]
    pub(in crate::codec) const fn new(input: &'de [u8]) -> Self {
        Self { input, later: &[] }
    }

    /// Parts may only end before or after the content of a byte string.
    #[inline]
    pub(in crate::codec) fn of_parts(input: &'de [u8], later: &'de [Bytes]) -> Self {
        let mut reader = Self { input, later };
        reader.skip_empty_parts();
        reader
    }

    pub(in crate::codec) fn token(&mut self) -> Result<Token<'de>, Error> {
        self.token_inlined()
    }

    /// Like [`token`](Self::token), for a caller that passes most tokens on. The copy of a returned
    /// token has to wait for the narrow stores that have written it.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn token_inlined(&mut self) -> Result<Token<'de>, Error> {
        let [first] = self.fixed()?;
        Ok(match first {
            0x80..=0x8f => Token::Map((first & 0x0f).into()),
            0x90..=0x9f => Token::Array((first & 0x0f).into()),
            0xa0..=0xbf => Token::Text(self.take((first & 0x1f).into())?),
            MARK => Token::Mark,
            0xc4..=0xc6 => Token::Bytes(self.with_length(first - 0xc4)?),
            0xc7..=0xc9 => {
                let len = self.length(first - 0xc7)?;
                Token::Extension(i8::from_be_bytes(self.fixed()?), self.take(len as usize)?)
            }
            0xd4..=0xd8 => {
                let len = 1 << (first - 0xd4);
                Token::Extension(i8::from_be_bytes(self.fixed()?), self.take(len)?)
            }
            0xd9..=0xdb => Token::Text(self.with_length(first - 0xd9)?),
            0xdc | 0xdd => Token::Array(self.length(first - 0xdb)?),
            0xde | 0xdf => Token::Map(self.length(first - 0xdd)?),
            _ => {
                let (token, rest) = scalar(first, self.input).ok_or_else(Error::truncated)?;
                self.input = rest;
                token
            }
        })
    }

    /// Consumes a number, a `bool` or nil. This and the next three methods are shortcuts: if they
    /// return `None`, [`token`](Self::token) may still find such a value.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn scalar(&mut self) -> Option<Token<'de>> {
        let (first, rest) = self.input.split_first()?;
        let token;
        (token, self.input) = scalar(*first, rest)?;
        Some(token)
    }

    #[inline]
    pub(in crate::codec) fn short_text(&mut self) -> Option<&'de [u8]> {
        let [first @ 0xa0..=0xbf, rest @ ..] = self.input else {
            return None;
        };
        let text;
        (text, self.input) = rest.split_at_checked((first & 0x1f).into())?;
        Some(text)
    }

    #[inline]
    pub(super) fn short_bytes(&mut self) -> Option<&'de [u8]> {
        let (len, rest) = match self.input {
            [0xc4, len, rest @ ..] => ((*len).into(), rest),
            [0xc5, high, low, rest @ ..] => (u16::from_be_bytes([*high, *low]).into(), rest),
            _ => return None,
        };
        let bytes;
        (bytes, self.input) = rest.split_at_checked(len)?;
        Some(bytes)
    }

    /// Consumes the header of an array or a map with less than 16 elements. Returns whether it is a
    /// map, and its length.
    #[inline]
    pub(super) const fn short_header(&mut self) -> Option<(bool, u32)> {
        let [first @ 0x80..=0x9f, rest @ ..] = self.input else {
            return None;
        };
        self.input = rest;
        Some((*first < 0x90, (*first & 0x0f) as u32))
    }

    /// Consumes the next byte if it is `byte`.
    #[inline]
    pub(in crate::codec) fn eat(&mut self, byte: u8) -> bool {
        if self.peek() != Some(byte) {
            return false;
        }
        self.input.split_off_first().is_some()
    }

    #[inline]
    pub(super) fn is_at_map(&mut self) -> bool {
        matches!(self.peek(), Some(0x80..=0x8f | 0xde | 0xdf))
    }

    #[inline]
    pub(super) fn peek(&mut self) -> Option<u8> {
        if self.input.is_empty() {
            self.skip_empty_parts();
        }
        self.input.first().copied()
    }

    #[inline]
    pub(in crate::codec) fn position(&self) -> Position {
        Position(self.input.as_ptr().addr())
    }

    /// Returns the number of bytes that are left in the current part.
    #[inline]
    pub(in crate::codec) const fn len(&self) -> usize {
        self.input.len()
    }

    /// Returns `true` if both have one part, with the same bytes.
    pub(in crate::codec) fn has_same_bytes(&self, other: &Reader<'_>) -> bool {
        self.later.is_empty() && other.later.is_empty() && self.input == other.input
    }

    /// Returns all tokens up to the end, or up to the first incomplete one.
    pub(in crate::codec) fn tokens(mut self) -> impl Iterator<Item = Token<'de>> {
        std::iter::from_fn(move || {
            // Reading past the end would allocate an error.
            self.peek()?;
            self.token_inlined().ok()
        })
    }

    /// Reads a length of `1 << width` bytes.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn length(&mut self, width: u8) -> Result<u32, Error> {
        Ok(match width {
            0 => u8::from_be_bytes(self.fixed()?).into(),
            1 => u16::from_be_bytes(self.fixed()?).into(),
            _ => u32::from_be_bytes(self.fixed()?),
        })
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn with_length(&mut self, width: u8) -> Result<&'de [u8], Error> {
        let len = self.length(width)?;
        self.take(len as usize)
    }

    #[inline]
    fn fixed<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        self.take(N)?
            .first_chunk()
            .copied()
            .ok_or_else(Error::truncated)
    }

    #[inline]
    fn take(&mut self, len: usize) -> Result<&'de [u8], Error> {
        if self.input.len() < len {
            self.skip_empty_parts();
        }
        self.input.split_off(..len).ok_or_else(Error::truncated)
    }

    #[cold]
    fn skip_empty_parts(&mut self) {
        while self.input.is_empty()
            && let Some(next) = self.later.split_off_first()
        {
            self.input = next;
        }
    }
}

/// Compares short slices byte by byte. `memcmp` is a call, and its wide loads have to wait for
/// bytes that were just written.
#[cfg_attr(not(debug_assertions), inline(always))]
pub(in crate::codec) fn are_equal(one: &[u8], other: &[u8]) -> bool {
    one.len() == other.len() && one.iter().zip(other).all(|(one, other)| one == other)
}

/// Returns the number, `bool` or nil that starts with `first`, and the input after it.
#[cfg_attr(not(debug_assertions), inline(always))]
fn scalar(first: u8, rest: &[u8]) -> Option<(Token<'_>, &[u8])> {
    macro_rules! number {
        ($variant:ident($number:ty)) => {{
            let (bytes, rest) = rest.split_first_chunk()?;
            (Token::$variant(<$number>::from_be_bytes(*bytes)), rest)
        }};
    }

    Some(match first {
        0x00..=0x7f => (Token::U8(first), rest),
        NIL => (Token::Nil, rest),
        0xc2 | 0xc3 => (Token::Bool(first == 0xc3), rest),
        0xca => number!(F32(f32)),
        0xcb => number!(F64(f64)),
        0xcc => number!(U8(u8)),
        0xcd => number!(U16(u16)),
        0xce => number!(U32(u32)),
        0xcf => number!(U64(u64)),
        0xd0 => number!(I8(i8)),
        0xd1 => number!(I16(i16)),
        0xd2 => number!(I32(i32)),
        0xd3 => number!(I64(i64)),
        0xe0..=0xff => (Token::I8(first.cast_signed()), rest),
        _ => return None,
    })
}
