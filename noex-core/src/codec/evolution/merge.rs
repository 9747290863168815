//! Pure: `Merge`, one pass over an earlier encoding of a state and that of the loaded state.

use super::partners::{Search, fits, partners_by_key, without_partner};
use crate::codec::msgpack::token::{NIL, Token};
use crate::codec::tree::{Entry, Lists, Shape, Tree, list_header, map_header, mark_of};
use crate::sorted::SortedSet;

/// A field, by its depth and its encoded name. It stands for this field in all elements of a list.
pub(in crate::codec) type Field = (usize, Vec<u8>);

/// What a merge takes from the loaded state.
#[derive(Debug, Clone, Default)]
pub(in crate::codec) struct Rules {
    /// Whether new fields with empty values are left out.
    pub(in crate::codec) skips_empty: bool,
    /// If this is set, other new fields are left out.
    pub(in crate::codec) only: Option<SortedSet<Field>>,
    /// The new fields that are other names for earlier ones.
    pub(in crate::codec) aliases: SortedSet<Field>,
    /// The addresses of loaded values that replace the earlier ones, if they differ.
    pub(in crate::codec) replaced: SortedSet<usize>,
}

impl Rules {
    fn replaces(&self, loaded: &Tree<'_>) -> bool {
        let start = loaded.bytes.as_ptr().addr();
        self.replaced
            .range(start..start + loaded.bytes.len())
            .next()
            .is_some()
    }
}

/// The earlier state, together with the fields that only the loaded one has.
#[derive(Debug)]
pub(in crate::codec) struct Merge<'s> {
    pub(in crate::codec) bytes: Vec<u8>,
    /// The paths of the earlier values that the loaded state lacks, or has with other contents.
    pub(in crate::codec) dropped: SortedSet<String>,
    /// The addresses of these values.
    pub(in crate::codec) dropped_at: SortedSet<usize>,
    /// The fields that only the loaded state has, including those that were left out.
    pub(in crate::codec) new: SortedSet<Field>,
    /// Whether the loaded state lacks an earlier value. Unlike `dropped`, this includes `None`.
    pub(in crate::codec) has_unknown: bool,
    /// Whether the loaded state has an earlier value in another encoding, such as `3.0` for `3`.
    pub(in crate::codec) has_converted: bool,
    search: &'s Search,
    path: String,
    depth: usize,
}

impl<'s> Merge<'s> {
    /// The result has the form of `like`.
    pub(in crate::codec) fn of<'a>(
        like: &[u8],
        earlier: &Tree<'a>,
        loaded: &Tree<'a>,
        rules: &Rules,
        search: &'s Search,
    ) -> Self {
        let mut merge = Self {
            bytes: mark_of(like).to_vec(),
            dropped: SortedSet::new(),
            dropped_at: SortedSet::new(),
            new: SortedSet::new(),
            has_unknown: false,
            has_converted: false,
            search,
            path: String::new(),
            depth: 0,
        };
        merge.value(earlier, loaded, rules);
        merge
    }

    fn value<'a>(&mut self, earlier: &Tree<'a>, loaded: &Tree<'a>, rules: &Rules) {
        match (&earlier.shape, &loaded.shape) {
            _ if earlier.bytes == loaded.bytes => self.bytes.extend(earlier.bytes),
            (Shape::Map(earlier), Shape::Map(loaded)) => self.map(earlier, loaded, rules),
            (Shape::List(_), Shape::List(_)) if is_reordered(earlier, loaded) => {
                self.bytes.extend(earlier.bytes);
            }
            (Shape::List(earlier), Shape::List(loaded)) => self.list(earlier, loaded, rules),
            _ if earlier.is_same_leaf(loaded) => {
                self.has_converted = true;
                self.bytes.extend(earlier.bytes);
            }
            _ => {
                let is_missing = earlier.bytes == [NIL] && self.is_added(&[NIL], loaded, rules);
                if is_missing || rules.replaces(loaded) {
                    return self.bytes.extend(loaded.bytes);
                }
                self.keep_unknown(earlier);
            }
        }
    }

    fn map<'a>(&mut self, earlier: &[Entry<'a>], loaded: &[Entry<'a>], rules: &Rules) {
        let mut partners = partners_by_key(earlier, loaded);
        let mut added = Vec::new();
        for index in without_partner(&partners, loaded.len()) {
            let Entry { key, value } = &loaded[index];
            if rules.aliases.contains(&(self.depth, key.bytes.to_vec())) {
                let free = || (0..earlier.len()).filter(|other| partners[*other].is_none());
                let fitting = free().find(|other| fits(&earlier[*other].value, value));
                if let Some(old_name) = fitting.or_else(|| free().next()) {
                    partners[old_name] = Some(index);
                }
            } else if self.is_added(key.bytes, value, rules) {
                added.extend([key.bytes, value.bytes]);
            }
        }

        self.bytes
            .extend(map_header(earlier.len() + added.len() / 2));
        for (Entry { key, value }, partner) in earlier.iter().zip(partners) {
            self.bytes.extend(key.bytes);
            let loaded = partner.map(|index| &loaded[index].value);
            if loaded.is_some_and(|loaded| loaded.bytes == value.bytes) {
                self.bytes.extend(value.bytes);
                continue;
            }

            let step = match key.leaf() {
                Some(Token::Text(name)) => format!(".{}", String::from_utf8_lossy(name)),
                _ => "[]".to_owned(),
            };
            self.child(&step, value, loaded, rules);
        }
        self.bytes.extend(added.concat());
    }

    fn list<'a>(&mut self, earlier: &[Tree<'a>], loaded: &[Tree<'a>], rules: &Rules) {
        let partners = self.search.partners_in_list(earlier, loaded);
        let rest = without_partner(&partners, loaded.len());
        // A tuple can only get all of its new elements or none, because they have no names.
        let first = rest
            .iter()
            .map(|index| &loaded[*index])
            .min_by_key(|item| item.is_empty());
        let is_added = first.is_some_and(|item| self.is_added(&[], item, rules));
        let added = if is_added { &rest[..] } else { &[] };
        self.bytes.extend(list_header(earlier.len() + added.len()));
        for (item, partner) in earlier.iter().zip(partners) {
            self.child("[]", item, partner.map(|index| &loaded[index]), rules);
        }
        for index in added {
            self.bytes.extend(loaded[*index].bytes);
        }
    }

    fn child<'a>(
        &mut self,
        step: &str,
        earlier: &Tree<'a>,
        loaded: Option<&Tree<'a>>,
        rules: &Rules,
    ) {
        let len = self.path.len();
        self.path.push_str(step);
        self.depth += 1;
        match loaded {
            Some(loaded) => self.value(earlier, loaded, rules),
            None if earlier.bytes == [NIL] => {
                self.has_unknown = true;
                self.bytes.push(NIL);
            }
            None => self.keep_unknown(earlier),
        }
        self.depth -= 1;
        self.path.truncate(len);
    }

    fn keep_unknown(&mut self, earlier: &Tree<'_>) {
        self.bytes.extend(earlier.bytes);
        self.has_unknown = true;
        self.dropped.insert(self.path.clone());
        self.dropped_at.insert(earlier.bytes.as_ptr().addr());
    }

    fn is_added(&mut self, name: &[u8], value: &Tree<'_>, rules: &Rules) -> bool {
        let field = (self.depth, name.to_vec());
        let is_allowed = rules.only.as_ref().is_none_or(|only| only.contains(&field));
        self.new.insert(field);
        is_allowed && !(rules.skips_empty && value.is_empty())
    }
}

/// Returns `true` if two lists have the same elements, as a set has before and after a load.
fn is_reordered(earlier: &Tree<'_>, loaded: &Tree<'_>) -> bool {
    earlier.bytes.len() == loaded.bytes.len() && earlier.equals(loaded, Lists::Unordered)
}
