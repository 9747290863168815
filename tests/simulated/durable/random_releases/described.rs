//! `Described`: a value that is encoded like the derived type which the release of its node
//! describes.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use noex_core::LocalNode;
use serde::de::{DeserializeSeed, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::release::{Kind, Leaf, Part, Presence, Release, Values};

pub(super) type Key = Described<'k'>;
pub(super) type State = Described<'s'>;
pub(super) type OldState = Described<'o'>;

thread_local! {
    static RELEASES: RefCell<BTreeMap<String, Release>> = RefCell::default();
    static NAMES: RefCell<BTreeSet<&'static [&'static str]>> = RefCell::default();
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Described<const ROLE: char> {
    pub(super) part: Part,
    pub(super) values: Values,
}

/// Sets the types of the program on `node`.
pub(super) fn install(node: &str, release: &Release) {
    RELEASES.with_borrow_mut(|releases| releases.insert(node.into(), release.clone()));
}

pub(super) fn current_node() -> String {
    let node = LocalNode::current().expect("values are only decoded on a node");
    node.id().name().to_owned()
}

impl<const ROLE: char> Described<ROLE> {
    pub(super) fn empty() -> Self {
        let part = RELEASES.with_borrow(|releases| {
            let release = &releases[&current_node()];
            match ROLE {
                'k' => release.key.clone(),
                's' => release.state.clone(),
                _ => release.old.clone().expect("the release has a migration"),
            }
        });
        let values = Values::new();
        Self { part, values }
    }
}

impl<const ROLE: char> Serialize for Described<ROLE> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Writer::new(&self.part, &self.values).serialize(serializer)
    }
}

impl<'de, const ROLE: char> Deserialize<'de> for Described<ROLE> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut read = Self::empty();
        Reader::new(&read.part, &mut read.values).deserialize(deserializer)?;
        Ok(read)
    }
}

struct Writer<'a> {
    part: &'a Part,
    /// That of the part, or `Struct` for its element.
    kind: Kind,
    values: &'a Values,
}

impl<'a> Writer<'a> {
    const fn new(part: &'a Part, values: &'a Values) -> Self {
        let kind = part.kind;
        Self { part, kind, values }
    }

    fn fields<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let is_written = |field: &&Part| {
            field.presence != Presence::Skipped || self.values.contains_key(&field.meaning)
        };
        let len = self.part.fields.iter().filter(is_written).count();
        let mut fields = serializer.serialize_struct("Fields", len)?;
        for field in &self.part.fields {
            if is_written(&field) {
                fields.serialize_field(field.name, &Writer::new(field, self.values))?;
            } else {
                fields.skip_field(field.name)?;
            }
        }
        fields.end()
    }
}

impl Serialize for Writer<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let kind = Kind::Struct;
        let element = Writer { kind, ..*self };
        match (self.kind, self.values.get(&self.part.meaning)) {
            (Kind::Struct, _) => self.fields(serializer),
            (Kind::List, _) => serializer.collect_seq([element]),
            (Kind::Map, _) => serializer.collect_map([("entry", element)]),
            (_, Some(Leaf::Number(number))) => number.serialize(serializer),
            (_, Some(Leaf::Text(text))) => text.serialize(serializer),
            (_, Some(Leaf::Flag(flag))) => flag.serialize(serializer),
            (_, None) => serializer.serialize_none(),
        }
    }
}

struct Reader<'a> {
    part: &'a Part,
    /// That of the part, or `Struct` for its element.
    kind: Kind,
    values: &'a mut Values,
}

impl<'a> Reader<'a> {
    const fn new(part: &'a Part, values: &'a mut Values) -> Self {
        let kind = part.kind;
        Self { part, kind, values }
    }

    const fn element(&mut self) -> Reader<'_> {
        Reader {
            part: self.part,
            kind: Kind::Struct,
            values: &mut *self.values,
        }
    }
}

impl<'de> DeserializeSeed<'de> for Reader<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        let leaf = match self.kind {
            Kind::Number => Option::deserialize(deserializer)?.map(Leaf::Number),
            Kind::Text => Option::deserialize(deserializer)?.map(Leaf::Text),
            Kind::Flag => Option::deserialize(deserializer)?.map(Leaf::Flag),
            Kind::Struct => {
                return deserializer.deserialize_struct("Fields", names(self.part), self);
            }
            Kind::List => return deserializer.deserialize_seq(self),
            Kind::Map => return deserializer.deserialize_map(self),
        };
        if let Some(leaf) = leaf {
            self.values.insert(self.part.meaning, leaf);
        }
        Ok(())
    }
}

impl<'de> Visitor<'de> for Reader<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a {:?}", self.kind)
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<(), A::Error> {
        if self.kind == Kind::List {
            while items.next_element_seed(self.element())?.is_some() {}
            return Ok(());
        }
        for (index, field) in self.part.fields.iter().enumerate() {
            let read = items.next_element_seed(Reader::new(field, self.values))?;
            if read.is_none() && field.presence == Presence::Required {
                return Err(Error::invalid_length(index, &self));
            }
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<(), A::Error> {
        if self.kind == Kind::Map {
            while entries.next_key::<String>()?.is_some() {
                entries.next_value_seed(self.element())?;
            }
            return Ok(());
        }

        let mut seen = Vec::new();
        while let Some(name) = entries.next_key::<String>()? {
            let Some(field) = self.part.field(&name) else {
                entries.next_value::<IgnoredAny>()?;
                continue;
            };
            if seen.contains(&field.name) {
                return Err(Error::duplicate_field(field.name));
            }
            seen.push(field.name);
            entries.next_value_seed(Reader::new(field, self.values))?;
        }
        for field in &self.part.fields {
            if field.presence == Presence::Required && !seen.contains(&field.name) {
                return Err(Error::missing_field(field.name));
            }
        }
        Ok(())
    }
}

/// Returns the names of the fields, with the lifetime that serde asks for.
fn names(part: &Part) -> &'static [&'static str] {
    let names = Vec::from_iter(part.fields.iter().map(|field| field.name));
    NAMES.with_borrow_mut(|known| {
        if let Some(names) = known.get(names.as_slice()) {
            return *names;
        }
        let names: &'static [&'static str] = names.leak();
        known.insert(names);
        names
    })
}
