//! Pure: `HostStore`, what a host with durable servers tells the other hosts about its store, and
//! which of two stores stays in use.
//!
//! Two current nodes compare their stores themselves. A host of the release `afe9743` does not tell
//! whether its store has states, and stops if it is told of one that is shared while its own is
//! not, or else has an earlier `since`. So the current host decides for both: it first
//! [announces](HostStore::announced) a store that loses, and [overrules](HostStore::overruling)
//! the old host afterwards if its own store wins.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::plan::ItemId;

/// How much longer than this host an old one must have run, for its store to count as in use. A
/// node that is deployed with the address of another database must not stop a running cluster.
const IN_USE_AFTER: Duration = Duration::from_mins(10);

/// The store of a host, and the format numbers of its durable items.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct HostStore {
    pub(super) id: u64,
    /// Whether the store is shared between nodes.
    is_shared: bool,
    /// When the host started.
    since: Duration,
    formats: BTreeMap<ItemId, u32>,
    /// Whether the host's node answers `Store::compare_hosts`.
    #[serde(default)]
    can_compare: bool,
}

/// Whether this node's store has states.
#[derive(Debug, Clone, Copy)]
pub(super) enum States {
    None,
    /// This node has written the first ones. That also happens with a mistyped address.
    New,
    /// The store had some when this node opened it.
    Found,
}

/// Which of the stores of two hosts stays in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Choice {
    Same,
    /// The two nodes have to compare their stores.
    Compare,
    Own,
    Other,
}

impl HostStore {
    /// Returns `None` if no item is durable.
    pub(super) fn new(
        id: u64,
        is_shared: bool,
        since: Duration,
        formats: BTreeMap<ItemId, u32>,
    ) -> Option<Self> {
        (!formats.is_empty()).then_some(Self {
            id,
            is_shared,
            since,
            formats,
            can_compare: true,
        })
    }

    pub(super) fn format(&self, item: &str) -> Option<u32> {
        self.formats.get(item).copied()
    }

    /// Chooses between this store, which has `states`, and that of another host.
    pub(super) fn choose(&self, states: States, other: &Self) -> Choice {
        let is_in_use = self.since.saturating_sub(other.since) >= IN_USE_AFTER;
        match states {
            _ if self.id == other.id => Choice::Same,
            _ if other.can_compare => Choice::Compare,
            States::Found if !is_in_use || self.is_shared && !other.is_shared => Choice::Own,
            States::New if self.since < other.since => Choice::Own,
            States::None | States::New | States::Found => Choice::Other,
        }
    }

    /// Returns the value that every other host gets first. It stops no old host.
    pub(super) fn announced(&self) -> Self {
        Self {
            is_shared: false,
            since: Duration::MAX,
            ..self.clone()
        }
    }

    /// Returns the value that stops an old host with another store.
    pub(super) fn overruling(&self) -> Self {
        Self {
            is_shared: true,
            since: Duration::ZERO,
            ..self.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: bool = false;
    const SHARED: bool = true;

    fn current(is_shared: bool, minute: u64) -> HostStore {
        let since = Duration::from_mins(minute);
        HostStore::new(1, is_shared, since, [("x".into(), 0)].into()).unwrap()
    }

    fn old(is_shared: bool, minute: u64) -> HostStore {
        HostStore {
            id: 2,
            can_compare: false,
            ..current(is_shared, minute)
        }
    }

    /// Returns each pair of a current host and an old one that started at these minutes.
    fn pairs(own: u64, other: u64) -> impl Iterator<Item = (HostStore, HostStore)> {
        let kinds = [
            (FILE, FILE),
            (FILE, SHARED),
            (SHARED, FILE),
            (SHARED, SHARED),
        ];
        kinds
            .into_iter()
            .map(move |it| (current(it.0, own), old(it.1, other)))
    }

    #[test]
    fn the_choice_against_an_old_host_depends_on_states_and_age() {
        for (states, own, other, expected) in [
            (States::None, 1, 60, Choice::Other),
            (States::None, 2, 1, Choice::Other),
            (States::New, 1, 2, Choice::Own),
            (States::New, 2, 1, Choice::Other),
            (States::Found, 1, 2, Choice::Own),
            (States::Found, 10, 1, Choice::Own),
        ] {
            for (own, other) in pairs(own, other) {
                assert_eq!(own.choose(states, &other), expected, "{own:?} {other:?}");
            }
        }
    }

    #[test]
    fn a_store_that_an_old_host_has_used_for_long_only_loses_as_a_file_against_a_database() {
        let choices = pairs(11, 1).map(|(own, other)| own.choose(States::Found, &other));
        assert!(choices.eq([Choice::Other, Choice::Other, Choice::Own, Choice::Other]));
    }

    #[test]
    fn current_hosts_leave_the_choice_to_their_nodes() {
        let (own, mut other) = (current(FILE, 1), current(FILE, 2));
        assert_eq!(own.choose(States::None, &other), Choice::Same);
        other.id = 2;
        assert_eq!(own.choose(States::None, &other), Choice::Compare);
    }

    #[test]
    fn an_old_host_stops_if_and_only_if_it_is_overruled() {
        let rank = |it: &HostStore| (!it.is_shared, it.since, it.id);
        for (own, other) in pairs(1, 2).chain(pairs(2, 1)) {
            assert!(rank(&own.overruling()) < rank(&other));
            assert!(rank(&other) < rank(&own.announced()));
        }
    }
}
