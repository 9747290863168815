//! Pure: what an earlier encoding of a state becomes when a program loads it, and does not change it.
//!
//! The program may not know all that the encoding contains, and may have made up values for new
//! fields. The result must have both. `docs/design/versions.md` has the rules.
//!
//! A merged state is verified by loading it. If that gives another state, the row gets the first of
//! these that loads as the right one: the stored bytes, the loaded state plus the unknown fields,
//! or the loaded state alone. If none does, it gets the merged state, provided that this loads at
//! all, and otherwise keeps its bytes.
//!
//! Writing only if two loads differ would not be enough: a default that comes from the clock or a
//! setting can be the same in two loads, yet different tomorrow.

use bytes::Bytes;

use super::evolution::merge::{Merge, Rules};
use super::evolution::partners::Search;
use super::tree::{Lists, Tree};
use crate::sorted::SortedSet;

/// The maximum number of new fields that are tried one by one.
const FIELDS_MAX: usize = 64;

/// A default that is empty may only be so by chance. So a state is loaded up to this often, and up to
/// this many bytes in all, before such a field is left out.
const REPEATS_MAX: usize = 32;
const REPEATED_SIZE_MAX: usize = 256 << 10;

/// The result of [`preserve`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Preserved {
    /// The earlier values, and those that the program has made up.
    pub data: Bytes,
    /// The paths of earlier values that the loaded state lacks, such as `items[].note`.
    pub dropped: Vec<String>,
    /// Whether the loaded state has all earlier values, in the same form. Only the order in its maps
    /// and sets may differ.
    pub is_exact: bool,
}

/// Decodes a state as its type, and encodes it again.
pub(super) type Reload<'a> = &'a dyn Fn(&[u8]) -> Option<Bytes>;

/// Combines the `earlier` encoding of a state with that of the value that was `loaded` from it.
#[must_use]
pub fn preserve(earlier: &Bytes, loaded: &[u8], reload: Reload<'_>) -> Preserved {
    let unchanged = |is_exact| Preserved {
        data: earlier.clone(),
        dropped: Vec::new(),
        is_exact,
    };
    if *earlier == *loaded {
        return unchanged(true);
    }
    let (Some(earlier_tree), Some(loaded_tree)) = (Tree::parse(earlier), Tree::parse(loaded))
    else {
        return unchanged(false);
    };

    let pair = Pair {
        earlier_bytes: earlier,
        loaded_bytes: loaded,
        earlier: earlier_tree,
        loaded: loaded_tree,
        reload,
        search: Search::new(),
    };
    let plain = pair.merge(&Rules::default());
    let is_exact = !plain.has_unknown && !plain.has_converted;
    let Merge { bytes, dropped, .. } = pair.improve(plain);

    let shown = |path: String| match path.strip_prefix('.') {
        Some(path) => path.to_owned(),
        None if path.is_empty() => "the whole state".to_owned(),
        None => path,
    };
    Preserved {
        data: bytes.into(),
        dropped: dropped.into_iter().map(shown).collect(),
        is_exact,
    }
}

struct Pair<'a> {
    earlier_bytes: &'a [u8],
    loaded_bytes: &'a [u8],
    earlier: Tree<'a>,
    loaded: Tree<'a>,
    reload: Reload<'a>,
    search: Search,
}

impl Pair<'_> {
    /// Returns the best merge, beginning with the one that has the default rules.
    fn improve<'s>(&'s self, mut best: Merge<'s>) -> Merge<'s> {
        let mut rules = Rules::default();
        if best.new.is_empty() && best.dropped.is_empty() {
            return best;
        }

        let has_new = !best.new.is_empty();
        if has_new && (self.reload)(&best.bytes).is_none() {
            rules = self.rules_with_aliases();
            best = self.merge(&rules);
        }

        if !self.comes_back(&best.bytes) {
            let with_replaced = self.rules_with_replaced(&rules, &best);
            let other = self.merge(&with_replaced);
            if self.comes_back(&other.bytes) {
                rules = with_replaced;
                best = other;
            } else if has_new {
                return self.last_resort(best);
            }
        }
        if !best.has_unknown {
            return best;
        }

        // After a field was renamed by mistake, an `alias` only helps if the bytes lack the new name.
        rules.skips_empty = true;
        let lean = self.merge(&rules);
        let repeats = (REPEATED_SIZE_MAX / lean.bytes.len()).clamp(1, REPEATS_MAX);
        if lean.bytes != best.bytes && (0..repeats).all(|_| self.comes_back(&lean.bytes)) {
            return lean;
        }
        best
    }

    fn merge(&self, rules: &Rules) -> Merge<'_> {
        Merge::of(
            self.earlier_bytes,
            &self.earlier,
            &self.loaded,
            rules,
            &self.search,
        )
    }

    /// Returns `true` if a load of these bytes results in the loaded state.
    fn comes_back(&self, bytes: &[u8]) -> bool {
        let again = (self.reload)(bytes);
        again
            .as_deref()
            .and_then(Tree::parse)
            .is_some_and(|tree| tree.equals(&self.loaded, Lists::Unordered))
    }

    /// Adds one new field after the other. The type refuses one that it has read under another name.
    fn rules_with_aliases(&self) -> Rules {
        let mut rules = Rules::default();
        rules.only.get_or_insert_default();
        let mut new = self.merge(&rules).new;
        let mut tried = Vec::new();
        while tried.len() < FIELDS_MAX
            && let Some(field) = new.iter().find(|field| !tried.contains(*field)).cloned()
        {
            let mut with_field = rules.clone();
            with_field
                .only
                .get_or_insert_default()
                .insert(field.clone());
            if (self.reload)(&self.merge(&with_field).bytes).is_some() {
                rules = with_field;
            } else {
                rules.aliases.insert(field.clone());
                new = self.merge(&rules).new;
            }
            tried.push(field);
        }
        rules
    }

    /// Finds the values that are different after each load, because the type makes them up.
    fn rules_with_replaced(&self, rules: &Rules, merge: &Merge<'_>) -> Rules {
        let again = (self.reload)(&merge.bytes);
        let again = again.as_deref().and_then(Tree::parse);
        let replaced = match again {
            Some(again) => {
                Merge::of(&[], &self.loaded, &again, &Rules::default(), &self.search).dropped_at
            }
            None => SortedSet::new(),
        };
        Rules {
            replaced,
            ..rules.clone()
        }
    }

    /// Looks for other bytes, because the `merged` ones would be loaded as another state. A new field
    /// may need the marked form, or the type may convert what it reads.
    fn last_resort<'s>(&self, mut merged: Merge<'s>) -> Merge<'s> {
        let reversed = Merge::of(
            self.loaded_bytes,
            &self.loaded,
            &self.earlier,
            &Rules::default(),
            &self.search,
        );
        let mut candidates = [self.earlier_bytes, &reversed.bytes, self.loaded_bytes].into_iter();
        if let Some(bytes) = candidates.find(|bytes| self.comes_back(bytes)) {
            merged.bytes = bytes.to_vec();
        } else if (self.reload)(&merged.bytes).is_none() {
            merged.bytes = self.earlier_bytes.to_vec();
        }
        merged
    }
}
