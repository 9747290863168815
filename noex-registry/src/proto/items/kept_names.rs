//! Pure: kept names, which an item owns for the workers below its server.
//!
//! A kept name shares the history of its item's claim, but has a process of its own. It is never
//! marked as draining, because the workers of a stopping tree still call each other.

use std::sync::Arc;

use noex_core::Pid;
use noex_core::sorted::{SortedMap, SortedSet};

use crate::proto::claim::{Claim, ClaimHistory};
use crate::proto::entries::entry::{Entry, Key};
use crate::proto::event::{Now, Output};
use crate::proto::machine::Machine;

/// A change of the kept names of an item of this node.
#[derive(Debug)]
pub(crate) enum KeptChange {
    /// Claim the names before their workers start.
    Claim,
    /// The item keeps the names if this process registers them.
    Expect(Pid),
    /// Whether calls to the names fail while they have no process. The next process ends that.
    RefuseCalls(bool),
    /// Make messages to the names fail, and let any process take them.
    Retire,
    /// Remove the claims of the names if they are still retired.
    Forget,
}

/// The kept names of this node.
#[derive(Debug, Default)]
pub(crate) struct KeptNames {
    item_by_name: SortedMap<Arc<str>, Arc<str>>,
    names_by_item: SortedMap<Arc<str>, SortedSet<Arc<str>>>,
    workers: SortedMap<Pid, Worker>,
}

/// A running process whose names an item keeps.
#[derive(Debug)]
struct Worker {
    item: Arc<str>,
    names: Vec<Arc<str>>,
}

impl KeptNames {
    fn insert(&mut self, item: &Arc<str>, name: &Arc<str>) {
        self.item_by_name.insert(Arc::clone(name), Arc::clone(item));
        let names = self.names_by_item.entry(Arc::clone(item)).or_default();
        names.insert(Arc::clone(name));
    }

    /// Returns `true` if the name was kept.
    pub(in crate::proto) fn remove(&mut self, name: &str) -> bool {
        let Some(item) = self.item_by_name.remove(name) else {
            return false;
        };
        if let Some(names) = self.names_by_item.get_mut(&item) {
            names.remove(name);
        }
        true
    }

    pub(in crate::proto) fn is_worker(&self, pid: Pid) -> bool {
        self.workers.contains_key(&pid)
    }

    fn is_kept_by(&self, item: &Arc<str>, name: &str) -> bool {
        self.item_by_name.get(name) == Some(item)
    }
}

impl Machine {
    pub(in crate::proto) fn change_kept_names(
        &mut self,
        item: Arc<str>,
        names: Vec<Arc<str>>,
        change: &KeptChange,
        now: Now,
    ) {
        match *change {
            KeptChange::Claim => {
                for name in names {
                    self.claim_kept_name(&item, &name, None);
                }
            }
            KeptChange::Expect(pid) => {
                self.watch(pid);
                self.kept_names.workers.insert(pid, Worker { item, names });
            }
            KeptChange::RefuseCalls(refuses_calls) => {
                for name in names {
                    if self.kept_names.is_kept_by(&item, &name)
                        && let Some(mut claim) = self.table.claim(&name, self.me).copied()
                        && claim.refuses_calls != refuses_calls
                    {
                        claim.refuses_calls = refuses_calls;
                        self.add_local(Entry::Claim { name, claim });
                    }
                }
            }
            KeptChange::Retire => {
                for name in names {
                    self.retire(&item, name, now);
                }
            }
            KeptChange::Forget => {
                for name in names {
                    let claim = self.table.claim(&name, self.me);
                    if claim.is_some_and(Claim::is_retired) {
                        self.release_local(&Key::Name(name));
                    }
                }
            }
        }
    }

    /// Gives a kept name to `pid`. Returns `false` if the usual rules for names apply instead.
    pub(in crate::proto) fn register_kept_name(&mut self, name: &Arc<str>, pid: Pid) -> bool {
        match self.kept_names.workers.get(&pid) {
            Some(worker) if worker.names.contains(name) => {
                let item = Arc::clone(&worker.item);
                self.claim_kept_name(&item, name, Some(pid))
            }
            Some(_) | None => false,
        }
    }

    /// If `pid` was a worker, keeps its names for its next process.
    pub(in crate::proto) fn worker_ended(&mut self, pid: Pid) {
        let Some(worker) = self.kept_names.workers.remove(&pid) else {
            return;
        };
        for name in worker.names {
            if let Some(claim) = self.table.claim(&name, self.me)
                && claim.pid == pid
            {
                let claim = claim.with_pid(claim.owner());
                self.add_local(Entry::Claim { name, claim });
            }
        }
        self.unwatch(pid);
    }

    /// Releases the kept names of an item. If it has lost to a `winner`, also stops their workers.
    pub(super) fn release_kept_names(&mut self, item: &str, winner: Option<Pid>) {
        let names = self.kept_names.names_by_item.remove(item);
        for name in names.unwrap_or_default() {
            if let Some(winner) = winner
                && let Some(pid) = self.table.claim(&name, self.me).and_then(Claim::process)
            {
                self.outputs.push_back(Output::EvictServer { pid, winner });
            }
            self.kept_names.remove(&name);
            self.release_local(&Key::Name(name));
        }
    }

    /// Returns `false` if the name is taken, or if this node has lost the item.
    fn claim_kept_name(&mut self, item: &Arc<str>, name: &Arc<str>, worker: Option<Pid>) -> bool {
        let Some(of_item) = self.table.claim(item, self.me) else {
            return false;
        };
        let host = of_item.owner();
        let claim = Claim::of_host(host, of_item.history).with_pid(worker.unwrap_or(host));

        if !self.kept_names.is_kept_by(item, name) {
            if let Some(holder) = self.table.winner(name)
                && !claim.history.continues(&holder.history)
                && !self.can_take_over(holder)
            {
                return false;
            }
            // This node may have reserved or retired the name.
            self.release(&Key::Name(Arc::clone(name)));
            self.kept_names.insert(item, name);
        }
        let name = Arc::clone(name);
        self.add_local(Entry::Claim { name, claim });
        true
    }

    fn retire(&mut self, item: &Arc<str>, name: Arc<str>, now: Now) {
        if self.kept_names.is_kept_by(item, &name)
            && let Some(kept) = self.table.claim(&name, self.me)
        {
            let history = ClaimHistory::new(self.clock.tick(now.wall), self.me);
            let claim = Claim::retired(kept.owner(), history);
            self.kept_names.remove(&name);
            self.add_local(Entry::Claim { name, claim });
        }
    }
}
