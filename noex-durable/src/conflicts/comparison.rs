//! Compares this node's store with those of other nodes.
//!
//! Nodes may have different stores, as long as they run different durable servers. If they have a
//! [`Subject`] in common, a [`Contest`] decides which of them refuse to run it.

use std::sync::Arc;
use std::time::Duration;

use noex_core::sorted::SortedSet;
use noex_core::{CallError, Creation, ExitReason, LocalNode, Pid, task};
use noex_registry::HolderCheck;
use parking_lot::RwLock;
use tokio::time::timeout;

use super::Conflicts;
use super::contest::Contest;
use super::other_stores::OtherStore;
use super::standing::Refusal;
use super::subjects::{NameStatus, States, Subject, Subjects};
use crate::backend::{Backend, BackendError, Key, Row, encode_key, is_state, read_row};

/// How long a start waits for a comparison. The comparison continues after that, and calls to the
/// other node wait for it.
const START_DELAY_MAX: Duration = Duration::from_secs(2);

/// Keeps the calls to a durable server away from a node with another store.
pub(crate) const HOLDER_CHECK: HolderCheck =
    HolderCheck(|node, name, holder| match node.extension::<Conflicts>() {
        Some(conflicts) => conflicts.check_holder(node, name, holder),
        None => Ok(()),
    });

/// The data that a node needs to compare its store with others.
#[derive(Debug)]
pub(crate) struct Comparisons {
    pub(super) opened: Duration,
    /// The kinds of the states that the store had when it was opened.
    found: SortedSet<String>,
    pub(crate) subjects: RwLock<Subjects>,
}

impl Comparisons {
    pub(crate) async fn new(node: &LocalNode, backend: &dyn Backend) -> Result<Self, BackendError> {
        let mut found = SortedSet::new();
        for kind in backend.kinds().await? {
            // `kinds` also lists the kinds that have only deleted states.
            if is_state(&kind) && backend.may_have_states(kind.as_str().into()).await? {
                found.insert(kind);
            }
        }
        Ok(Self {
            opened: node.wall_clock(),
            found,
            subjects: RwLock::default(),
        })
    }
}

impl Conflicts {
    /// Returns `true` if the store had states of this kind when it was opened.
    #[must_use]
    pub fn had_states_of(&self, kind: &str) -> bool {
        self.comparisons.found.contains(kind)
    }

    /// Returns `true` if this node neither runs nor calls the entities of this kind.
    #[must_use]
    pub fn refuses_entities(&self, kind: &str) -> bool {
        let is_kind = |states: &States| states.name.is_none() && &*states.kind == kind;
        self.comparisons.subjects.read().refusal(is_kind).is_some()
    }

    /// Returns `true` if this node runs no durable servers or jobs, because its store is a copy.
    #[must_use]
    pub fn refuses_all(&self) -> bool {
        self.comparisons.subjects.read().refuses_all()
    }

    /// Checks that this node may call the `holder` of a name.
    ///
    /// # Errors
    /// This node runs, or wants to run, a durable server with the cluster-wide `name`, and
    /// refuses it, or does not know that `holder` has the same store. [`CallError::Draining`] means
    /// "not yet".
    pub fn check_holder(
        &self,
        node: &LocalNode,
        name: &str,
        holder: Option<Pid>,
    ) -> Result<(), CallError> {
        let status = self.comparisons.subjects.read().status_of(name);
        let holder = match (status, holder) {
            (NameStatus::Refused, _) => return Err(CallError::NoHost),
            (NameStatus::Wanted, Some(holder)) => holder,
            (NameStatus::Foreign, _) | (NameStatus::Wanted, None) => return Ok(()),
        };
        match self.store_of(node, holder.creation()) {
            OtherStore::Same | OtherStore::Silent => Ok(()),
            OtherStore::Different | OtherStore::Copy => Err(CallError::NoHost),
            OtherStore::Asked | OtherStore::Unproven => Err(CallError::Draining),
        }
    }

    /// Decides which store stays in use, if `other` also has the host `name`.
    pub async fn compare_hosts(&self, node: &LocalNode, other: Creation, name: Arc<str>) {
        self.contest(node, other, Subject::Host(name)).await;
    }

    /// Records that the host `name` has begun to accept items.
    pub fn set_host_ready(&self, name: Arc<str>) {
        self.set_ready(&Subject::Host(name));
    }

    /// Records that the process `pid` runs a durable server with a cluster-wide name.
    pub(crate) fn add_name(&self, node: &LocalNode, pid: Pid, name: &str, states: States) {
        let subject = Subject::Name(name.into());
        let ended = node.ended(pid);
        let comparisons = Arc::clone(&self.comparisons);
        let states = [states].into();
        comparisons.subjects.write().add(&subject, &states);
        // This only removes an entry, so it can't panic.
        drop(task::spawn(node, async move {
            // The process that has won a conflict may have another store.
            if !matches!(ended.await, ExitReason::NameConflict(_)) {
                comparisons.subjects.write().remove(&subject, &states);
            }
        }));
    }

    /// Records that a server of this node stands by for a name, after [`add_name`](Self::add_name).
    pub(crate) fn keep_name(&self, name: &str) {
        self.comparisons.subjects.write().keep(name);
    }

    /// Records the `row` with the state from `init`, if the server `name` is a subject.
    pub(crate) fn note_initial(&self, name: &str, row: impl FnOnce() -> Option<Row>) {
        let subjects = &self.comparisons.subjects;
        let is_subject = subjects.read().status_of(name) != NameStatus::Foreign;
        if is_subject && let Some(row) = row() {
            subjects.write().set_initial(name, row);
        }
    }

    /// Returns why this node does not run the server with the state `key`.
    pub(crate) fn refusal(&self, key: &Key) -> Option<Refusal> {
        let subjects = self.comparisons.subjects.read();
        subjects.refusal(|states| {
            states.kind == key.kind && key_of(states).is_none_or(|selected| selected == *key)
        })
    }

    /// Decides which store stays in use, if `other` also has the `subject`.
    pub(crate) async fn contest(&self, node: &LocalNode, other: Creation, subject: Subject) {
        let Some(contest) = Contest::new(self, node, other, subject) else {
            return;
        };
        let _continues = timeout(START_DELAY_MAX, contest.start()).await;
    }

    /// Records that this node has begun to run `subject`.
    pub(crate) fn set_ready(&self, subject: &Subject) {
        self.comparisons.subjects.write().set_ready(subject);
    }

    /// Returns `true` while this node may not take `name`, because it has never run that server, and
    /// the last holder may have the original of its store.
    pub(crate) fn is_undecided(&self, name: &str) -> bool {
        self.comparisons.subjects.read().is_undecided(name)
    }
}

/// Returns the key of the one state that `states` selects, or `None` if it selects a whole kind.
pub(super) fn key_of(states: &States) -> Option<Key> {
    let name = encode_key(states.name.as_ref()?).expect("a text can be encoded");
    Some(Key::new(Arc::clone(&states.kind), name))
}

/// Returns `true` if the store has one of these states, apart from those that this node has only
/// initialized. A node starts its named servers by itself, so these do not show that a store is used.
pub(super) async fn has_any(
    conflicts: &Conflicts,
    states: &[States],
) -> Result<bool, BackendError> {
    let backend = conflicts.leases.backend();
    let subjects = &conflicts.comparisons.subjects;
    for states in states {
        let has_state = if let Some(name) = &states.name
            && let Some(key) = key_of(states)
        {
            let row = read_row(backend, &key).await?;
            row.data.is_some() && !subjects.read().is_initial(name, &row)
        } else {
            backend.may_have_states(Arc::clone(&states.kind)).await?
        };
        if has_state {
            return Ok(true);
        }
    }
    Ok(false)
}
