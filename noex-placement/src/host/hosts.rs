//! Pure: `Hosts`, what a host knows about the hosts of the same name on other nodes.

use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::fast::FixedState;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{Creation, Pid};

use super::host_store::HostStore;
use crate::plan::{Input, ItemId, Runnable};

/// The number of other hosts that each check of the store asks about this node's overdue lease.
const ASKED_HOSTS: usize = 3;

/// The hosts on other nodes, including those that are stopping.
#[derive(Debug, Default)]
pub(super) struct Hosts {
    /// The id of this node's store, if the servers of this host depend on it.
    store_id: Option<u64>,
    /// What this host tells the others about its store. `None` unless it has durable servers.
    pub(super) own_store: Option<HostStore>,
    pids: SortedMap<Creation, Pid>,
    /// The items that each host can run. They can arrive before the event that it has joined.
    items: SortedMap<Creation, Runnable>,
    /// The stores of the hosts that have durable servers.
    stores: SortedMap<Creation, HostStore>,
    /// The hosts that have a share, each with the number of slots that it covers.
    pub(super) shares: SortedMap<Pid, u16>,
    /// The hosts that have sent a message.
    heard: SortedSet<Creation>,
    /// The items of this host with a state that no host could load, with its format number.
    pub(super) unloadable: SortedMap<ItemId, u32>,
}

impl Hosts {
    pub(super) fn new(store_id: Option<u64>, own_store: Option<HostStore>) -> Self {
        Self {
            store_id,
            own_store,
            ..Self::default()
        }
    }

    /// Adds a host that has joined the group, and forgets those on nodes that are down.
    pub(super) fn joined(&mut self, host: Pid, is_up: impl Fn(Creation) -> bool) {
        self.pids.retain(|node, _| is_up(*node));
        self.items.retain(|node, _| is_up(*node));
        self.stores.retain(|node, _| is_up(*node));
        self.heard.retain(|node| is_up(*node));
        self.pids.insert(host.creation(), host);
    }

    /// Adds the sender of a message, unless its node has a host. It may have left the group.
    pub(super) fn heard_from(&mut self, node: Creation, host: Pid) {
        self.pids.entry(node).or_insert(host);
    }

    pub(super) fn set_heard(&mut self, node: Creation) {
        self.heard.insert(node);
    }

    pub(super) fn set_items(&mut self, node: Creation, items: Vec<ItemId>) {
        self.items
            .insert(node, Runnable::Listed(items.into_iter().collect()));
    }

    pub(super) fn set_all_items(&mut self, node: Creation) {
        self.items.insert(node, Runnable::All);
    }

    pub(super) fn set_store(&mut self, node: Creation, store: HostStore) {
        self.stores.insert(node, store);
    }

    pub(super) fn pid(&self, node: Creation) -> Option<Pid> {
        self.pids.get(&node).copied()
    }

    /// Returns the pid of the host on `node`, if that host has sent a message.
    pub(super) fn pid_if_heard(&self, node: Creation) -> Option<Pid> {
        if self.is_heard(node) {
            self.pid(node)
        } else {
            None
        }
    }

    pub(super) fn is_heard(&self, node: Creation) -> bool {
        self.heard.contains(&node)
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = Creation> + Clone {
        self.pids.keys().copied()
    }

    pub(super) fn has_sent_items(&self, node: Creation) -> bool {
        self.items.contains_key(&node)
    }

    pub(super) fn has_other_store(&self, node: Creation) -> bool {
        match (self.store_id, self.stores.get(&node)) {
            (Some(own), Some(other)) => own != other.id,
            _ => false,
        }
    }

    /// Whether the host on `node` can say if it can load a state of this node's store.
    pub(super) fn tries_states(&self, node: Creation) -> bool {
        let store = self.stores.get(&node);
        store.is_some_and(|store| store.tries_states) && !self.has_other_store(node)
    }

    /// Returns the inputs that tell the placement what the host on `node` can run: nothing if it
    /// has another store, and an item only as the last choice if it has an older format for it.
    pub(super) fn inputs_about(&self, node: Creation) -> Vec<Input> {
        let Some(items) = self.items.get(&node) else {
            return Vec::new();
        };
        if self.has_other_store(node) {
            let items = SortedSet::new();
            return vec![Input::HostItems { node, items }];
        }

        let mut inputs = Vec::new();
        if let Some(own_store) = &self.own_store {
            for (item, format) in own_store.formats() {
                if self.format_on(node, item) < Some(format) && items.contains(item) {
                    inputs.push(Input::StateRefused {
                        item: Arc::clone(item),
                        by: node,
                    });
                }
            }
        }

        // Without a list, the placement assumes that the host can run all items.
        if let Runnable::Listed(items) = items {
            inputs.push(Input::HostItems {
                node,
                items: items.clone(),
            });
        }
        inputs
    }

    /// Chooses a member that can load a stored state of `item` with this format number. Different
    /// items are spread over these members.
    pub(super) fn choose_to_load(
        &self,
        item: &str,
        format: u32,
        is_member: impl Fn(&Creation) -> bool,
    ) -> Option<Creation> {
        let is_able = |node: &Creation| {
            self.format_on(*node, item) >= Some(format) && !self.has_other_store(*node)
        };
        self.stores
            .keys()
            .copied()
            .filter(is_able)
            .filter(is_member)
            .max_by_key(|node| FixedState::default().hash_one((item, node)))
    }

    /// Returns the hosts to ask about an overdue lease, so that successive turns ask all members.
    pub(super) fn to_ask(
        &self,
        turn: usize,
        is_member: impl Fn(&Creation) -> bool + Clone,
    ) -> impl Iterator<Item = Creation> {
        let first = turn * ASKED_HOSTS % self.pids.len().max(1);
        self.nodes()
            .filter(is_member)
            .cycle()
            .skip(first)
            .take(ASKED_HOSTS)
    }

    fn format_on(&self, node: Creation, item: &str) -> Option<u32> {
        self.stores.get(&node)?.format(item)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn node(number: u64) -> Creation {
        Creation::from_bits(number)
    }

    fn store(id: u64, format: u32) -> HostStore {
        HostStore::new(id, [("x".into(), format)].into()).unwrap()
    }

    /// Returns a list with the hosts 1 to `count`. This host has the store 7, and the format 1.
    fn hosts(count: u64) -> Hosts {
        let mut hosts = Hosts::new(Some(7), Some(store(7, 1)));
        for number in 1..=count {
            hosts.joined(Pid::new(node(number), 1), |_| true);
        }
        hosts
    }

    #[test]
    fn what_a_host_can_run_depends_on_its_store_and_its_format() {
        for (other, expected) in [
            (Some(store(7, 1)), "runs 1"),
            (Some(store(7, 2)), "runs 1"),
            (Some(store(7, 0)), "refuses x, runs 1"),
            (None, "refuses x, runs 1"),
            (Some(store(8, 1)), "runs 0"),
        ] {
            let mut hosts = hosts(1);
            if let Some(other) = other {
                hosts.set_store(node(1), other);
            }
            assert!(hosts.inputs_about(node(1)).is_empty());
            hosts.set_items(node(1), vec!["x".into()]);
            let inputs = hosts.inputs_about(node(1)).into_iter();
            let texts = inputs.map(|input| match input {
                Input::StateRefused { item, .. } => format!("refuses {item}"),
                Input::HostItems { items, .. } => format!("runs {}", items.len()),
                other => format!("{other:?}"),
            });
            assert_eq!(texts.collect::<Vec<_>>().join(", "), expected);
        }
    }

    #[test]
    fn a_join_keeps_earlier_messages_and_forgets_nodes_that_are_down() {
        let mut hosts = hosts(1);
        hosts.set_items(node(1), Vec::new());
        hosts.set_items(node(2), Vec::new());
        hosts.joined(Pid::new(node(2), 1), |other| other != node(1));
        assert!(hosts.nodes().eq([node(2)]));
        assert!(hosts.has_sent_items(node(2)) && !hosts.has_sent_items(node(1)));
    }

    #[test]
    fn a_late_message_of_an_ended_host_does_not_replace_its_successor() {
        let mut hosts = hosts(0);
        let [ended, next] = [1, 2].map(|serial| Pid::new(node(1), serial));
        hosts.heard_from(node(1), ended);
        assert_eq!(hosts.pid(node(1)), Some(ended));
        hosts.joined(next, |_| true);
        hosts.heard_from(node(1), ended);
        assert_eq!(hosts.pid(node(1)), Some(next));
    }

    #[test]
    fn a_state_can_be_loaded_with_its_format_or_a_newer_one() {
        let mut hosts = hosts(4);
        for format in 1..=3_u32 {
            hosts.set_store(node(format.into()), store(7, format));
        }
        let chosen = |except| hosts.choose_to_load("x", 2, |host| *host != node(except));
        assert_eq!([chosen(2), chosen(3)], [Some(node(3)), Some(node(2))]);
        assert_eq!(hosts.choose_to_load("x", 4, |_| true), None);
    }

    #[test]
    fn all_members_are_asked_in_turn() {
        let hosts = hosts(8);
        let is_member = |host: &Creation| *host != node(1);
        let asked = (0..3).flat_map(|turn| hosts.to_ask(turn, is_member));
        assert!(
            SortedSet::from_iter(asked)
                .into_iter()
                .eq((2..=8).map(node))
        );
        assert_eq!(hosts.to_ask(5, |_| false).count(), 0);
    }
}
