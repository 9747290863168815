//! Compares this node's store with those of other nodes.
//!
//! Nodes may have different stores, as long as they run different durable servers. If they have a
//! [`Subject`] in common, their [`Standing`]s decide which of them refuse to run it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use noex_core::{
    CallError, Creation, EventKind, ExitReason, LocalNode, Pid, ReplyTo, report, task,
};
use noex_gen_server::GenServer;
use noex_registry::HolderCheck;
use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::Conflicts;
use super::standing::{Refusal, Standing};
use super::store_server::{ServerOf, StoreServer};
use super::subjects::{NameStatus, States, Subject, Subjects};
use crate::backend::{Backend, BackendError, Key, Row, encode_key, is_state, read_row};
use crate::blame::Eviction;

/// The released log target, on which users filter.
const LOG: &str = "noex_gen_server::store::comparison";

/// How long a start waits for a comparison. The comparison continues after that, and calls to the
/// other node wait for it.
const START_DELAY_MAX: Duration = Duration::from_secs(2);

const REPLY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Keeps the calls to a durable server away from a node with another store.
pub(crate) const HOLDER_CHECK: HolderCheck =
    HolderCheck(|node, name, holder| match node.extension::<Conflicts>() {
        Some(conflicts) => conflicts.check_holder(node, name, holder),
        None => Ok(()),
    });

/// The data that a node needs to compare its store with others.
#[derive(Debug)]
pub(crate) struct Comparisons {
    opened: Duration,
    /// The kinds of the states that the store had when it was opened.
    found: BTreeSet<String>,
    pub(crate) subjects: RwLock<Subjects>,
    others: Mutex<BTreeMap<Creation, OtherStore>>,
}

/// What is known about the store of another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OtherStore {
    Asked,
    Id(u64),
    /// The node did not answer, because it had no store when it was asked.
    Unknown,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Compare {
    from: Creation,
    id: u64,
    /// `None` if the caller only asks for the id of the store.
    contest: Option<(Subject, Standing)>,
    reply: ReplyTo<Compared>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Compared {
    id: u64,
    /// `None` unless this node has the subject too.
    standing: Option<Standing>,
}

/// A subject of this node that the node `other` may have too.
struct Contest {
    conflicts: Conflicts,
    node: LocalNode,
    other: Creation,
    subject: Subject,
    states: Arc<[States]>,
}

impl Comparisons {
    pub(crate) async fn new(node: &LocalNode, backend: &dyn Backend) -> Result<Self, BackendError> {
        let mut found = BTreeSet::new();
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
            others: Mutex::default(),
        })
    }

    fn known(&self, other: Creation) -> Option<OtherStore> {
        self.others.lock().get(&other).copied()
    }

    fn note(&self, node: &LocalNode, other: Creation, store: OtherStore) {
        let mut others = self.others.lock();
        others.retain(|other, _| node.node_of(*other).is_some());
        let known = others.entry(other).or_insert(store);
        if !matches!(known, OtherStore::Id(_)) {
            *known = store;
        }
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

    /// Records that the node `other` has the store `id`.
    pub fn note_other(&self, node: &LocalNode, other: Creation, id: u64) {
        self.comparisons.note(node, other, OtherStore::Id(id));
    }

    /// Returns `true` if the node `other` has this store too. If that is not known yet, asks the
    /// node in the background, and returns `false`.
    #[must_use]
    pub fn is_used_by(&self, node: &LocalNode, other: Creation) -> bool {
        self.store_of(node, other) == OtherStore::Id(self.leases.backend().id())
    }

    /// Returns `true` if the node `other` had no store when it was asked.
    #[must_use]
    pub fn is_silent(&self, other: Creation) -> bool {
        self.comparisons.known(other) == Some(OtherStore::Unknown)
    }

    /// Forgets that the node `other` had no store, so that it is asked again.
    pub fn forget_silence(&self, other: Creation) {
        let mut others = self.comparisons.others.lock();
        if others.get(&other) == Some(&OtherStore::Unknown) {
            others.remove(&other);
        }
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
        match self.is_same(node, holder.creation()) {
            Some(true) => Ok(()),
            Some(false) => Err(CallError::NoHost),
            None => Err(CallError::Draining),
        }
    }

    /// Decides which store stays in use, if `other` also has the host `name`.
    pub async fn compare_hosts(&self, node: &LocalNode, other: Creation, name: Arc<str>) {
        self.contest(node, other, Subject::Host(name)).await;
    }

    /// Records that the process `pid` runs a durable server with a cluster-wide name.
    pub(crate) fn add_name(&self, node: &LocalNode, pid: Pid, name: &str, states: States) {
        let subject = Subject::Name(name.into());
        let ended = node.ended(pid);
        let comparisons = Arc::clone(&self.comparisons);
        let states = [states].into();
        comparisons.subjects.write().add(&subject, &states);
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
        let decided = task::spawn(node, async move {
            while contest.ask().await.is_none() && contest.is_open() {
                sleep(RETRY_DELAY).await;
            }
        });
        let _continues = timeout(START_DELAY_MAX, decided).await;
    }

    /// Answers the comparison of another node.
    pub(super) fn answer(&self, node: &LocalNode, call: Compare) {
        let id = self.leases.backend().id();
        self.note_other(node, call.from, call.id);

        if let Some((subject, other)) = call.contest
            && let Some(contest) = Contest::new(self, node, call.from, subject)
        {
            // The store may be slow, so other calls do not wait for it.
            drop(task::spawn(node, async move {
                match contest.decide(&other).await {
                    None => call.reply.fail(CallError::Timeout),
                    standing => call.reply.send(Compared { id, standing }),
                }
            }));
        } else {
            call.reply.send(Compared { id, standing: None });
        }
    }

    /// Returns `true` if `other` has this store too, or can't tell, and `None` while it is asked.
    fn is_same(&self, node: &LocalNode, other: Creation) -> Option<bool> {
        match self.store_of(node, other) {
            OtherStore::Id(id) => Some(id == self.leases.backend().id()),
            OtherStore::Unknown => Some(true),
            OtherStore::Asked => None,
        }
    }

    /// Returns the store of `other`. If it is not known, asks that node in the background.
    fn store_of(&self, node: &LocalNode, other: Creation) -> OtherStore {
        self.comparisons.known(other).unwrap_or_else(|| {
            self.comparisons.note(node, other, OtherStore::Asked);
            let conflicts = self.clone();
            let asking = node.clone();
            // The task ends with the time-out of its call, at the latest.
            drop(task::spawn(node, async move {
                let _asked_again_later = conflicts.call(&asking, other, None).await;
            }));
            OtherStore::Asked
        })
    }

    /// Calls the [`StoreServer`] of `other`, and notes its store. Returns its standing, if it has
    /// the subject.
    async fn call(
        &self,
        node: &LocalNode,
        other: Creation,
        contest: Option<(Subject, Standing)>,
    ) -> Result<Option<Standing>, CallError> {
        let call = StoreServer::call(ServerOf(node.clone(), other), |reply| Compare {
            from: node.creation(),
            id: self.leases.backend().id(),
            contest,
            reply,
        });
        let (store, standing) = match call.timeout(REPLY_TIMEOUT).await {
            Ok(answer) => (OtherStore::Id(answer.id), answer.standing),
            Err(CallError::NoProcess) => (OtherStore::Unknown, None),
            Err(error) => {
                let mut others = self.comparisons.others.lock();
                others.retain(|creation, known| *creation != other || *known != OtherStore::Asked);
                return Err(error);
            }
        };
        self.comparisons.note(node, other, store);
        Ok(standing)
    }
}

impl Contest {
    /// Returns `None` if this node does not have the subject. Otherwise it keeps the subject for as
    /// long as the contest exists.
    fn new(
        conflicts: &Conflicts,
        node: &LocalNode,
        other: Creation,
        subject: Subject,
    ) -> Option<Self> {
        let mut subjects = conflicts.comparisons.subjects.write();
        let states = subjects.states(&subject)?;
        subjects.add(&subject, &states);
        Some(Self {
            conflicts: conflicts.clone(),
            node: node.clone(),
            other,
            subject,
            states,
        })
    }

    fn is_open(&self) -> bool {
        self.node.node_of(self.other).is_some() && !self.conflicts.leases.is_closed()
    }

    /// Exchanges the standings, and acts on them. Returns `None` if that has to be repeated.
    async fn ask(&self) -> Option<()> {
        let conflicts = &self.conflicts;
        let node = &self.node;
        let known = conflicts.comparisons.known(self.other);
        if !matches!(known, Some(OtherStore::Id(_))) {
            conflicts.call(node, self.other, None).await.ok()?;
        }
        if conflicts.is_same(node, self.other)? {
            return Some(());
        }

        let sent = self.standing().await.ok()?;
        let contest = Some((self.subject.clone(), sent));
        let Some(other) = conflicts.call(node, self.other, contest).await.ok()? else {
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

    async fn standing(&self) -> Result<Standing, BackendError> {
        let backend = self.conflicts.leases.backend();
        let comparisons = &self.conflicts.comparisons;
        let has_states = has_any(&self.conflicts, &self.states).await?;
        Ok(Standing {
            id: backend.id(),
            is_shared: backend.is_shared(),
            opened: comparisons.opened,
            has_states,
            has_lost: comparisons.subjects.read().has_lost(&self.states),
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

        // A server locks its key before it looks for a refusal, so none is missed.
        let keys: BTreeSet<_> = self.states.iter().filter_map(key_of).collect();
        let kinds: BTreeSet<_> = self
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
                target: LOG, error, node, EventKind::WrongStore, %name, other?,
                "another node runs the same durable servers with another store: that node stops \
                 running them; give all nodes the same PostgreSQL database"
            ),
            Some(Refusal::Lost) => report!(
                target: LOG, error, node, EventKind::WrongStore, %name, other?,
                "another node runs the same durable servers with another store: this node neither \
                 runs nor calls them any more; give all nodes the same PostgreSQL database, and \
                 restart this one"
            ),
            Some(Refusal::Disputed) => report!(
                target: LOG, error, node, EventKind::WrongStore, %name, other?,
                "another node runs the same durable servers with another store, and both stores \
                 have states of them, or that node is too old to tell: this node neither runs nor \
                 calls them any more; stop the nodes with the wrong store, and then restart the \
                 others"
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
            .remove(&self.subject, &self.states);
    }
}

/// Returns the key of the one state that `states` selects, or `None` if it selects a whole kind.
fn key_of(states: &States) -> Option<Key> {
    let name = encode_key(states.name.as_ref()?).expect("a text can be encoded");
    Some(Key::new(Arc::clone(&states.kind), name))
}

/// Returns `true` if the store has one of these states, apart from those that this node has only
/// initialized. A node starts its named servers by itself, so these do not show that a store is used.
async fn has_any(conflicts: &Conflicts, states: &[States]) -> Result<bool, BackendError> {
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
