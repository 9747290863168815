//! Pure: the entries of all nodes that are up, by key and by node.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{Creation, Pid};

use super::entry::{Entry, Key};
use super::node_pid::node_pid;
use crate::proto::claim::{Claim, winner};
use crate::proto::names::rank::RANK_MAX;

/// The entries of all nodes that are up. Each node has at most one entry for each key.
#[derive(Debug, Default)]
pub(crate) struct Table {
    names: BTreeMap<Arc<str>, Vec<Claim>>,
    /// The names with more than one claim.
    contested: SortedSet<Arc<str>>,
    /// For each node that has any, the number of its tentative claims to contested names.
    disputed: SortedMap<Creation, isize>,
    /// The keys of each node's entries. Group memberships are stored only here, because the key of
    /// a membership already contains its group and its pid.
    origins: SortedMap<Creation, BTreeSet<Key>>,
    /// The values of the members that have one.
    values: BTreeMap<Key, Bytes>,
    /// The keys of the entries that lead to each process.
    processes: BTreeSet<(Pid, Key)>,
    /// The rank of each node. Nodes with the rank `RANK_MAX` are omitted.
    ranks: SortedMap<Creation, u32>,
}

/// The claims to a name that matter to one node.
#[derive(Debug)]
pub(crate) struct Standing {
    pub(in crate::proto) own: Option<Claim>,
    pub(in crate::proto) winner: Option<Claim>,
    /// Whether the winner results from a handover, and the previous holder's claim still exists.
    pub(in crate::proto) has_predecessor: bool,
}

impl Table {
    /// Inserts an entry, replacing any entry of the same node with the same key. Returns `true` if
    /// there is a change to publish, other than that of a value.
    pub(crate) fn insert(&mut self, entry: &Entry) -> bool {
        let key = entry.key();
        let replaced = self.entry(&key, entry.origin());
        if let Some(pid) = replaced.as_ref().and_then(Entry::process)
            && entry.process() != Some(pid)
        {
            self.processes.remove(&(pid, key.clone()));
        }
        if let Some(value) = entry.value() {
            self.values.insert(key.clone(), value.clone());
        }
        if let Some(pid) = entry.process() {
            self.processes.insert((pid, key));
        }

        match entry {
            Entry::Claim { name, claim } => self.insert_claim(name, *claim),
            Entry::Member { .. } => self.insert_key(entry.origin(), entry.key()),
            Entry::Rank { node, rank } => {
                self.insert_key(node.creation(), Key::Rank);
                self.ranks.insert(node.creation(), *rank) != Some(*rank)
            }
        }
    }

    /// Removes an entry of the node `origin`.
    pub(crate) fn remove(&mut self, key: &Key, origin: Creation) -> Option<Entry> {
        let keys = self.origins.get_mut(&origin)?;
        if !keys.remove(key) {
            return None;
        }
        if keys.is_empty() {
            self.origins.remove(&origin);
        }
        let entry = self.entry(key, origin);
        if let Some(pid) = entry.as_ref().and_then(Entry::process) {
            self.processes.remove(&(pid, key.clone()));
        }
        match key {
            Key::Name(name) => self.remove_claim(name, origin),
            Key::Member { .. } => {
                self.values.remove(key);
            }
            Key::Rank => {
                self.ranks.remove(&origin);
            }
        }
        entry
    }

    /// Returns `true` if the node `origin` has an entry with this key.
    pub(crate) fn contains(&self, key: &Key, origin: Creation) -> bool {
        self.origins
            .get(&origin)
            .is_some_and(|keys| keys.contains(key))
    }

    pub(crate) fn value(&self, key: &Key) -> Option<&Bytes> {
        self.values.get(key)
    }

    /// Returns the claim of the node `origin` to the name.
    pub(crate) fn claim(&self, name: &str, origin: Creation) -> Option<&Claim> {
        let claims = self.names.get(name)?;
        claims.iter().find(|claim| claim.origin() == origin)
    }

    /// Returns the claim that owns the name.
    pub(crate) fn winner(&self, name: &str) -> Option<&Claim> {
        winner(self.names.get(name)?, |node| self.rank(node))
    }

    /// Returns the claim of the node `me` to a name, and the claim that owns the name.
    pub(crate) fn standing(&self, name: &str, me: Creation) -> Standing {
        let claims = self.names.get(name).map(Vec::as_slice).unwrap_or_default();
        let winner = winner(claims, |node| self.rank(node)).copied();
        let is_continued = |by: Claim| {
            claims
                .iter()
                .any(|claim| by.history.continues(&claim.history))
        };
        Standing {
            own: claims.iter().find(|claim| claim.origin() == me).copied(),
            winner,
            has_predecessor: claims.len() > 1 && winner.is_some_and(is_continued),
        }
    }

    /// Returns the names with more than one claim.
    pub(crate) fn contested_names(&self) -> Vec<Arc<str>> {
        self.contested.iter().cloned().collect()
    }

    /// Returns `true` if several nodes claim this name.
    pub(crate) fn is_contested(&self, name: &str) -> bool {
        self.contested.contains(name)
    }

    /// Returns `true` if `node` has a tentative claim to a name that has another claim too.
    pub(crate) fn has_disputed_claims(&self, node: Creation) -> bool {
        self.disputed.contains_key(&node)
    }

    /// Returns the keys of the entries of the node `origin`.
    pub(crate) fn keys_of(&self, origin: Creation) -> Vec<Key> {
        self.origins
            .get(&origin)
            .into_iter()
            .flatten()
            .cloned()
            .collect()
    }

    /// Returns the entries of the node `origin`. If `after` is a key, returns only the entries
    /// after it.
    pub(crate) fn entries_of(
        &self,
        origin: Creation,
        after: Option<&Key>,
    ) -> impl Iterator<Item = Entry> {
        let after = after.map_or(Bound::Unbounded, Bound::Excluded);
        let keys = self.origins.get(&origin).into_iter();
        keys.flat_map(move |keys| keys.range::<Key, _>((after, Bound::Unbounded)))
            .filter_map(move |key| self.entry(key, origin))
    }

    /// Returns the entries that lead to a process.
    pub(crate) fn entries_of_process(&self, pid: Pid) -> Vec<Entry> {
        self.processes
            .range((pid, Key::Rank)..)
            .take_while(|(other, _)| *other == pid)
            .filter_map(|(_, key)| self.entry(key, pid.creation()))
            .collect()
    }

    /// Returns the entry of the node `origin` with this key, if it exists.
    fn entry(&self, key: &Key, origin: Creation) -> Option<Entry> {
        Some(match key {
            Key::Name(name) => Entry::Claim {
                name: Arc::clone(name),
                claim: *self.claim(name, origin)?,
            },
            Key::Member { group, pid } => Entry::Member {
                group: Arc::clone(group),
                pid: *pid,
                value: self.value(key).cloned(),
            },
            Key::Rank => Entry::Rank {
                node: node_pid(origin),
                rank: *self.ranks.get(&origin)?,
            },
        })
    }

    fn rank(&self, node: Creation) -> u32 {
        self.ranks.get(&node).copied().unwrap_or(RANK_MAX)
    }

    fn insert_key(&mut self, origin: Creation, key: Key) -> bool {
        self.origins.entry(origin).or_default().insert(key)
    }

    fn insert_claim(&mut self, name: &Arc<str>, claim: Claim) -> bool {
        let claims = self.names.entry(Arc::clone(name)).or_default();
        count_disputed(&mut self.disputed, claims, -1);
        let known = claims
            .iter_mut()
            .find(|known| known.origin() == claim.origin());
        let before = known.map(|known| std::mem::replace(known, claim));
        if before.is_none() {
            claims.reserve_exact(1);
            claims.push(claim);
        }
        count_disputed(&mut self.disputed, claims, 1);
        let is_alone = claims.len() == 1;
        if let Some(before) = before {
            // The holder of an item stays the same when its only claim is granted.
            let is_granted = is_alone && claim.host.is_some() && before.tentative(false) == claim;
            return before != claim && !is_granted;
        }
        if !is_alone {
            self.contested.insert(Arc::clone(name));
        }
        self.insert_key(claim.origin(), Key::Name(Arc::clone(name)))
    }

    fn remove_claim(&mut self, name: &str, origin: Creation) {
        if let Some(claims) = self.names.get_mut(name) {
            count_disputed(&mut self.disputed, claims, -1);
            claims.retain(|claim| claim.origin() != origin);
            count_disputed(&mut self.disputed, claims, 1);
            if claims.is_empty() {
                self.names.remove(name);
            } else if claims.len() == 1 {
                self.contested.remove(name);
            }
        }
    }
}

/// Adds `step` to the count of each node that has a tentative one among the claims to a name, if
/// there are several. A claim that a stopping node offers does not count.
fn count_disputed(counts: &mut SortedMap<Creation, isize>, claims: &[Claim], step: isize) {
    if claims.len() < 2 || claims.iter().filter(|claim| !claim.is_offered()).count() < 2 {
        return;
    }
    for claim in claims.iter().filter(|claim| claim.is_tentative()) {
        let count = counts.entry(claim.origin()).or_default();
        *count += step;
        if *count == 0 {
            counts.remove(&claim.origin());
        }
    }
}
