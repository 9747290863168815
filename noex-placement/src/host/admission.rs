//! How a host keeps its items away from hosts that may have a copy of its store.
//!
//! A new host takes no items until a running one is proven to have the same store. Running hosts can
//! also meet later, so requests and offers between two hosts wait for their own proof.
//!
//! An offer only waits at its sender, and a receiver without the proof refuses it. Otherwise the
//! refusal of a stale offer could count for the next one, whose messages would run twice. A host
//! that stops while it is cut off from the store passes its last messages even to an unproven
//! successor, because they would be lost for certain.

use std::sync::Arc;
use std::time::Duration;

use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{Creation, EventKind, ExitReason, LocalNode, report};
use noex_durable::{Conflicts, Eviction, OtherStore};
use noex_gen_server::Context;
use noex_registry::Registry;
use tokio::time::timeout;

use super::message::Content;
use super::server::{DistributedSupervisor, Posted, Role};
use super::shares::hosts_named;
use crate::clock::now;
use crate::plan::{Input, ItemId};

/// How long the start of a host waits for the proof. After that, the host waits in the background.
const START_DELAY_MAX: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Direction {
    Incoming,
    Outgoing,
}

/// The messages that wait for the proof with one host: the last request in each direction, and the
/// open offers of this host.
pub(super) type HeldMoves = SortedMap<(Direction, Option<ItemId>), Content>;

impl DistributedSupervisor {
    /// Waits a limited time until this host may take items. If it may not, it starts without them.
    pub(super) async fn wait_for_admission(&mut self, node: LocalNode) -> Result<(), ExitReason> {
        let Some(conflicts) = self.conflicts().cloned() else {
            return Ok(());
        };
        let name = Arc::clone(&self.name);
        let registry = Arc::clone(&self.registry);
        let running = || running_hosts(&node, &registry, &name);

        // These may have joined during the start, or be stopping.
        for other in running() {
            if self.hosts.pid(other).is_none() {
                drop(self.compare_stores(&conflicts, other, &node));
            }
        }
        let check = || {
            // The queues of jobs are not a subject of their own.
            if conflicts.refuses_all() {
                return Err(ExitReason::from(Eviction::WrongStore));
            }
            conflicts.check_host(&name).map_err(ExitReason::error)
        };
        let is_decided = || check().is_err() || conflicts.may_join(&node, &running());
        let waited = timeout(START_DELAY_MAX, conflicts.until(is_decided)).await;
        check()?;

        if waited.is_ok() {
            conflicts.set_host_ready(name);
            return Ok(());
        }
        report!(
            warn, node, EventKind::ClaimTaken, host = %name,
            "servers not started yet: the running nodes have not confirmed that they use the same \
             database, and not a copy; check that they can reach theirs, and compare NOEX_STORE"
        );
        self.role = Role::Unproven;
        self.placement.handle_input(Input::Stop, now());
        Ok(())
    }

    /// Returns `true` if a host that has started without the proof may take items now.
    pub(super) fn try_admission(&self, conflicts: &Conflicts, node: &LocalNode) -> bool {
        let running = running_hosts(node, &self.registry, &self.name);
        if !conflicts.may_join(node, &running) {
            return false;
        }
        conflicts.set_host_ready(Arc::clone(&self.name));
        true
    }

    /// Sends or handles a `Pull` or an `Offer`, as soon as the store of the `other` host is known.
    pub(super) fn pass_move(
        &mut self,
        other: Creation,
        direction: Direction,
        content: Content,
        cx: &Context<Self>,
    ) {
        let store = self.other_store(other, cx.node());
        let is_unknown = store.is_some_and(|store| !store.is_known());
        let is_copy = store == Some(OtherStore::Copy);
        match (direction, content) {
            // The sender repeats it. A late answer could be taken for that of its next offer.
            (Direction::Incoming, Content::Offer { item, attempt, .. })
                if is_unknown || is_copy =>
            {
                self.send(other, Content::Refused { item, attempt }, cx);
            }
            (Direction::Outgoing, Content::Offer { item, attempt, .. }) if is_copy => {
                self.offer_refused(item, attempt, cx);
            }
            (_, _) if is_copy => {}
            (_, content) if is_unknown => self.hold_move(other, direction, content, cx),
            (Direction::Incoming, content) => self.handle_content(other, content, cx),
            (Direction::Outgoing, content) => self.send(other, content, cx),
        }
    }

    /// Ends the offer of an item. It must not be sent later, because the next one can have the same
    /// number, and its messages would then be delivered twice.
    pub(super) fn end_offer(&mut self, item: &ItemId) {
        self.transfers.end(item);
        for held in self.held_moves.values_mut() {
            held.remove(&(Direction::Outgoing, Some(Arc::clone(item))));
        }
    }

    /// Passes on the messages that have waited for the store of `other`.
    pub(super) fn release_moves(&mut self, other: Creation, cx: &Context<Self>) {
        let held = self.held_moves.remove(&other).unwrap_or_default();
        if cx.node().node_of(other).is_none() {
            return;
        }
        for ((direction, _), content) in held {
            self.pass_move(other, direction, content, cx);
        }
    }

    /// Returns the store of `other`, if the servers of this host keep anything in theirs.
    fn other_store(&self, other: Creation, node: &LocalNode) -> Option<OtherStore> {
        Some(self.conflicts()?.store_of(node, other))
    }

    fn hold_move(
        &mut self,
        other: Creation,
        direction: Direction,
        content: Content,
        cx: &Context<Self>,
    ) {
        if !self.held_moves.contains_key(&other)
            && let Some(conflicts) = self.conflicts().cloned()
        {
            let node = cx.node().clone();
            let host = cx.pid();
            self.tasks.spawn(async move {
                let is_down = || node.node_of(other).is_none();
                conflicts
                    .until(|| is_down() || conflicts.store_of(&node, other).is_known())
                    .await;
                Posted::StoreKnown(other).post(&node, host);
            });
        }
        let item = match &content {
            Content::Offer { item, .. } => Some(Arc::clone(item)),
            _ => None,
        };
        let held = self.held_moves.entry(other).or_default();
        held.insert((direction, item), content);
    }

    /// Returns `None` unless this host runs durable servers or the queues of jobs.
    fn conflicts(&self) -> Option<&Conflicts> {
        if self.hosts.own_store.is_some() || self.placement.settings.are_workers() {
            Some(self.servers.store()?.conflicts())
        } else {
            None
        }
    }
}

/// Returns the other nodes on which the host `name` accepts items, or still has some.
fn running_hosts(node: &LocalNode, registry: &Registry, name: &str) -> Vec<Creation> {
    let mut nodes = SortedSet::new();
    for host in hosts_named(registry, name) {
        nodes.insert(host.creation());
    }
    for (_, holder) in registry.item_holders(&format!("{name}/")) {
        nodes.insert(holder.node);
    }
    nodes.remove(&node.creation());
    nodes.into_iter().collect()
}
