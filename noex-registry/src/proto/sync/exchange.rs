//! Pure: how the machine handles messages from other registries, and fetches what it missed.
//!
//! A comparison does not begin with all versions, because each node of an idle cluster would keep
//! sending a list of all members. The entries of a node that comes up are fetched from a neighbour,
//! because a node that starts would otherwise need a session with every other one. A neighbour that
//! has missed the partition has an old copy, which is visible until the newer version arrives.

use std::sync::Arc;

use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{Creation, Pid};

use super::message::{
    Answer, Change, Confirm, Delta, Fetch, Message, State, Summary, Unregister, Versions,
};
use super::origins::Part;
use super::versions::sum_of;
use crate::proto::entries::entry::{Entry, Key};
use crate::proto::entries::local_entries::Urgency;
use crate::proto::entries::node_pid::is_node_pid;
use crate::proto::event::{Now, Output};
use crate::proto::machine::Machine;
use crate::proto::names::sharing::Sharing;

impl Machine {
    pub(in crate::proto) fn handle_message(&mut self, from: Creation, message: Message, now: Now) {
        if !matches!(message, Message::Delta(_) | Message::SlotDelta(..)) {
            self.share();
        }

        match message {
            Message::Delta(delta) => self.handle_delta(from, delta, now),
            Message::State(part) => self.handle_state(from, part, now),
            Message::SlotDelta(delta, records) => {
                if let Some(delta) = delta.expanded(&records) {
                    self.handle_delta(from, delta, now);
                }
            }
            Message::SlotState(part, records) => {
                if let Some(part) = part.expanded(&records) {
                    self.handle_state(from, part, now);
                }
            }
            Message::Fetch(Fetch { origin, after }) => self.send_state(from, origin, after),
            Message::Summary(summary) => {
                if summary.is_starting || summary.sum != sum_of(self.versions()) {
                    let versions = self.versions().collect();
                    self.send_versions(from, versions, Some(summary.pauses));
                }
            }
            Message::Versions(versions) => self.handle_versions(from, versions, now),
            Message::Unregister(Unregister { name, pid }) => {
                let own = self.table.claim(&name, self.me);
                if own.is_some_and(|claim| claim.pid == pid) {
                    self.unregister_local(name);
                }
            }
            Message::Confirm(Confirm {
                version,
                round: Some(round),
            }) => self.asking.asked_by(from, round, version),
            Message::Confirm(Confirm { version, .. }) => {
                self.origins.request_confirmation(from, version);
                self.confirm(from);
            }
            Message::Confirmed(Confirm { version, .. }) => self.confirmed(from, version),
            Message::Answer(Answer { round, version }) => self.answered(from, round, version),
        }
    }

    /// Removes the entries of a process of another node, before the delta that does so has arrived.
    pub(in crate::proto) fn remote_process_ended(&mut self, pid: Pid, version: u64, now: Now) {
        let origin = pid.creation();
        if origin == self.me || is_node_pid(pid) {
            return;
        }
        // The node is up, because it has a session. That input may still be on its way.
        self.origins.up(origin, now.at);
        self.origins.process_ended(pid, version);
        for entry in self.table.entries_of_process(pid) {
            self.insert_ended(&entry);
        }
    }

    /// Repeats a fetch that was not answered. Retries alternate between the node that owns the
    /// entries and a neighbour.
    pub(in crate::proto) fn retry_fetch(&mut self, origin: Creation, attempts: u32) {
        let neighbour = if attempts.is_multiple_of(2) {
            self.neighbours.next_in_turn()
        } else {
            None
        };
        self.send_fetch(neighbour.unwrap_or(origin), origin, None);
    }

    /// Sends a delta to these nodes, with its slots in records.
    pub(super) fn send_delta(&mut self, to: Vec<Creation>, delta: &Delta) {
        let is_withheld = delta.origin == self.me && self.sharing == Sharing::Withheld;
        if is_withheld || to.is_empty() {
            return;
        }
        let message = match delta.with_records() {
            Some(message) => message,
            None => Message::Delta(delta.clone()),
        };
        self.outputs.push_back(Output::Flood { to, message });
    }

    pub(in crate::proto) fn send_summary(&mut self, to: Creation) {
        let sum = sum_of(self.versions());
        let is_starting = self.initial_sync.is_some();
        let message = Message::Summary(Summary {
            sum,
            is_starting,
            pauses: self.pauses,
        });
        self.outputs.push_back(Output::Send { to, message });
    }

    /// Sends a list of versions to the node `to`. When replying to a `Summary` with all known
    /// versions, pass that summary's `pauses` field, which the reply echoes. Otherwise pass `None`.
    pub(in crate::proto) fn send_versions(
        &mut self,
        to: Creation,
        versions: Vec<(Creation, u64)>,
        pauses: Option<u64>,
    ) {
        let message = Message::Versions(Versions {
            versions,
            is_all: pauses.is_some(),
            pauses,
            is_running: self.initial_sync.is_none(),
        });
        self.outputs.push_back(Output::Send { to, message });
    }

    fn send_fetch(&mut self, to: Creation, origin: Creation, after: Option<Key>) {
        let message = Message::Fetch(Fetch { origin, after });
        self.outputs.push_back(Output::Send { to, message });
    }

    /// Returns the known version of each node's entries, including this node's own version.
    fn versions(&self) -> impl Iterator<Item = (Creation, u64)> {
        let own = (self.me, self.local.version());
        self.origins.versions().chain([own])
    }

    /// Handles a new change in the entries of another node. It is forwarded to the neighbours even
    /// if it can't be applied yet.
    fn handle_delta(&mut self, from: Creation, delta: Delta, now: Now) {
        self.send_delta(self.neighbours.except(Some(from)), &delta);
        let origin = delta.origin;
        for delta in self.origins.take_delta(delta, now.at) {
            self.apply(delta);
        }
        self.confirm(origin);
    }

    fn handle_state(&mut self, from: Creation, part: State, now: Now) {
        let state = match self.origins.take_part(part, now.at) {
            Some(Part::Complete(state)) => state,
            Some(Part::More { origin, last }) => return self.send_fetch(from, origin, Some(last)),
            None => return,
        };
        let origin = state.origin;
        let version = state.version;
        let Some(later_deltas) = self.origins.take_state(origin, version) else {
            return;
        };
        self.neighbours
            .announce_later(origin, version, from, now.at);
        self.replace(state);
        for delta in later_deltas {
            self.apply(delta);
        }
        self.confirm(origin);
    }

    /// Handles the versions that the node `from` knows, and fetches the entries for which that node
    /// has a newer version. If its list is complete, replies with the versions that are newer on
    /// this node.
    fn handle_versions(&mut self, from: Creation, versions: Versions, now: Now) {
        if versions.is_all {
            self.record_answer(from, &versions);
        }

        let Versions {
            versions, is_all, ..
        } = versions;
        for (origin, version) in &versions {
            let known = self.origins.version(*origin);
            if known.is_some_and(|known| known < *version) && !self.origins.is_fetching(*origin) {
                self.origins.fetch_started(*origin, now.at);
                self.send_fetch(from, *origin, None);
            }
        }

        if is_all {
            let theirs: SortedMap<Creation, u64> = versions.into_iter().collect();
            let is_newer = |(origin, version): &(Creation, u64)| {
                *version > theirs.get(origin).copied().unwrap_or(0)
            };
            let newer: Vec<(Creation, u64)> = self.versions().filter(is_newer).collect();
            if !newer.is_empty() {
                self.send_versions(from, newer, None);
            }
        }
    }

    /// Applies a delta to the entries of another node.
    fn apply(&mut self, delta: Delta) {
        for change in delta.changes {
            match change {
                Change::Held(entry) => self.insert(delta.origin, &entry),
                Change::Released(key) => self.remove(&key, delta.origin),
            }
        }
    }

    /// Replaces all known entries of another node.
    fn replace(&mut self, state: State) {
        let State {
            origin, entries, ..
        } = state;
        let stay: SortedSet<Key> = entries.iter().map(Entry::key).collect();
        let mut gone = self.table.keys_of(origin);
        gone.retain(|key| !stay.contains(key));
        for key in gone {
            self.remove(&key, origin);
        }
        for entry in entries {
            self.insert(origin, &entry);
        }
    }

    /// Inserts an entry of another node.
    fn insert(&mut self, origin: Creation, entry: &Entry) {
        if !entry.is_of(origin) || origin == self.me || !entry.has_valid_name() {
            return;
        }
        if let Entry::Claim { claim, .. } = entry {
            self.clock.update(claim.history.since());
        }
        if entry
            .process()
            .is_some_and(|pid| self.origins.has_ended(pid))
        {
            return self.insert_ended(entry);
        }
        if entry.value().is_some() && entry.value() != self.table.value(&entry.key()) {
            self.publish_value(entry);
        }
        if self.table.insert(entry) {
            self.publish(&entry.key());
        }
    }

    /// Changes an entry of another node as that node has done when the entry's process ended.
    fn insert_ended(&mut self, entry: &Entry) {
        if let Entry::Claim { name, claim } = entry
            && let Some(host) = claim.host
        {
            let name = Arc::clone(name);
            let claim = claim.with_pid(host);
            self.insert(entry.origin(), &Entry::Claim { name, claim });
        } else {
            self.remove(&entry.key(), entry.origin());
        }
    }

    /// Answers a fetch, unless the requested entries are unknown here.
    pub(in crate::proto) fn send_state(
        &mut self,
        to: Creation,
        origin: Creation,
        after: Option<Key>,
    ) {
        if origin == self.me && self.local.urgency(self.budget) == Some(Urgency::Member) {
            // Otherwise the next delta would repeat joins and leaves that this state contains.
            self.send_changes();
        }
        let Some((_, version)) = self.versions().find(|(known, _)| *known == origin) else {
            return;
        };
        let mut budget = self.budget;
        let mut left = self.table.entries_of(origin, after.as_ref()).peekable();
        let entries = std::iter::from_fn(|| left.next_if(|entry| budget.takes(entry.size())));
        let entries = entries.collect();
        let has_more = left.peek().is_some();
        drop(left);
        let state = State {
            origin,
            version,
            after,
            entries,
            has_more,
        };
        let message = state.with_records().unwrap_or(Message::State(state));
        self.outputs.push_back(Output::Send { to, message });
    }
}
