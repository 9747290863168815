//! How a host checks that its node can reach the store, and that the other hosts have the same one.

use std::sync::Arc;
use std::time::Duration;

use noex_core::{Creation, EventKind, ExitReason, LocalNode, report, task};
use noex_gen_server::Context;
use noex_gen_server::durable::NewerFormat;
use noex_gen_server::store::Store;
use tokio::task::JoinHandle;

use super::host_store::{Choice, HostStore, States};
use super::message::Content;
use super::server::{DistributedSupervisor, Posted, Role, local_name};
use super::servers::Servers;
use crate::log_target::HOST as LOG;
use crate::plan::{Input, ItemId};

/// How often a host checks whether its node can still reach the store.
pub(super) const STORE_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Posted to a host when it is time to check its store.
pub(super) struct CheckStore;

impl DistributedSupervisor {
    /// Acts on the store of another host.
    pub(super) fn store_announced(&mut self, from: Creation, other: HostStore, cx: &Context<Self>) {
        let id = other.id;
        self.hosts.set_store(from, other);
        let Some((store, choice)) = self.servers.store().zip(self.choose_store(from)) else {
            return;
        };
        store.note_other(cx.node(), from, id);
        match choice {
            Choice::Same => {}
            Choice::Compare => drop(self.compare_stores(store, from, cx)),
            Choice::Other => store.lose_against(cx.node(), from, Arc::clone(&self.name)),
            Choice::Own => {
                let (supervisor, other) = (&self.name, cx.node().node_of(from));
                report!(
                    target: LOG, error, cx.node(), EventKind::WrongStore, %supervisor, other?,
                    "another node runs the same durable servers with another store: that node \
                     stops running them; give all nodes the same PostgreSQL database"
                );
                self.overrule(from, cx);
            }
        }
    }

    /// Tells the host on `asker`, which has this stalled `lease`, if this node can write and read.
    pub(super) fn probe_for(&mut self, asker: Creation, lease: u64, cx: &Context<Self>) {
        let Some(store) = self.store_of(asker).cloned() else {
            return;
        };
        let (node, host) = (cx.node().clone(), cx.pid());
        self.tasks.spawn(async move {
            if store.probe().await {
                Posted::Probed(asker, lease).post(&node, host);
            }
        });
    }

    pub(super) fn give_to_newer_host(
        &mut self,
        NewerFormat { item, format, .. }: NewerFormat,
        cx: &Context<Self>,
    ) {
        let is_member = |node: &Creation| self.placement.is_host(*node);
        let to = self.hosts.able_to_load(&item, format).find(is_member);
        if let Some(to) = to {
            self.handle(Input::Unloadable { item, to }, cx);
        }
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
            .check_not_lost(&self.name)
            .map_err(ExitReason::error)?;
        let is_member = |node: &Creation| self.placement.is_host(*node);
        // Repeat the messages that may have been lost.
        for node in self.hosts.nodes().filter(is_member) {
            if !self.hosts.has_sent_items(node) {
                self.send(node, Content::Introduce, cx);
            }
            self.overrule(node, cx);
        }
        if let Some(lease) = store.overdue_lease().or_else(|| store.stalled_lease()) {
            let turn = cx.node().uptime().div_duration_f64(STORE_CHECK_INTERVAL) as usize;
            for node in self.hosts.to_ask(turn, is_member) {
                self.send(node, Content::LeaseOverdue(lease), cx);
            }
        }
        let group = local_name(&self.name);
        match (self.role, store.is_cut_off()) {
            (Role::Active, true) => {
                self.role = Role::CutOff;
                self.registry.leave(&group, cx.pid());
                self.handle(Input::Stop, cx);
            }
            (Role::CutOff, false) => {
                self.role = Role::Active;
                self.registry
                    .join(&group, cx.pid())
                    .map_err(ExitReason::error)?;
                self.handle(Input::Resume, cx);
            }
            (Role::Active, false) | (Role::CutOff, true) | (Role::Stopping, _) => {}
        }
        Ok(())
    }

    /// Returns a future that compares this node's store with those of the running hosts. If one of
    /// them has the wrong store, its servers have ended before the program calls them.
    pub(super) fn compare_at_start(
        &self,
        cx: &Context<Self>,
    ) -> impl Future<Output = Result<(), ExitReason>> + use<> {
        let store = self
            .servers
            .store()
            .filter(|_| self.hosts.own_store.is_some());
        let (store, name) = (store.cloned(), Arc::clone(&self.name));
        let mut comparisons = Vec::new();
        if let Some(store) = &store {
            store.add_host(&self.name, self.servers.states());
            let compare = |other| self.compare_stores(store, other, cx);
            comparisons.extend(self.hosts.nodes().map(compare));
        }
        async move {
            for compared in comparisons {
                compared.await.map_err(ExitReason::error)?;
            }
            let Some(store) = store else { return Ok(()) };
            store.check_not_lost(&name).map_err(ExitReason::error)?;
            let checked = Box::pin(store.check_other_clusters(&name)).await;
            checked.map_err(ExitReason::error)
        }
    }

    /// Returns this node's store, unless the host on `node` has another one.
    pub(super) fn store_of(&self, node: Creation) -> Option<&Store> {
        self.servers
            .store()
            .filter(|_| !self.hosts.has_other_store(node))
    }

    fn choose_store(&self, other: Creation) -> Option<Choice> {
        let states = match self.servers.store()? {
            store if store.had_states() => States::Found,
            store if store.has_states() => States::New,
            _empty => States::None,
        };
        self.hosts.choose_store(states, other)
    }

    /// Stops the host on `other`, if it is of an old release and its store has lost.
    fn overrule(&self, other: Creation, cx: &Context<Self>) {
        if let Some(own) = &self.hosts.own_store
            && self.choose_store(other) == Some(Choice::Own)
        {
            self.send(other, Content::Store(own.overruling()), cx);
        }
    }

    /// Compares the stores of this node and of `other` in a task, which ends after a time-out.
    fn compare_stores(&self, store: &Store, other: Creation, cx: &Context<Self>) -> JoinHandle<()> {
        let (store, node, name) = (store.clone(), cx.node().clone(), Arc::clone(&self.name));
        task::spawn(cx.node(), async move {
            store.compare_hosts(&node, other, name).await;
        })
    }
}

/// Describes the store of `servers`. Returns `None` unless some of them are durable.
pub(super) fn store_of_servers(servers: &dyn Servers, node: &LocalNode) -> Option<HostStore> {
    let backend = servers.store()?.backend();
    let with_format = |item: ItemId| servers.format(&item).map(|format| (item, format));
    let formats = servers
        .items()
        .into_iter()
        .filter_map(with_format)
        .collect();
    HostStore::new(
        backend.id(),
        backend.is_shared(),
        node.wall_clock(),
        formats,
    )
}
