//! Pure: `Tree`, a key of any type, as its `Serialize` describes it or as its bytes show it.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::codec::{FromPart, MARK, Part, read_untyped};
use crate::id::EncodedKey;
use crate::sorted::sort;

/// A key, or a part of one. Floats are kept as their bits, so that each equals only itself.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tree {
    Nil,
    Bool(bool),
    Integer(i128),
    F32(u32),
    F64(u64),
    Text(String),
    Bytes(Vec<u8>),
    Group(Group, Vec<Self>),
}

/// A part of a key that contains others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Group {
    Some,
    Newtype(&'static str),
    Variant(&'static str),
    /// A tuple, or a collection whose order is a part of its value.
    List,
    /// A collection whose order may be random.
    Set,
    /// Contains entries.
    Map,
    /// Contains a key and a value.
    Entry,
    /// Contains fields.
    Struct,
    /// Contains a value, unless `skip_serializing_if` has left it out.
    Field(&'static str),
}

/// The ways to encode a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// Structs are arrays, so that a renamed field does not change the key.
    Compact,
    /// Structs are maps, which show which fields were left out.
    Named,
    /// Like `Named`, but the key serializes itself as it does for JSON. This is the codec's marked
    /// form, which some types need within `flatten` or a tagged enum.
    Readable,
}

impl Tree {
    pub(super) fn children(&self) -> &[Self] {
        match self {
            Self::Group(_, children) => children,
            _leaf => &[],
        }
    }

    /// Returns the part that these indices of children lead to.
    pub(super) fn part_mut(&mut self, indices: &[usize]) -> &mut Self {
        match (self, indices) {
            (Self::Group(_, children), [first, rest @ ..]) => children[*first].part_mut(rest),
            (part, _) => part,
        }
    }

    /// Returns the indices that lead to each part that `is_wanted`. Inner parts come first.
    pub(super) fn find(&self, is_wanted: fn(&Self) -> bool) -> Vec<Vec<usize>> {
        let mut found = Vec::new();
        for (index, child) in self.children().iter().enumerate() {
            for mut indices in child.find(is_wanted) {
                indices.insert(0, index);
                found.push(indices);
            }
        }
        if is_wanted(self) {
            found.push(Vec::new());
        }
        found
    }

    /// Whether this is a collection whose order may be random.
    pub(super) const fn may_be_unordered(&self) -> bool {
        matches!(self, Self::Group(Group::Set | Group::Map, _))
    }

    /// Whether this is a `Some` that is encoded like `None`.
    pub(super) fn is_hidden_some(&self) -> bool {
        matches!(self, Self::Group(Group::Some, _)) && self.is_nil()
    }

    /// Whether this is a struct that has left out a field before one that it has written.
    pub(super) fn has_gap(&self) -> bool {
        let is_gap = |pair: &[Self]| pair[0].is_left_out() && !pair[1].is_left_out();
        self.children().windows(2).any(is_gap)
    }

    pub(super) fn sort(&mut self) {
        if let Self::Group(_, children) = self {
            sort(children);
        }
    }

    pub(super) fn encode(&self, form: Form) -> EncodedKey {
        let mut key = EncodedKey::default();
        if form == Form::Readable {
            key.0.push(MARK);
        }
        if rmp_serde::encode::write(&mut key.0, &InForm { tree: self, form }).is_err() {
            // Only a malformed extension of MessagePack fails. No key is decoded from empty bytes.
            key.0.clear();
        }
        key
    }

    /// Returns the first place at which two keys differ: its path, and the two parts there.
    pub(super) fn difference<'a>(&'a self, other: &'a Self) -> Option<(String, [&'a Self; 2])> {
        match (self, other) {
            _ if self == other => None,
            (Self::Group(group, own), Self::Group(same, others))
                if group == same && own.len() == others.len() =>
            {
                own.iter()
                    .zip(others)
                    .enumerate()
                    .find_map(|(index, (own, other))| {
                        let (path, parts) = own.difference(other)?;
                        Some((group.step(index) + &path, parts))
                    })
            }
            (Self::Group(field @ Group::Field(_), _), _) => Some((field.step(0), [self, other])),
            _ => Some((String::new(), [self, other])),
        }
    }

    fn is_nil(&self) -> bool {
        match self {
            Self::Group(Group::Some | Group::Newtype(_), inner) => inner.iter().all(Self::is_nil),
            other => matches!(other, Self::Nil),
        }
    }

    fn is_left_out(&self) -> bool {
        matches!(self, Self::Group(Group::Field(_), value) if value.is_empty())
    }

    /// Returns the text, if it can be shown without quotes.
    fn as_name(&self) -> Option<&str> {
        let Self::Text(text) = self else {
            return None;
        };
        let is_word = text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        let is_name = is_word && text.starts_with(|first: char| first.is_ascii_alphabetic());
        if is_name { Some(text) } else { None }
    }
}

impl Group {
    /// Returns the step in a path that leads to the child with this index.
    pub(super) fn step(self, index: usize) -> String {
        match self {
            Self::Variant(name) | Self::Field(name) => format!(".{name}"),
            Self::List | Self::Set | Self::Map => format!("[{index}]"),
            Self::Some | Self::Newtype(_) | Self::Entry | Self::Struct => String::new(),
        }
    }
}

/// Serializes a tree in the same way as the key that it was made of.
struct InForm<'a> {
    tree: &'a Tree,
    form: Form,
}

impl Serialize for InForm<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (group, children) = match self.tree {
            Tree::Nil => return serializer.serialize_unit(),
            Tree::Bool(value) => return serializer.serialize_bool(*value),
            Tree::Integer(value @ ..0) => return serializer.serialize_i64(*value as i64),
            Tree::Integer(value) => return serializer.serialize_u64(*value as u64),
            Tree::F32(bits) => return serializer.serialize_f32(f32::from_bits(*bits)),
            Tree::F64(bits) => return serializer.serialize_f64(f64::from_bits(*bits)),
            Tree::Text(text) => return serializer.serialize_str(text),
            Tree::Bytes(bytes) => return serializer.serialize_bytes(bytes),
            Tree::Group(group, children) => (group, children),
        };

        let of = |tree| InForm {
            tree,
            form: self.form,
        };
        let fields = children.iter().filter_map(|field| match field {
            Tree::Group(Group::Field(name), value) => Some((name, of(value.first()?))),
            _other => None,
        });
        let entries = children.iter().filter_map(|entry| match entry.children() {
            [key, value] => Some((of(key), of(value))),
            _other => None,
        });

        match (group, &children[..], self.form) {
            (Group::Struct, _, Form::Compact) => {
                serializer.collect_seq(fields.map(|(_name, value)| value))
            }
            (Group::Struct, _, Form::Named | Form::Readable) => serializer.collect_map(fields),
            (Group::Map, ..) => serializer.collect_map(entries),
            (Group::Some, [inner], _) => of(inner).serialize(serializer),
            (Group::Newtype(name), [inner], _) => {
                serializer.serialize_newtype_struct(name, &of(inner))
            }
            (Group::Variant(name), [inner], _) => serializer.collect_map([(name, of(inner))]),
            _list => serializer.collect_seq(children.iter().map(of)),
        }
    }
}

impl<'de> Deserialize<'de> for Tree {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        read_untyped(deserializer)
    }
}

impl FromPart for Tree {
    fn from_part(part: Part<'_, Self>) -> Option<Self> {
        Some(match part {
            Part::Nil => Self::Nil,
            Part::Bool(flag) => Self::Bool(flag),
            Part::Signed(number) => Self::Integer(number.into()),
            Part::Unsigned(number) => Self::Integer(number.into()),
            Part::F32(number) => Self::F32(number.to_bits()),
            Part::F64(number) => Self::F64(number.to_bits()),
            Part::Text(text) => Self::Text(text.into()),
            Part::Bytes(bytes) => Self::Bytes(bytes.into()),
            Part::List(elements) => Self::Group(Group::List, elements),
            Part::Map(pairs) => {
                let entry = |(key, value)| Self::Group(Group::Entry, vec![key, value]);
                Self::Group(Group::Map, pairs.into_iter().map(entry).collect())
            }
            Part::Some(_) | Part::Extension(_) => return None,
        })
    }
}

/// Shows the key as a person would write it. Text is quoted and escaped.
impl fmt::Display for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (group, children) = match self {
            Self::Nil => return f.write_str("None"),
            Self::Bool(value) => return write!(f, "{value}"),
            Self::Integer(value) => return write!(f, "{value}"),
            Self::F32(bits) => return write!(f, "{:?}", f32::from_bits(*bits)),
            Self::F64(bits) => return write!(f, "{:?}", f64::from_bits(*bits)),
            Self::Text(text) => return write!(f, "{text:?}"),
            Self::Bytes(bytes) => return show_bytes(bytes, f),
            Self::Group(group, children) => (group, &children[..]),
        };

        match (group, children) {
            // This is how a variant with fields is encoded.
            (Group::Map, [entry])
                if let [name, fields] = entry.children()
                    && let Some(name) = name.as_name()
                    && name.starts_with(|first: char| first.is_ascii_uppercase()) =>
            {
                match fields {
                    Self::Group(Group::List, many) if many.len() > 1 => show(name, "()", many, f),
                    one => write!(f, "{name}({one})"),
                }
            }
            (Group::Entry, [key, value]) => match key.as_name() {
                Some(name) => write!(f, "{name}: {value}"),
                None => write!(f, "{key}: {value}"),
            },
            (Group::Field(name), [value]) => write!(f, "{name}: {value}"),
            (Group::Field(name), _) => write!(f, "no {name}"),
            (Group::Some, _) => show("Some", "()", children, f),
            (Group::Newtype(name) | Group::Variant(name), _) => show(name, "()", children, f),
            (Group::Map | Group::Struct, _) => show("", "{}", children, f),
            (Group::List | Group::Set | Group::Entry, _) => show("", "[]", children, f),
        }
    }
}

fn show(name: &str, brackets: &str, parts: &[Tree], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let (open, close) = brackets.split_at(1);
    let parts: Vec<String> = parts.iter().map(Tree::to_string).collect();
    write!(f, "{name}{open}{}{close}", parts.join(", "))
}

fn show_bytes(bytes: &[u8], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str("0x")?;
    bytes.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
}
