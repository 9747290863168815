//! `Contest`: decides which of two nodes with different stores keeps a subject that both have.

use std::sync::Arc;
use std::time::Duration;

use noex_core::sorted::SortedSet;
use noex_core::{CallError, Creation, EventKind, LocalNode, Pid, report, task};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::Conflicts;
use super::comparison::{has_any, key_of};
use super::other_stores::OtherStore;
use super::standing::{Refusal, Standing};
use super::subjects::{States, Subject};
use crate::backend::BackendError;
use crate::blame::Eviction;

const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A subject of this node that the node `other` may have too.
pub(super) struct Contest {
    pub(super) conflicts: Conflicts,
    pub(super) node: LocalNode,
    pub(super) other: Creation,
    pub(super) subject: Subject,
    pub(super) states: Arc<[States]>,
}

impl Contest {
    /// Returns `None` if this node does not have the subject. Otherwise it keeps the subject for as
    /// long as the contest exists.
    pub(super) fn new(
        conflicts: &Conflicts,
        node: &LocalNode,
        other: Creation,
        subject: Subject,
    ) -> Option<Self> {
        let mut subjects = conflicts.comparisons.subjects.write();
        let states = subjects.states(&subject)?;
        subjects.begin_contest(&subject, &states);
        Some(Self {
            conflicts: conflicts.clone(),
            node: node.clone(),
            other,
            subject,
            states,
        })
    }

    /// Runs the contest in a task, until it is decided or the other node is down.
    pub(super) fn start(self) -> JoinHandle<()> {
        let node = self.node.clone();
        self.conflicts.forget_silence(self.other);
        task::spawn_vital(&node, "store conflicts", async move {
            while self.ask().await.is_none() && self.is_open() {
                sleep(RETRY_DELAY).await;
            }
        })
    }

    /// Acts on the standing that the other node has sent. Returns that of this node, or `None` if the
    /// store does not answer.
    pub(super) async fn answer(&self, other: &Standing) -> Option<Standing> {
        match other.copy {
            Some(_) => self.answer_copy(other).await,
            None => self.decide(other).await,
        }
    }

    /// Returns the standing of the other node, if it has the subject.
    pub(super) async fn exchange(&self, own: Standing) -> Result<Option<Standing>, CallError> {
        let subject = self.subject.clone();
        self.conflicts
            .exchange_standings(&self.node, self.other, subject, own)
            .await
    }

    pub(super) fn is_ready(&self) -> bool {
        self.conflicts
            .comparisons
            .subjects
            .read()
            .is_ready(&self.subject)
    }

    pub(super) fn is_open(&self) -> bool {
        self.node.node_of(self.other).is_some() && !self.conflicts.leases.is_closed()
    }

    /// Waits until the other store is known, and decides. Returns `None` if that has to be repeated.
    async fn ask(&self) -> Option<()> {
        let conflicts = &self.conflicts;
        let store = || conflicts.store_of(&self.node, self.other);
        conflicts
            .until(|| store().is_known() || !self.is_open())
            .await;

        match store() {
            OtherStore::Silent => Some(()),
            OtherStore::Same => {
                // A standby of the holder is as good as the holder.
                if let Subject::Name(_) = self.subject {
                    conflicts.set_ready(&self.subject);
                }
                Some(())
            }
            OtherStore::Different => self.ask_different().await,
            OtherStore::Copy => self.ask_copy().await,
            OtherStore::Asked | OtherStore::Unproven => None,
        }
    }

    /// Exchanges the standings with a store that has another id, and acts on them.
    async fn ask_different(&self) -> Option<()> {
        let sent = self.standing().await.ok()?;
        let Some(other) = self.exchange(sent).await.ok()? else {
            return Some(());
        };

        // If the first state was stored meanwhile, the other node has decided without it.
        let decided = self.decide(&other).await?;
        if decided.has_states == sent.has_states {
            Some(())
        } else {
            None
        }
    }

    /// Acts on the standing of the other node. Returns the standing of this node after that, or
    /// `None` if the store does not answer.
    async fn decide(&self, other: &Standing) -> Option<Standing> {
        let mut own = self.standing().await.ok()?;
        if own.against(other) == Some(Refusal::Lost) {
            for pid in self.refuse(Refusal::Lost) {
                self.node.ended(pid).await;
            }
            // The probe is written after the last states of these servers.
            if !self.conflicts.leases.probe().await {
                return None;
            }
            own = self.standing().await.ok()?;
        }
        match own.against(other) {
            Some(refusal) => drop(self.refuse(refusal)),
            None => self.report(None),
        }
        Some(own)
    }

    pub(super) async fn standing(&self) -> Result<Standing, BackendError> {
        let backend = self.conflicts.leases.backend();
        let comparisons = &self.conflicts.comparisons;
        let has_states = has_any(&self.conflicts, &self.states).await?;
        Ok(Standing {
            id: backend.id(),
            is_shared: backend.is_shared(),
            opened: comparisons.opened,
            has_states,
            has_lost: comparisons.subjects.read().has_lost(&self.states),
            copy: None,
        })
    }

    /// Ends the servers of the subject, and refuses them until the node restarts. Returns their pids.
    fn refuse(&self, refusal: Refusal) -> Vec<Pid> {
        let subjects = &self.conflicts.comparisons.subjects;
        let is_new = subjects
            .write()
            .refuse(&self.subject, &self.states, refusal);
        if is_new {
            self.report(Some(refusal));
        }
        self.end_servers()
    }

    /// Ends the servers of the subject, which must be refused. Returns their pids.
    pub(super) fn end_servers(&self) -> Vec<Pid> {
        // A server locks its key before it looks for a refusal, so none is missed.
        let keys: SortedSet<_> = self.states.iter().filter_map(key_of).collect();
        let kinds: SortedSet<_> = self
            .states
            .iter()
            .filter(|states| states.name.is_none())
            .map(|states| &states.kind)
            .collect();

        let Some(lease) = self.conflicts.leases.lease() else {
            return Vec::new();
        };
        let pids = lease.servers(|key| keys.contains(key) || kinds.contains(&key.kind));
        for pid in &pids {
            self.node.end_process(*pid, Eviction::WrongStore.into());
        }
        pids
    }

    fn report(&self, refusal: Option<Refusal>) {
        let node = &self.node;
        let other = self.node.node_of(self.other);
        let (Subject::Host(name) | Subject::Name(name)) = &self.subject;
        match refusal {
            None => report!(
                error, node, EventKind::WrongStore, %name, other?,
                "another node runs the same durable servers with another store: that node stops \
                 running them; give all nodes the same PostgreSQL database"
            ),
            Some(Refusal::Lost) => report!(
                error, node, EventKind::WrongStore, %name, other?,
                "another node runs the same durable servers with another store: this node neither \
                 runs nor calls them any more; give all nodes the same PostgreSQL database, and \
                 restart this one"
            ),
            Some(Refusal::Disputed) => report!(
                error, node, EventKind::WrongStore, %name, other?,
                "another node runs the same durable servers with another store, and both stores \
                 have states of them: this node neither runs nor calls them any more; stop the \
                 nodes with the wrong store, and then restart the others"
            ),
        }
    }
}

impl Drop for Contest {
    fn drop(&mut self) {
        self.conflicts
            .comparisons
            .subjects
            .write()
            .end_contest(&self.subject, &self.states);
    }
}
