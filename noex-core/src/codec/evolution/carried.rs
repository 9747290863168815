//! Pure: `Carried`, the fields of a later release, which a program writes back without loading them.
//!
//! Each field belongs to a place in the state, and is forgotten at the first write that lacks this
//! place. `docs/design/versions.md` has the rules.
//!
//! In a list or a set, the fields follow an element for as long as its loaded value doesn't change.
//! Two elements of a set that differ only in the keys of a map, or in a field with
//! `skip_serializing_if`, can exchange their fields. A state that has become empty keeps them,
//! because a balance that drops to zero is no reset.
//!
//! If a state changes to a marked form, a carried integer stays an integer. The later release can't
//! load it if its type expects text in that form, as `bitflags` does.

use std::cell::LazyCell;

use super::partners::{Search, key_of, partners_by_key};
use crate::codec::msgpack::token::{MARK, Token};
use crate::codec::preserve::Reload;
use crate::codec::shape::Step;
use crate::codec::tree::{Entry, Lists, Shape, Tree, list_header, map_header, mark_of};
use crate::sorted::{SortedMap, SortedSet};

/// What the record of shapes says about the places in a stored state.
pub trait Places {
    /// Returns what becomes of a field that is stored, and that the loaded state lacks.
    fn fate(&self, path: &[Step<'_>]) -> FieldFate;

    /// Returns `true` if the elements of the array at `path` have fixed positions.
    fn is_tuple(&self, path: &[Step<'_>]) -> bool;
}

/// What a write does with a stored field that the program does not load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "noex-durable returns each variant")]
pub enum FieldFate {
    /// It belongs to a later release, and is written back.
    Carried,
    /// The program declares it as removed.
    Removed,
    /// It is lost, and the program may not mean that.
    Dropped,
}

/// The result of [`Carried::find`]. Paths are those of [`Preserved`](crate::codec::Preserved).
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Unloaded {
    /// The fields to write back, if there are any.
    pub carried: Option<Carried>,
    /// The paths of the fields that are declared as removed, or that are carried through any change.
    pub harmless: SortedSet<String>,
}

/// Encoded fields, with their places in a state.
#[derive(Debug)]
pub struct Carried {
    /// Whether the fields are in a marked form.
    is_marked: bool,
    /// Whether the fields can also be read in a marked form.
    suits_marked: bool,
    /// Is `None` when no field is left.
    root: Option<Part>,
}

/// The fields in one value of a state, at any depth.
#[derive(Debug, PartialEq)]
enum Part {
    Map {
        /// The encoded names and values of the fields of this struct.
        fields: Vec<(Vec<u8>, Vec<u8>)>,
        /// The parts of the values that the program loads, by their keys.
        values: SortedMap<Vec<u8>, Self>,
    },
    Tuple(Vec<Option<Self>>),
    List {
        len: usize,
        /// The elements, by their [identities](identity).
        elements: SortedMap<Vec<u8>, Twins>,
    },
}

/// The positions and the parts of the elements of a list that the program can't tell apart.
type Twins = Vec<(usize, Option<Part>)>;

impl Carried {
    /// Looks at the fields that the `stored` encoding of a state has, and the `loaded` one lacks.
    #[must_use]
    pub fn find(stored: &[u8], loaded: &[u8], places: &dyn Places) -> Unloaded {
        let (Some(stored_tree), Some(loaded_tree)) = (Tree::parse(stored), Tree::parse(loaded))
        else {
            return Unloaded::default();
        };
        let mut finder = Finder {
            places,
            search: Search::new(),
            path: Vec::new(),
            lists: 0,
            suits_marked: true,
            found: Unloaded::default(),
        };
        if let Some(root) = finder.value(&stored_tree, &loaded_tree) {
            let is_marked = !mark_of(stored).is_empty();
            finder.found.carried = Some(Self {
                is_marked,
                suits_marked: is_marked || finder.suits_marked,
                root: Some(root),
            });
        }
        finder.found
    }

    /// Adds the fields to the encoding of a changed `state`, and forgets those that have no place
    /// in it. Returns `None` if none is left, or if the result would not be loaded as `state`.
    pub fn add_to(&mut self, state: &[u8], reload: Reload<'_>) -> Option<Vec<u8>> {
        let is_state_marked = !mark_of(state).is_empty();
        if is_state_marked && !self.suits_marked {
            return None;
        }
        let tree = Tree::parse(state)?;
        let mut out = Vec::with_capacity(state.len());
        if self.is_marked || is_state_marked {
            out.push(MARK);
        }
        self.root = write(self.root.take(), &tree, &mut out);
        self.root.as_ref()?;

        let again = reload(&out)?;
        // The mark can change the meaning of the state's own values.
        if self.is_marked && !is_state_marked {
            let expected = reload(state)?;
            if !Tree::parse(&again)?.equals(&Tree::parse(&expected)?, Lists::Unordered) {
                return None;
            }
        }
        Some(out)
    }

    /// Forgets all fields, and returns their names.
    pub fn forget(&mut self) -> Vec<String> {
        let root = self.root.take();
        let mut names = SortedSet::new();
        let mut parts = Vec::from_iter(&root);
        while let Some(part) = parts.pop() {
            match part {
                Part::Map { fields, values } => {
                    for (name, _) in fields {
                        names.extend(Tree::parse(name).as_ref().and_then(text).map(str::to_owned));
                    }
                    parts.extend(values.values());
                }
                Part::Tuple(items) => parts.extend(items.iter().flatten()),
                Part::List { elements, .. } => {
                    let twins = elements.values().flatten();
                    parts.extend(twins.filter_map(|(_, part)| part.as_ref()));
                }
            }
        }
        names.into_iter().collect()
    }

    /// Returns `true` if no field is left.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.root.is_none()
    }
}

/// One pass over a stored state and the loaded one.
struct Finder<'a> {
    places: &'a dyn Places,
    search: Search,
    path: Vec<Step<'a>>,
    /// The number of lists on the path.
    lists: usize,
    suits_marked: bool,
    found: Unloaded,
}

impl<'a> Finder<'a> {
    fn value(&mut self, stored: &Tree<'a>, loaded: &Tree<'a>) -> Option<Part> {
        match (&stored.shape, &loaded.shape) {
            _ if stored.bytes == loaded.bytes => None,
            (Shape::Map(stored), Shape::Map(loaded)) => self.map(stored, loaded),
            (Shape::List(stored), Shape::List(loaded)) if self.places.is_tuple(&self.path) => {
                self.tuple(stored, loaded)
            }
            (Shape::List(stored), Shape::List(loaded)) => self.list(stored, loaded),
            _ => None,
        }
    }

    fn map(&mut self, stored: &[Entry<'a>], loaded: &[Entry<'a>]) -> Option<Part> {
        let mut fields = Vec::new();
        let mut values = SortedMap::new();
        for (entry, partner) in stored.iter().zip(partners_by_key(stored, loaded)) {
            self.path
                .push(text(&entry.key).map_or(Step::Index(0), Step::Name));
            if let Some(index) = partner {
                if let Some(part) = self.value(&entry.value, &loaded[index].value) {
                    values.insert(key_of(entry).into_owned(), part);
                }
            } else if self.is_carried() {
                self.suits_marked &= is_same_in_all_forms(&entry.value);
                fields.push((entry.key.bytes.to_vec(), entry.value.bytes.to_vec()));
            }
            self.path.pop();
        }
        map_part(fields, values)
    }

    fn tuple(&mut self, stored: &[Tree<'a>], loaded: &[Tree<'a>]) -> Option<Part> {
        let mut items = Vec::new();
        for (index, (stored, loaded)) in stored.iter().zip(loaded).enumerate() {
            items.push(self.element(index, stored, loaded));
        }
        tuple_part(items)
    }

    fn list(&mut self, stored: &[Tree<'a>], loaded: &[Tree<'a>]) -> Option<Part> {
        let mut parts: Vec<Option<Part>> = loaded.iter().map(|_| None).collect();
        let partners = self.search.partners_in_list(stored, loaded);
        let has_lookalike = LazyCell::new(|| lookalikes(loaded));
        self.lists += 1;
        for (index, (item, partner)) in stored.iter().zip(partners).enumerate() {
            if let Some(partner) = partner
                && let other = &loaded[partner]
                && (agrees(item, other, Lists::Ordered)
                    || (agrees(item, other, Lists::Unordered) && !has_lookalike[partner]))
            {
                parts[partner] = self.element(index, item, other);
            }
        }
        self.lists -= 1;
        if parts.iter().all(Option::is_none) {
            return None;
        }
        list_part(loaded.iter().map(identity).collect(), parts)
    }

    fn element(&mut self, index: usize, stored: &Tree<'a>, loaded: &Tree<'a>) -> Option<Part> {
        self.path.push(Step::Index(index));
        let part = self.value(stored, loaded);
        self.path.pop();
        part
    }

    /// Decides on the field at the current path, which the loaded state lacks.
    fn is_carried(&mut self) -> bool {
        let fate = self.places.fate(&self.path);
        match fate {
            FieldFate::Dropped => {}
            FieldFate::Carried if self.lists > 0 => {}
            FieldFate::Carried | FieldFate::Removed => {
                self.found.harmless.insert(shown(&self.path));
            }
        }
        fate == FieldFate::Carried
    }
}

/// Writes `value` with the fields of its `part`, and returns what is left of the part.
fn write(part: Option<Part>, value: &Tree<'_>, out: &mut Vec<u8>) -> Option<Part> {
    match (part, &value.shape) {
        (Some(Part::Map { fields, values }), Shape::Map(entries)) => {
            write_map(fields, values, entries, out)
        }
        (Some(Part::Tuple(parts)), Shape::List(items)) => {
            out.extend(list_header(items.len()));
            let mut parts = parts.into_iter();
            let mut left = Vec::new();
            for item in items {
                left.push(write(parts.next().flatten(), item, out));
            }
            tuple_part(left)
        }
        (Some(Part::List { len, elements }), Shape::List(items)) => {
            write_list(len, elements, items, out)
        }
        _ => {
            out.extend(value.bytes);
            None
        }
    }
}

fn write_map(
    mut fields: Vec<(Vec<u8>, Vec<u8>)>,
    mut values: SortedMap<Vec<u8>, Part>,
    entries: &[Entry<'_>],
    out: &mut Vec<u8>,
) -> Option<Part> {
    // A type can write a name that it does not read.
    fields.retain(|(name, _)| entries.iter().all(|entry| entry.key.bytes != *name));
    out.extend(map_header(entries.len() + fields.len()));

    let mut left = SortedMap::new();
    for entry in entries {
        out.extend(entry.key.bytes);
        match values.remove_entry(&*key_of(entry)) {
            Some((key, part)) => {
                if let Some(part) = write(Some(part), &entry.value, out) {
                    left.insert(key, part);
                }
            }
            None => out.extend(entry.value.bytes),
        }
    }
    for (name, value) in &fields {
        out.extend(name);
        out.extend(value);
    }
    map_part(fields, left)
}

fn write_list(
    earlier_len: usize,
    elements: SortedMap<Vec<u8>, Twins>,
    items: &[Tree<'_>],
    out: &mut Vec<u8>,
) -> Option<Part> {
    let identities: Vec<_> = items.iter().map(identity).collect();
    let mut positions: SortedMap<&[u8], Vec<usize>> = SortedMap::new();
    for (position, identity) in identities.iter().enumerate() {
        positions.entry(identity).or_default().push(position);
    }

    let mut parts: Vec<Option<Part>> = items.iter().map(|_| None).collect();
    for (identity, twins) in elements {
        if let Some(positions) = positions.get(identity.as_slice()) {
            for (position, part) in follow(twins, positions, items.len() < earlier_len) {
                parts[position] = part;
            }
        }
    }

    out.extend(list_header(items.len()));
    let mut left = Vec::new();
    for (item, part) in items.iter().zip(parts) {
        left.push(write(part, item, out));
    }
    list_part(identities, left)
}

/// Gives the `twins` their new `positions`, which are ascending. If it is unclear which is which, they
/// get none, because an element must not get the fields of another one.
fn follow(mut twins: Twins, positions: &[usize], has_list_shrunk: bool) -> Twins {
    let are_alike = twins.iter().all(|(_, part)| *part == twins[0].1);
    if positions.len() == twins.len() || (positions.len() < twins.len() && are_alike) {
        let parts = twins.into_iter().map(|(_, part)| part);
        return positions.iter().copied().zip(parts).collect();
    }

    let count = twins.len().min(positions.len());
    twins.retain(|(position, _)| positions.binary_search(position).is_ok());
    if has_list_shrunk || twins.len() < count {
        twins.clear();
    }
    twins
}

fn map_part(fields: Vec<(Vec<u8>, Vec<u8>)>, values: SortedMap<Vec<u8>, Part>) -> Option<Part> {
    if fields.is_empty() && values.is_empty() {
        return None;
    }
    Some(Part::Map { fields, values })
}

fn tuple_part(items: Vec<Option<Part>>) -> Option<Part> {
    if items.iter().all(Option::is_none) {
        return None;
    }
    Some(Part::Tuple(items))
}

fn list_part(identities: Vec<Vec<u8>>, parts: Vec<Option<Part>>) -> Option<Part> {
    let len = parts.len();
    let mut elements: SortedMap<_, Twins> = SortedMap::new();
    for (position, (identity, part)) in identities.into_iter().zip(parts).enumerate() {
        elements.entry(identity).or_default().push((position, part));
    }
    elements.retain(|_, twins| twins.iter().any(|(_, part)| part.is_some()));
    if elements.is_empty() {
        return None;
    }
    Some(Part::List { len, elements })
}

/// Returns the contents of an element. The order within it counts, so that `(1, 2)` is not `(2, 1)`.
/// A set in memory keeps its order until it is changed.
fn identity(item: &Tree<'_>) -> Vec<u8> {
    item.sorted(Lists::Ordered)
}

/// Returns `true` if the two have the same values under all keys that both have.
fn agrees<'a>(stored: &Tree<'a>, loaded: &Tree<'a>, lists: Lists) -> bool {
    match (&stored.shape, &loaded.shape) {
        _ if stored.bytes == loaded.bytes => true,
        (Shape::Map(entries), Shape::Map(others)) => {
            let mut pairs = entries.iter().zip(partners_by_key(entries, others));
            pairs.all(|(entry, partner)| {
                partner.is_none_or(|index| agrees(&entry.value, &others[index].value, lists))
            })
        }
        (Shape::List(items), Shape::List(others)) => {
            let mut pairs = items.iter().zip(others);
            (items.len() == others.len() && pairs.all(|(one, two)| agrees(one, two, lists)))
                || (lists == Lists::Unordered && stored.equals(loaded, lists))
        }
        _ => stored.is_same_leaf(loaded),
    }
}

/// Returns for each element whether another one differs from it at most in an inner order.
fn lookalikes(items: &[Tree<'_>]) -> Vec<bool> {
    let contents = Vec::from_iter(items.iter().map(|item| item.sorted(Lists::Unordered)));
    let mut counts: SortedMap<&[u8], usize> = SortedMap::new();
    for content in &contents {
        *counts.entry(content).or_default() += 1;
    }
    let has_lookalike = |content: &Vec<u8>| counts.get(content.as_slice()) != Some(&1);
    contents.iter().map(has_lookalike).collect()
}

/// Returns `false` if the value may be that of a type such as `IpAddr` or `Uuid`, which a marked form
/// has as text.
fn is_same_in_all_forms(value: &Tree<'_>) -> bool {
    match &value.shape {
        Shape::Leaf(token) => !matches!(token, Token::Bytes(_)),
        Shape::List(items) => items.iter().all(|item| {
            item.leaf().and_then(Token::integer).is_none() && is_same_in_all_forms(item)
        }),
        Shape::Map(entries) => entries
            .iter()
            .all(|entry| is_same_in_all_forms(&entry.key) && is_same_in_all_forms(&entry.value)),
    }
}

fn text<'a>(key: &Tree<'a>) -> Option<&'a str> {
    match key.leaf()? {
        Token::Text(name) => str::from_utf8(name).ok(),
        _ => None,
    }
}

fn shown(path: &[Step<'_>]) -> String {
    let mut shown = String::new();
    for (index, step) in path.iter().enumerate() {
        match step {
            Step::Name(name) => {
                if index > 0 {
                    shown.push('.');
                }
                shown.push_str(name);
            }
            Step::Index(_) => shown.push_str("[]"),
        }
    }
    shown
}
