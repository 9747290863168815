//! How a host checks that its node can reach the store, and that the other hosts have the same one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use noex_core::log::Escaped;
use noex_core::mailbox::Info;
use noex_core::{Creation, ExitReason, LocalNode, task};
use noex_durable::{Conflicts, NewerFormat, OtherStore, Store};
use noex_gen_server::Context;
use tokio::task::JoinHandle;

use super::host_store::HostStore;
use super::message::Content;
use super::server::{DistributedSupervisor, Posted, Role};
use super::servers::Servers;
use crate::clock::now;
use crate::plan::{Input, ItemId, Tier};

/// How often a host checks whether its node can still reach the store.
const STORE_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Posted to a host when it is time to check its store.
pub(super) struct CheckStore;

impl DistributedSupervisor {
    /// Acts on the store of another host.
    pub(super) fn store_announced(&mut self, from: Creation, other: HostStore, cx: &Context<Self>) {
        let id = other.id;
        self.hosts.set_store(from, other);
        let Some(store) = self.durable_store().cloned() else {
            return;
        };
        store.conflicts().note_other(cx.node(), from, id);
        if !store.conflicts().is_used_by(cx.node(), from) {
            drop(self.compare_stores(store.conflicts(), from, cx.node()));
        }
    }

    /// Tells the host on `asker`, which has this stalled `lease`, if this node can write and read.
    pub(super) fn probe_for(&mut self, asker: Creation, lease: u64, cx: &Context<Self>) {
        let Some(store) = self.store_of(asker, cx).cloned() else {
            return;
        };
        let node = cx.node().clone();
        let host = cx.pid();
        self.tasks.spawn(async move {
            if store.leases().probe().await {
                Posted::Probed(asker, lease).post(&node, host);
            }
        });
    }

    /// Hands over an item to a host that can load one of its states, and tells its server.
    pub(super) fn give_to_newer_host(&mut self, request: NewerFormat, cx: &Context<Self>) {
        let is_moving = self.pass_on(request.item, request.format, cx);
        // A host that has not introduced itself yet may be able to load it.
        let is_unknown = |node| self.placement.is_host(node) && !self.hosts.has_sent_items(node);
        let may_move = is_moving || self.hosts.nodes().any(is_unknown);
        let _server_has_ended = request.may_move.send(may_move);
    }

    /// Hands over the items that have waited for a newer host, if there is one now. A child would
    /// otherwise wait for its next restart.
    pub(super) fn retry_unloadable(&mut self, cx: &Context<Self>) {
        for (item, format) in std::mem::take(&mut self.hosts.unloadable) {
            self.pass_on(item, format, cx);
        }
    }

    /// Posts the next [`CheckStore`] when it is due.
    pub(super) fn check_store_later(&mut self, cx: &Context<Self>) {
        let node = cx.node().clone();
        let host = cx.pid();
        self.tasks.spawn(async move {
            node.sleep_or_rest(STORE_CHECK_INTERVAL).await;
            node.post(host, Info::Other(Box::new(CheckStore)));
        });
    }

    /// Checks the connection to the store. If this node can't renew, read or write while other
    /// hosts can, hands over the items to those hosts. If no host can use the store, all items stay
    /// where they are.
    pub(super) fn check_store(&mut self, cx: &Context<Self>) -> Result<(), ExitReason> {
        let store = self
            .servers
            .store()
            .expect("only hosts with a store check it");
        store
            .conflicts()
            .check_host(&self.name)
            .map_err(ExitReason::error)?;

        let is_member = |node: &Creation| self.placement.is_host(*node);
        // Repeat the messages that may have been lost.
        for node in self.hosts.nodes().filter(is_member) {
            if !self.hosts.has_sent_items(node) {
                self.send(node, Content::Introduce, cx);
            }
        }

        if let Some(lease) = store
            .leases()
            .overdue_lease()
            .or_else(|| store.leases().stalled_lease())
        {
            let turn = cx.node().uptime().div_duration_f64(STORE_CHECK_INTERVAL) as usize;
            for node in self.hosts.to_ask(turn, is_member) {
                self.send(node, Content::LeaseOverdue(lease), cx);
            }
        }

        match (self.role, store.leases().is_cut_off()) {
            (Role::Active, true) => {
                self.role = Role::CutOff;
                self.leave_groups(cx);
                self.handle(Input::Stop, cx);
            }
            (Role::Unproven, false) if !self.try_admission(store.conflicts(), cx.node()) => {}
            (Role::CutOff | Role::Unproven, false) => {
                self.role = Role::Active;
                self.placement.handle_input(Input::Resume, now());
                self.apply_share(cx).map_err(ExitReason::error)?;
                self.perform(cx);
            }
            (Role::Active, false) | (Role::CutOff | Role::Unproven, true) | (Role::Stopping, _) => {
            }
        }
        Ok(())
    }

    /// Returns a future that compares this node's store with those of the running hosts, and looks
    /// for another cluster in it. If the other nodes and the store answer in time, the wrong servers
    /// have ended before the program calls them. Otherwise the checks continue after the start.
    ///
    /// Also joins the nodes in the store that run the same items. Only then does it tell the store
    /// which items it leaves to a better side of a network partition.
    pub(super) fn compare_at_start(
        &self,
        cx: &Context<Self>,
    ) -> impl Future<Output = Result<(), ExitReason>> + use<> {
        let name = Arc::clone(&self.name);
        let node = cx.node().clone();
        let pid = cx.pid();
        let store = self.servers.store().cloned();
        let items = self.servers.items();
        let is_dynamic = self.servers.is_dynamic();

        let checks = self.durable_store().map(|store| {
            let states = self.servers.states().into();
            let added = store
                .conflicts()
                .add_host(cx.node(), cx.pid(), Arc::clone(&name), states);
            let compare = |other| self.compare_stores(store.conflicts(), other, cx.node());
            let comparisons: Vec<_> = self.hosts.nodes().map(compare).collect();
            (added, comparisons)
        });

        async move {
            let Some(store) = store else {
                return Ok(());
            };
            if let Some((added, comparisons)) = checks {
                added.await;
                for compared in comparisons {
                    compared.await.map_err(ExitReason::error)?;
                }
            }

            store.conflicts().join_rivals(&node, &items).await;
            store
                .conflicts()
                .add_items(&node, pid, Arc::clone(&name), items.into_iter().collect());
            if is_dynamic {
                store
                    .conflicts()
                    .add_dynamic_items(&node, pid, Arc::clone(&name));
            }
            store
                .conflicts()
                .check_host(&name)
                .map_err(ExitReason::error)
        }
    }

    /// Returns this node's store, unless the host on `node` has another one, or may have a copy.
    pub(super) fn store_of(&self, node: Creation, cx: &Context<Self>) -> Option<&Store> {
        let may_be_copy = matches!(
            self.servers.store()?.conflicts().store_of(cx.node(), node),
            OtherStore::Asked | OtherStore::Unproven | OtherStore::Copy
        );
        if may_be_copy || self.hosts.has_other_store(node) {
            None
        } else {
            self.servers.store()
        }
    }

    /// Returns `false`, and remembers the item, if no host can load a state with this format.
    fn pass_on(&mut self, item: ItemId, format: u32, cx: &Context<Self>) -> bool {
        let choose = |tier| {
            let is_in_tier = |node: &Creation| self.placement.tier_of(*node) == Some(tier);
            self.hosts.choose_to_load(&item, format, is_in_tier)
        };
        let tiers = [Tier::Ordinary, Tier::AboveZero, Tier::Zero];
        let Some(to) = tiers.into_iter().find_map(choose) else {
            self.hosts.unloadable.insert(item, format);
            return false;
        };
        noex_core::debug!(
            item = %Escaped(&item), format, "state has a newer format: passing it on"
        );
        self.handle(Input::Unloadable { item, to }, cx);
        true
    }

    /// Returns this node's store, if the host has durable servers.
    fn durable_store(&self) -> Option<&Store> {
        if self.hosts.own_store.is_some() {
            self.servers.store()
        } else {
            None
        }
    }

    /// Compares the stores of this node and of `other` in a task, which ends after a time-out.
    pub(super) fn compare_stores(
        &self,
        conflicts: &Conflicts,
        other: Creation,
        node: &LocalNode,
    ) -> JoinHandle<()> {
        let conflicts = conflicts.clone();
        let own = node.clone();
        let name = Arc::clone(&self.name);
        task::spawn_vital(node, "store conflicts", async move {
            conflicts.compare_hosts(&own, other, name).await;
        })
    }
}

/// Describes the store of `servers`. Returns `None` unless some of them are durable.
pub(super) fn store_of_servers(servers: &dyn Servers) -> Option<HostStore> {
    let backend = servers.store()?.backend();
    if servers.is_dynamic() {
        return Some(HostStore::without_formats(backend.id()));
    }
    let mut formats = BTreeMap::new();
    for item in servers.items() {
        if let Some(format) = servers.format(&item) {
            formats.insert(item, format);
        }
    }
    HostStore::new(backend.id(), formats)
}
