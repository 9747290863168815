//! Pure: `Tree`, an encoded value that is taken apart without its type.

use super::msgpack::limits::DEPTH_MAX;
use super::msgpack::token::{MARK, Reader, Token};

/// An encoded value, or a part of one.
#[derive(Debug)]
pub struct Tree<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) shape: Shape<'a>,
}

#[derive(Debug)]
pub(super) enum Shape<'a> {
    Leaf(Token<'a>),
    List(Vec<Tree<'a>>),
    Map(Vec<Entry<'a>>),
}

/// An entry of a map, or a field of a struct.
#[derive(Debug)]
pub(super) struct Entry<'a> {
    pub(super) key: Tree<'a>,
    pub(super) value: Tree<'a>,
}

/// Whether the order of a list counts in a comparison. The bytes don't say whether it is a set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lists {
    Ordered,
    Unordered,
}

impl<'a> Tree<'a> {
    /// Returns `None` if the bytes are not an encoded value.
    #[must_use]
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        Self::read(&mut bytes.strip_prefix(&[MARK]).unwrap_or(bytes), 0)
    }

    /// Returns `true` if the two differ at most in the order of the entries of maps.
    #[must_use]
    pub fn is_same(&self, other: &Tree<'_>) -> bool {
        self.equals(other, Lists::Ordered)
    }

    pub(super) fn equals(&self, other: &Tree<'_>, lists: Lists) -> bool {
        self.bytes == other.bytes || self.sorted(lists) == other.sorted(lists)
    }

    /// Returns the bytes, with the entries of maps in a fixed order.
    pub(super) fn sorted(&self, lists: Lists) -> Vec<u8> {
        let (mut out, mut parts): (_, Vec<_>) = match &self.shape {
            Shape::Leaf(_) => return self.bytes.to_vec(),
            Shape::List(items) => {
                let parts = items.iter().map(|item| item.sorted(lists));
                (list_header(items.len()), parts.collect())
            }
            Shape::Map(entries) => {
                let entry = |Entry { key, value }: &Entry<'_>| {
                    [key.sorted(lists), value.sorted(lists)].concat()
                };
                (
                    map_header(entries.len()),
                    entries.iter().map(entry).collect(),
                )
            }
        };
        if lists == Lists::Unordered || matches!(self.shape, Shape::Map(_)) {
            parts.sort_unstable();
        }
        out.extend(parts.concat());
        out
    }

    /// Returns `true` if two values that are not both lists or maps mean the same, even if one of
    /// them is a wider number, or a byte string instead of a list.
    pub(super) fn is_same_leaf(&self, other: &Self) -> bool {
        match (&self.shape, &other.shape) {
            (Shape::Leaf(one), Shape::Leaf(two)) => {
                let is_same_number = match (one.integer(), two.integer()) {
                    (Some(one), Some(two)) => one == two,
                    _ => float(*one).is_some_and(|number| Some(number) == float(*two)),
                };
                self.bytes == other.bytes || is_same_number
            }
            (Shape::Leaf(Token::Bytes(bytes)), Shape::List(items))
            | (Shape::List(items), Shape::Leaf(Token::Bytes(bytes))) => {
                let numbers = items.iter().map(|item| item.leaf()?.integer());
                numbers.eq(bytes.iter().map(|byte| Some(i128::from(*byte))))
            }
            _ => false,
        }
    }

    /// Returns `true` for what `Default` returns for the types of the standard library.
    pub(super) fn is_empty(&self) -> bool {
        match &self.shape {
            Shape::Leaf(Token::Nil | Token::Bool(false) | Token::Text([]) | Token::Bytes([])) => {
                self.bytes[0] != MARK
            }
            Shape::Leaf(token) => float(*token) == Some(0.0),
            Shape::List(items) => items.is_empty(),
            Shape::Map(entries) => entries.iter().all(|entry| entry.value.is_empty()),
        }
    }

    pub(super) const fn leaf(&self) -> Option<Token<'a>> {
        match self.shape {
            Shape::Leaf(token) => Some(token),
            Shape::List(_) | Shape::Map(_) => None,
        }
    }

    fn read(input: &mut &'a [u8], depth: usize) -> Option<Self> {
        let start = *input;
        let mut reader = Reader::new(input);
        while reader.eat(MARK) {}
        let token = reader.token().ok()?;
        *input = &start[start.len() - reader.len()..];

        let mut next = || {
            if depth < DEPTH_MAX {
                Self::read(input, depth + 1)
            } else {
                None
            }
        };
        let shape = match token {
            Token::Array(len) => Shape::List((0..len).map(|_| next()).collect::<Option<_>>()?),
            Token::Map(len) => {
                let entries = (0..len).map(|_| {
                    Some(Entry {
                        key: next()?,
                        value: next()?,
                    })
                });
                Shape::Map(entries.collect::<Option<_>>()?)
            }
            leaf => Shape::Leaf(leaf),
        };

        let bytes = &start[..start.len() - input.len()];
        Some(Self { bytes, shape })
    }
}

/// Returns an encoded map with one more entry, or `None` if `map` is no map. `name` has less than 32
/// bytes.
#[must_use]
pub fn with_field(map: &[u8], name: &str, value: &[u8]) -> Option<Vec<u8>> {
    let Shape::Map(entries) = Tree::parse(map)?.shape else {
        return None;
    };
    let mut out = [mark_of(map), &map_header(entries.len() + 1)].concat();
    for Entry { key, value } in &entries {
        out.extend([key.bytes, value.bytes].concat());
    }
    if name.len() >= 32 {
        return None;
    }
    out.push(0xa0 | name.len() as u8);
    out.extend([name.as_bytes(), Tree::parse(value)?.bytes].concat());
    Some(out)
}

/// Returns the mark at the start of a value in a marked form, or else nothing.
pub(super) fn mark_of(bytes: &[u8]) -> &[u8] {
    if bytes.first() == Some(&MARK) {
        &[MARK]
    } else {
        &[]
    }
}

pub(super) fn list_header(len: usize) -> Vec<u8> {
    header(0x90, 0xdc, len)
}

pub(super) fn map_header(len: usize) -> Vec<u8> {
    header(0x80, 0xde, len)
}

fn header(short: u8, long: u8, len: usize) -> Vec<u8> {
    match len {
        0..16 => vec![short | len as u8],
        16..0x1_0000 => [&[long][..], &(len as u16).to_be_bytes()].concat(),
        _ => [&[long + 1][..], &(len as u32).to_be_bytes()].concat(),
    }
}

/// Returns a number as a float, if that is exact.
fn float(token: Token<'_>) -> Option<f64> {
    match token {
        Token::F32(number) => Some(number.into()),
        Token::F64(number) => Some(number),
        _ => {
            let number = token.integer()?;
            if number.abs() <= 1 << 53 {
                Some(number as f64)
            } else {
                None
            }
        }
    }
}
