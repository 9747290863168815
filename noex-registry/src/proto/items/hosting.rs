//! Pure: items, which are names that a host owns for the servers that it runs.
//!
//! A host is a process of a distributed supervisor. It claims an item before it starts the item's
//! server, and keeps the claim while it restarts the server. Other names of this server share the
//! item's claim: their claims have the same age, so that the same node wins all of them.

use std::sync::Arc;
use std::time::Instant;

use noex_core::sorted::SortedSet;
use noex_core::{Creation, Pid};

use super::item_name::SlotName;
use super::probation::{Losses, Probation};
use crate::proto::claim::{Claim, ClaimHistory};
use crate::proto::entries::entry::{Entry, Key};
use crate::proto::entries::node_pid::node_pid;
use crate::proto::entries::table::Standing;
use crate::proto::event::{Now, Output};
use crate::proto::item_table::{HandedOver, Interest, ItemEvent, ItemHolder};
use crate::proto::machine::Machine;

impl Machine {
    /// Claims an item for a host of this node. An item that has a holder is only claimed if the
    /// holder is handing it over to this node. A free item is only claimed if
    /// `can_claim_free_items` returns `true`.
    pub(in crate::proto) fn claim_item(
        &mut self,
        item: Arc<str>,
        host: Pid,
        handed_over: Option<HandedOver>,
        now: Now,
    ) {
        let holder = self.table.winner(&item).copied();
        let history = match (holder, handed_over) {
            (None, None) if self.can_claim_free_items(now.at) => {
                ClaimHistory::new(self.clock.tick(now.wall), self.me)
            }
            (Some(holder), Some(HandedOver { from, history }))
                if holder.origin() == from && history.continues(&holder.history) =>
            {
                history
            }
            _ => return,
        };
        self.items.add_local(Arc::clone(&item));
        let claim = Claim::of_host(host, history);
        self.add_local(Entry::Claim { name: item, claim });
    }

    /// Makes tentative claims to those of `items` that are free.
    pub(in crate::proto) fn ask_for_items(
        &mut self,
        mut items: Vec<Arc<str>>,
        host: Pid,
        now: Now,
    ) {
        if !self.can_claim_free_items(now.at) {
            return;
        }
        items.retain(|item| self.table.winner(item).is_none());
        // Slots share a history, so that they fit into one record. The history of a child must be
        // unique, because it tells which other names belong to the child.
        let of_slots = self.clock.tick(now.wall);
        for name in items {
            let since = if SlotName::parse(&name).is_some() {
                of_slots
            } else {
                self.clock.tick(now.wall)
            };
            let history = ClaimHistory::new(since, self.me);
            self.items.add_local(Arc::clone(&name));
            self.asking.add(Arc::clone(&name), history);
            let claim = Claim::of_host(host, history).tentative(true);
            self.add_local(Entry::Claim { name, claim });
        }
    }

    /// Returns `true` if this node may claim items that appear to have no holder. This is not
    /// allowed while claims of other nodes are still arriving, or while this node is stopping.
    fn can_claim_free_items(&self, now: Instant) -> bool {
        self.initial_sync.is_none() && !self.is_draining && !self.origins.are_arriving(now)
    }

    /// Records that the local process `pid` is the server of an item. Outputs `Refused` instead if
    /// this node no longer owns the item.
    pub(in crate::proto) fn run_item(&mut self, item: Arc<str>, pid: Pid) {
        let claim = if self.items.is_local(&item) {
            self.table.claim(&item, self.me).copied()
        } else {
            None
        };
        let Some(claim) = claim else {
            let holder = self.holder(&item).unwrap_or_else(|| node_pid(self.me));
            self.outputs.push_back(Output::Refused { holder });
            return;
        };
        self.items.server_started(&item, pid);
        self.outputs.push_back(Output::Watch { pid });
        let claim = claim.with_pid(pid);
        self.add_local(Entry::Claim { name: item, claim });
    }

    /// If the process `pid` is the server of an item, returns the claim of the item, which all
    /// names of the server share.
    pub(in crate::proto) fn claim_of_item_run_by(&self, pid: Pid) -> Option<Claim> {
        let item = self.items.run_by(pid)?;
        self.table.claim(item, self.me).copied()
    }

    /// Handles the end of a process. If the process was the server of an item, the item's names are
    /// kept for the next server. If the process was a host, its items are removed.
    pub(in crate::proto) fn item_process_ended(&mut self, pid: Pid) {
        if self.items.remove_host(pid) {
            // The host's claims have already been released together with its other entries. Forget
            // the items that no longer have a claim.
            let released = self
                .items
                .local()
                .filter(|item| self.table.claim(item, self.me).is_none());
            for item in released.cloned().collect::<Vec<_>>() {
                self.forget_item(&item);
            }
            self.unwatch(pid);
        }
        let Some(item) = self.items.server_ended(pid) else {
            return;
        };
        for name in self.items.names_of(&item) {
            self.change_item_claim(name, |claim| claim.with_pid(claim.owner()));
        }
        self.unwatch(pid);
    }

    /// Marks an item as finished, so that calls by its names fail instead of waiting for a restart.
    pub(in crate::proto) fn finish_item(&mut self, item: &Arc<str>) {
        for name in self.items.names_of(item) {
            self.change_item_claim(name, Claim::finished);
        }
    }

    pub(in crate::proto) fn set_probation(&mut self, items: Vec<Arc<str>>, probation: Probation) {
        for item in items {
            if self.items.is_local(&item) {
                self.change_item_claim(item, |claim| claim.with_probation(probation));
            }
        }
    }

    pub(in crate::proto) fn set_losses(&mut self, item: Arc<str>, losses: Losses) {
        if self.items.is_local(&item) {
            self.change_item_claim(item, |claim| claim.with_losses(losses));
        }
    }

    pub(in crate::proto) fn set_runs_once(&mut self, item: Arc<str>) {
        if self.items.is_local(&item) {
            self.change_item_claim(item, Claim::running_once);
        }
    }

    /// Returns the names that [`Self::retire_item`] would retire.
    pub(crate) fn names_to_retire(&self, item: &Arc<str>) -> Vec<Arc<str>> {
        if self.items.is_local(item) || self.table.winner(item).is_none() {
            self.items.names_of(item)
        } else {
            Vec::new()
        }
    }

    /// Retires the names of an item that this node or no node owns.
    pub(in crate::proto) fn retire_item(&mut self, item: &Arc<str>, host: Pid, now: Now) {
        let names = self.names_to_retire(item);
        self.forget_item(item);
        for name in names {
            let history = ClaimHistory::new(self.clock.tick(now.wall), self.me);
            let claim = Claim::retired(host, history);
            self.add_local(Entry::Claim { name, claim });
        }
    }

    pub(crate) fn has_retired(&self, name: &str) -> bool {
        self.table
            .claim(name, self.me)
            .is_some_and(Claim::is_retired)
    }

    /// Marks items as being handed over, so that callers wait for the next holder. Requests a
    /// confirmation from the nodes in `asked`.
    pub(in crate::proto) fn announce_handover(
        &mut self,
        items: &[Arc<str>],
        asked: SortedSet<Creation>,
        request: u64,
    ) {
        for item in items {
            for name in self.items.names_of(item) {
                self.change_item_claim(name, |claim| claim.draining(true));
            }
        }
        self.confirmations.add(request, asked);
    }

    /// Releases an item that this node owns, together with all other names of the item's server.
    pub(in crate::proto) fn release_item(&mut self, item: Arc<str>) {
        let aliases = self.forget_item(&item);
        for name in [item].into_iter().chain(aliases) {
            self.release_local(&Key::Name(name));
        }
    }

    /// Releases a name of this node. Does nothing if the name is an item, because only its
    /// host may release an item.
    pub(in crate::proto) fn unregister_local(&mut self, name: Arc<str>) {
        if self.items.is_local(&name) {
            return;
        }
        let claim = self.table.claim(&name, self.me);
        if claim.is_some_and(|claim| claim.host.is_some()) {
            // Detach the name from its item. Another local process may now register the name, and
            // must not lose it when the item is released.
            self.items.remove_alias(&name);
            self.kept_names.remove(&name);
        }
        self.release_local(&Key::Name(name));
    }

    /// Handles the loss of a name that a host of this node owned.
    pub(in crate::proto) fn item_lost(&mut self, name: &Arc<str>, lost: &Claim, winner: &Claim) {
        let Some(host) = lost.host else {
            return;
        };
        if self.kept_names.remove(name)
            && let Some(worker) = lost.process()
        {
            self.evict(name, worker, winner.pid);
        }
        if !self.items.is_local(name) {
            return self.alias_lost(name, lost, winner);
        }
        self.release_kept_names(name, Some(winner.pid));
        for alias in self.forget_item(name) {
            self.release_local(&Key::Name(alias));
        }
        if lost.is_tentative() {
            return;
        }
        let event = ItemEvent::Lost {
            item: Arc::clone(name),
            winner: winner.pid,
            was_handed_over: winner.history.continues(&lost.history),
        };
        self.outputs.push_back(Output::NotifyHost { host, event });
        if let Some(pid) = lost.process() {
            let winner = winner.pid;
            self.outputs.push_back(Output::EvictServer { pid, winner });
        }
    }

    /// Stops the server of an item if a plain process has won one of its other names. The item
    /// itself is not contested then, so the server would run on as a second copy.
    fn alias_lost(&mut self, name: &Arc<str>, lost: &Claim, winner: &Claim) {
        if winner.host.is_some() {
            return;
        }
        self.items.remove_alias(name);
        if !lost.is_draining() && self.items.run_by(lost.pid).is_some() {
            self.evict(name, lost.pid, winner.pid);
        }
    }

    /// Records the holder of an item. Returns `true` if the name belonged to an item before.
    pub(in crate::proto) fn publish_item(&mut self, name: &Arc<str>, standing: &Standing) -> bool {
        let winner = standing
            .winner
            .filter(|claim| claim.host.is_some() && !claim.is_retired());
        let holder = winner.map(|claim| ItemHolder {
            node: claim.origin(),
            is_draining: claim.is_draining(),
            is_arriving: standing.has_predecessor,
            is_finished: claim.is_finished,
            probation: claim.probation,
            losses: claim.losses,
            runs_once: claim.runs_once,
        });
        self.items.set_holder(name, holder).is_some()
    }

    /// Posts the collected changes of items to their hosts.
    pub(in crate::proto) fn notify_hosts(&mut self) {
        for (host, event) in self.items.take_events() {
            self.outputs.push_back(Output::NotifyHost { host, event });
        }
    }

    pub(in crate::proto) fn watch_items(&mut self, host: Pid, interest: Interest) {
        self.watch(host);
        self.items.add_host(host, interest);
    }

    /// Forgets an item of this node. Returns the other names of its server.
    fn forget_item(&mut self, item: &str) -> SortedSet<Arc<str>> {
        self.release_kept_names(item, None);
        let Some(local) = self.items.remove_local(item) else {
            return SortedSet::new();
        };
        if let Some(process) = local.process {
            self.unwatch(process);
        }
        local.aliases
    }

    fn change_item_claim(&mut self, name: Arc<str>, change: impl Fn(Claim) -> Claim) {
        if let Some(claim) = self.table.claim(&name, self.me) {
            let claim = change(*claim);
            self.add_local(Entry::Claim { name, claim });
        }
    }
}
