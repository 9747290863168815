//! `Release` and `Part`: the description of a program's types.

use std::collections::BTreeMap;
use std::fmt;

use noex::prelude::*;

/// The values of the leaves that have one, by their meanings.
pub(super) type Values = BTreeMap<usize, Leaf>;

/// The paths that a release can declare as removed. Only the first release adds these fields.
pub(super) const DECLARED: [&str; 2] = ["nick", "inner.zip"];

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Release {
    pub(super) key: Part,
    pub(super) state: Part,
    /// The type that its migration reads. With one, the release has format 1.
    pub(super) old: Option<Part>,
    pub(super) declares_removals: bool,
}

/// A field, or a whole type.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Part {
    pub(super) name: &'static str,
    pub(super) meaning: usize,
    pub(super) kind: Kind,
    pub(super) presence: Presence,
    /// Empty for a leaf.
    pub(super) fields: Vec<Self>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Kind {
    Number,
    Text,
    Flag,
    Struct,
    /// A list with one struct.
    List,
    /// A map with one struct.
    Map,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Presence {
    Required,
    Optional,
    /// Optional, and only written if it has a value.
    Skipped,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) enum Leaf {
    Number(u64),
    Text(String),
    Flag(bool),
}

impl Release {
    pub(super) fn format(&self) -> u32 {
        u32::from(self.old.is_some())
    }

    /// Returns the type with which the release reads a `format`.
    pub(super) fn reader(&self, format: u32) -> Option<&Part> {
        match &self.old {
            Some(old) if format == 0 => Some(old),
            None if format == 1 => None,
            _ => Some(&self.state),
        }
    }
}

impl Part {
    pub(super) fn field(&self, name: &str) -> Option<&Self> {
        self.fields.iter().find(|field| field.name == name)
    }

    pub(super) fn find(&self, meaning: usize) -> Option<&Self> {
        if self.meaning == meaning {
            return Some(self);
        }
        self.fields.iter().find_map(|field| field.find(meaning))
    }

    /// Returns each leaf, after the parts that enclose it.
    pub(super) fn paths(&self) -> Vec<Vec<&Self>> {
        if self.fields.is_empty() {
            return vec![vec![self]];
        }
        let mut paths = Vec::from_iter(self.fields.iter().flat_map(Self::paths));
        for path in &mut paths {
            path.insert(0, self);
        }
        paths
    }

    pub(super) fn leaves(&self) -> Vec<&Self> {
        Vec::from_iter(self.paths().iter().map(|path| path[path.len() - 1]))
    }

    pub(super) fn can_hold(&self, meaning: usize, value: &Leaf) -> bool {
        self.find(meaning)
            .is_some_and(|leaf| leaf.kind == value.kind())
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "key {}, format {} {}",
            self.key,
            self.format(),
            self.state
        )?;
        if self.declares_removals {
            write!(f, ", removed {DECLARED:?}")?;
        }
        Ok(())
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={} {:?}", self.name, self.meaning, self.kind)?;
        if self.fields.is_empty() {
            return write!(f, " {:?}", self.presence);
        }
        let fields = Vec::from_iter(self.fields.iter().map(Self::to_string));
        write!(f, " {{{}}}", fields.join(", "))
    }
}

impl Leaf {
    pub(super) fn new(kind: Kind, number: u64) -> Self {
        match kind {
            Kind::Number => Self::Number(number),
            Kind::Text => Self::Text(format!("text {number}")),
            _ => Self::Flag(number.is_multiple_of(2)),
        }
    }

    pub(super) const fn kind(&self) -> Kind {
        match self {
            Self::Number(_) => Kind::Number,
            Self::Text(_) => Kind::Text,
            Self::Flag(_) => Kind::Flag,
        }
    }
}
