//! `Followers`: how the coordinator keeps the replicas up to date.

use std::sync::Arc;
use std::time::Duration;

use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{CallError, Creation, LocalNode, Pid, task};
use noex_gen_server::GenServer;
use noex_registry::Registry;
use noex_supervisor::parts::Tasks;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::list::{Change, count_for};
use super::message::{Pages, ReplicaCall, part_size};
use super::names::helper_name;
use super::replica::Replica;
use super::trust::Trust;
use crate::host::hosts_named;

/// How long a round waits for a replica. A slower one is brought up to date by later rounds, so
/// that the coordinator can let other hosts restart their children in the meantime.
const PATIENCE: Duration = Duration::from_millis(500);

/// What a coordinator knows about the replicas.
pub(super) struct Followers {
    node: LocalNode,
    registry: Arc<Registry>,
    supervisor: Arc<str>,
    coordinator: Pid,
    /// The replicas that can have nothing that the coordinator lacks.
    merged: SortedSet<Pid>,
    /// Those of them that have missed no change.
    current: SortedSet<Pid>,
    monitored: SortedSet<Pid>,
    reads: SortedMap<Pid, Read>,
    /// Doubles while changes time out, so that they also reach a replica that is always slow.
    send_timeout: Duration,
}

/// A read of a replica, which can outlast its round.
struct Read {
    pages: oneshot::Receiver<Pages>,
    awaited_until: Instant,
    _task: Tasks,
}

impl Followers {
    pub(super) const fn new(
        node: LocalNode,
        registry: Arc<Registry>,
        supervisor: Arc<str>,
        coordinator: Pid,
    ) -> Self {
        Self {
            node,
            registry,
            supervisor,
            coordinator,
            merged: SortedSet::new(),
            current: SortedSet::new(),
            monitored: SortedSet::new(),
            reads: SortedMap::new(),
            send_timeout: PATIENCE,
        }
    }

    /// Handles a replica that has left the group, or this coordinator.
    pub(super) fn forget(&mut self, replica: Pid) {
        self.merged.remove(&replica);
        self.reads.remove(&replica);
        self.current.remove(&replica);
    }

    /// Handles the end of a replica, or of the session with its node.
    pub(super) fn disconnected(&mut self, replica: Pid) {
        self.monitored.remove(&replica);
        self.reads.remove(&replica);
        self.current.remove(&replica);
    }

    /// Reads the replicas that are not current. The caller must merge their pages, and send them
    /// what they lack.
    pub(super) async fn read_outdated(&mut self) -> SortedMap<Pid, Pages> {
        for replica in self.outdated() {
            if self.trust(replica) == Trust::Trusted && !self.reads.contains_key(&replica) {
                self.begin_read(replica);
            }
        }

        let mut copies = SortedMap::new();
        for (replica, mut read) in std::mem::take(&mut self.reads) {
            match timeout_at(read.awaited_until, &mut read.pages).await {
                Ok(Ok(copy)) => {
                    self.merged.insert(replica);
                    self.current.insert(replica);
                    copies.insert(replica, copy);
                }
                // The replica stays outdated, and is read again.
                Ok(Err(_failed)) => {}
                Err(_elapsed) => {
                    self.reads.insert(replica, read);
                }
            }
        }
        copies
    }

    /// Sends changes to all current replicas, or `only` to one, and waits for their confirmations.
    pub(super) async fn send(&mut self, only: Option<Pid>, mut changes: &[Change]) {
        let coordinator = Some(self.coordinator);
        while !changes.is_empty() {
            let count = count_for(part_size(&self.node), changes.iter().map(Change::size));
            let (part, rest) = changes.split_at(count);
            changes = rest;

            let mut replicas = self.current();
            replicas.retain(|replica| only.is_none_or(|only| only == *replica));
            let part = part.to_vec();
            let make = move |reply| ReplicaCall::Apply(coordinator, part, reply);
            let began = Instant::now();
            let outcome = Replica::call_many(replicas, make)
                .timeout(self.send_timeout)
                .await;
            if outcome
                .failures
                .iter()
                .any(|(_, error)| *error == CallError::Timeout)
            {
                self.send_timeout = self.send_timeout.saturating_mul(2);
            } else if only.is_none() && outcome.failures.is_empty() && self.reads.is_empty() {
                self.send_timeout = PATIENCE.max(2 * began.elapsed());
            }
            for (replica, _) in outcome.failures {
                self.current.remove(&replica);
            }
            for (replica, is_followed) in outcome.replies {
                if !is_followed {
                    self.forget(replica);
                }
            }
        }
    }

    /// Returns the replicas that have to confirm a change.
    pub(super) fn all(&self) -> Vec<Pid> {
        let mut replicas = self.members();
        replicas.retain(|replica| match self.trust(*replica) {
            Trust::Trusted => true,
            // A host that can't reach the store takes no children, and must not hold up the others.
            Trust::Unproven => hosts_named(&self.registry, &self.supervisor)
                .iter()
                .any(|host| host.creation() == replica.creation()),
            Trust::Foreign => false,
        });
        replicas
    }

    pub(super) fn has_unproven(&self) -> bool {
        self.members()
            .iter()
            .any(|replica| self.trust(*replica) == Trust::Unproven)
    }

    pub(super) fn current(&self) -> Vec<Pid> {
        self.current.iter().copied().collect()
    }

    pub(super) fn outdated(&self) -> Vec<Pid> {
        let mut replicas = self.all();
        replicas.retain(|replica| !self.current.contains(replica));
        replicas
    }

    pub(super) fn are_merged(&self) -> bool {
        self.all()
            .iter()
            .all(|replica| self.merged.contains(replica))
    }

    pub(super) fn are_current(&self) -> bool {
        !self.current.is_empty() && self.outdated().is_empty()
    }

    pub(super) fn is_current(&self, node: Creation) -> bool {
        self.current
            .iter()
            .any(|replica| replica.creation() == node)
    }

    fn begin_read(&mut self, replica: Pid) {
        let coordinator = self.coordinator;
        if self.monitored.insert(replica) {
            self.node.monitor(coordinator, replica);
        }

        let (tx, pages) = oneshot::channel();
        let mut reader = Tasks::default();
        reader.spawn(task::within(&self.node, async move {
            if let Ok(copy) = Replica::read(replica, Some(coordinator)).await {
                let _is_forgotten = tx.send(copy);
            }
        }));
        let read = Read {
            pages,
            awaited_until: Instant::now() + PATIENCE,
            _task: reader,
        };
        self.reads.insert(replica, read);
    }

    fn members(&self) -> Vec<Pid> {
        self.registry.members(&helper_name(&self.supervisor))
    }

    fn trust(&self, replica: Pid) -> Trust {
        if self.current.contains(&replica) {
            Trust::Trusted
        } else {
            Trust::of(&self.node, replica)
        }
    }
}
