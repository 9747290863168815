//! `Expected`: what the stored state of one entity must have.

use std::collections::BTreeMap;

use super::release::{Kind, Leaf, Part, Release, Values};

#[derive(Debug, Default)]
pub(super) struct Expected {
    pub(super) format: u32,
    values: BTreeMap<usize, Value>,
}

#[derive(Debug)]
struct Value {
    leaf: Leaf,
    /// The meanings of the enclosing parts and of the leaf.
    path: Vec<usize>,
    /// Whether a release that lacks the field has written the state since.
    is_carried: bool,
    /// Whether that release has changed the element of a list that has the field.
    may_be_lost: bool,
}

impl Expected {
    /// Returns a part of the error for each cause for which `release` can't load the state.
    pub(super) fn obstacles(&self, release: &Release) -> Vec<String> {
        let Some(reader) = release.reader(self.format) else {
            return vec!["has format 1, but this program has format 0".into()];
        };
        let mut names = Vec::new();
        for (meaning, value) in &self.values {
            if let Some(leaf) = reader.find(*meaning)
                && leaf.kind != value.leaf.kind()
            {
                names.push(leaf.name.into());
            }
        }
        names
    }

    /// Checks the values that `release` has read. Returns how many of them were carried.
    pub(super) fn check(&mut self, release: &Release, read: &Values) -> usize {
        let reader = release.reader(self.format).expect("the format is known");
        let is_migrated = self.format < release.format();
        self.values.retain(|meaning, value| {
            let is_visible = reader.find(*meaning).is_some();
            let is_lost = value.may_be_lost && is_visible && !read.contains_key(meaning);
            let survives = is_visible && release.state.can_hold(*meaning, &value.leaf);
            !is_lost && (survives || !is_migrated)
        });

        let mut visible = Values::new();
        let mut carried = 0;
        for (meaning, value) in &self.values {
            if reader.find(*meaning).is_some() {
                visible.insert(*meaning, value.leaf.clone());
                carried += usize::from(value.is_carried);
            }
        }
        assert_eq!(*read, visible, "{self:?}");
        carried
    }

    /// Follows a write by the release at `writer`. The `releases` are in the order of their first
    /// starts.
    pub(super) fn write(&mut self, releases: &[Release], writer: usize, written: &Values) {
        let own = &releases[writer].state;
        self.format = releases[writer].format();
        let is_later = |meaning: usize| {
            let has_field = |release: &Release| {
                release.format() == self.format && release.state.find(meaning).is_some()
            };
            !releases[..writer].iter().any(has_field)
        };
        let is_changed_list = |list: &Part| {
            list.kind == Kind::List && written.keys().any(|leaf| list.find(*leaf).is_some())
        };

        self.values.retain(|meaning, value| {
            if own.find(*meaning).is_some() {
                return true;
            }
            let mut path = value.path.iter().copied();
            let mut enclosing = path.clone().filter_map(|part| own.find(part));
            value.is_carried = true;
            value.may_be_lost |= enclosing.any(is_changed_list);
            path.find(|part| own.find(*part).is_none())
                .is_some_and(is_later)
        });

        for path in own.paths() {
            let meaning = path[path.len() - 1].meaning;
            if let Some(leaf) = written.get(&meaning) {
                let value = Value {
                    leaf: leaf.clone(),
                    path: Vec::from_iter(path.iter().map(|part| part.meaning)),
                    is_carried: false,
                    may_be_lost: false,
                };
                self.values.insert(meaning, value);
            }
        }
    }
}
