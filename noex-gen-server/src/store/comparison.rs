//! Compares this node's store with those of other nodes.
//!
//! Nodes may have different stores, as long as they run different durable servers. If they run the
//! same ones, the node whose [`Standing`] loses stops using its store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use noex_core::{
    CallError, Creation, EventKind, ExitReason, LocalNode, ReplyTo, Target, report, task,
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::backend::{Backend, BackendError, Scan};
use super::claim::CLAIMS;
use super::handle::{Store, StoreError};
use super::standing::Standing;
use crate::{Address, Context, Dest, Flow, GenServer};

/// The local name of the [`StoreServer`].
const NAME: &str = "noex.store";

const REPLY_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The reason with which the durable servers of the losing node end.
const WRONG_STORE: &str =
    "another node runs the same durable servers with another store; compare their NOEX_STORE";

/// The data that a node needs to compare its store with others.
#[derive(Debug)]
pub(super) struct Comparisons {
    opened: Duration,
    /// The kinds of the states that the store had when it was opened.
    found: BTreeSet<String>,
    has_lost: AtomicBool,
    /// The names of this node's distributed supervisors that have durable servers.
    hosts: Mutex<BTreeSet<Arc<str>>>,
    others: Mutex<BTreeMap<Creation, OtherStore>>,
}

/// What is known about the store of another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OtherStore {
    Asked,
    Id(u64),
    /// The node does not answer such questions, because it runs an older release.
    Unknown,
}

/// Why a node asks another one for its store.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Subject {
    /// The node wants to send a message to a durable server of the other one.
    Message,
    /// The node has a distributed supervisor of this name, with durable servers.
    Host(Arc<str>),
    /// The node starts a durable server under a name that the other one holds.
    Name,
}

#[derive(Debug, Serialize, Deserialize)]
struct Compare {
    standing: Standing,
    from: Creation,
    subject: Subject,
    reply: ReplyTo<Compared>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Compared {
    standing: Standing,
    /// Whether both nodes run the same durable servers.
    is_contested: bool,
}

impl Comparisons {
    pub(super) async fn new(node: &LocalNode, backend: &dyn Backend) -> Result<Self, BackendError> {
        let mut found = BTreeSet::new();
        for kind in backend.kinds().await? {
            // `kinds` also lists the kinds whose states are all deleted.
            let first = Scan {
                kind: kind.as_str().into(),
                due_by: None,
                after: None,
                limit: 1,
            };
            if kind != CLAIMS && !backend.scan(&first).await?.is_empty() {
                found.insert(kind);
            }
        }
        Ok(Self {
            opened: node.wall_clock(),
            found,
            has_lost: AtomicBool::new(false),
            hosts: Mutex::default(),
            others: Mutex::default(),
        })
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

/// These methods are for the other crates of noex.
#[doc(hidden)]
impl Store {
    /// Returns `true` if the store had states when it was opened, or this node has written one.
    #[must_use]
    pub fn has_states(&self) -> bool {
        !self.comparisons.found.is_empty() || self.connection.has_written_states()
    }

    /// Returns `true` if the store had states when it was opened.
    #[must_use]
    pub fn had_states(&self) -> bool {
        !self.comparisons.found.is_empty()
    }

    /// Returns `true` if the store had states of this kind when it was opened.
    #[must_use]
    pub fn had_states_of(&self, kind: &str) -> bool {
        self.comparisons.found.contains(kind)
    }

    /// Fails if the store has lost against that of another node.
    pub fn check_not_lost(&self) -> Result<(), StoreError> {
        if self.comparisons.has_lost.load(Ordering::Acquire) {
            return Err(StoreError::Invalid(WRONG_STORE.into()));
        }
        Ok(())
    }

    /// Ends all durable servers of this node for good, because the store of `winner` stays in use.
    pub fn lose_against(&self, node: &LocalNode, winner: Creation) {
        if !self.comparisons.has_lost.swap(true, Ordering::AcqRel) {
            self.end(&ExitReason::error(WRONG_STORE));
            let other = node.node_of(winner);
            report!(
                error,
                node,
                EventKind::WrongStore,
                other?,
                "another node runs the same durable servers with another store: this node neither \
                 runs nor calls durable servers any more; give all nodes the same PostgreSQL \
                 database, and restart this one"
            );
        }
    }

    /// Records that this node has a distributed supervisor with durable servers.
    pub fn add_host(&self, name: &Arc<str>) {
        self.comparisons.hosts.lock().insert(Arc::clone(name));
    }

    /// Records that the node `other` has the store `id`.
    pub fn note_other(&self, node: &LocalNode, other: Creation, id: u64) {
        self.comparisons.note(node, other, OtherStore::Id(id));
    }

    /// Returns `true` if the node `other` has this store too. If that is not known yet, asks the
    /// node in the background, and returns `false`.
    #[must_use]
    pub fn is_used_by(&self, node: &LocalNode, other: Creation) -> bool {
        let known = self.comparisons.others.lock().get(&other).copied();
        match known {
            Some(OtherStore::Id(id)) => id == self.backend().id(),
            Some(OtherStore::Asked | OtherStore::Unknown) => false,
            None => {
                self.comparisons.note(node, other, OtherStore::Asked);
                let (store, asking) = (self.clone(), node.clone());
                // The task ends with the time-out of its call, at the latest.
                drop(task::spawn(node, async move {
                    let _asked_again_later = store.compare(&asking, other, Subject::Message).await;
                }));
                false
            }
        }
    }

    /// Returns `true` if the store of `other` is not known, because that node does not tell it.
    #[must_use]
    pub fn is_silent(&self, other: Creation) -> bool {
        self.comparisons.others.lock().get(&other) == Some(&OtherStore::Unknown)
    }

    /// Decides which store stays in use, if `other` also has the distributed supervisor `name`.
    pub async fn compare_hosts(&self, node: &LocalNode, other: Creation, name: Arc<str>) {
        self.contest(node, other, Subject::Host(name)).await;
    }

    /// Like [`compare`](Self::compare). If the node does not answer in time, returns `false`, and
    /// continues in the background until it does, or is down.
    pub(super) async fn contest(
        &self,
        node: &LocalNode,
        other: Creation,
        subject: Subject,
    ) -> bool {
        if let Ok(has_won) = self.compare(node, other, subject.clone()).await {
            return has_won;
        }
        let (store, asking) = (self.clone(), node.clone());
        drop(task::spawn(node, async move {
            while asking.node_of(other).is_some() && !store.is_closed() {
                sleep(RETRY_DELAY).await;
                if store.compare(&asking, other, subject.clone()).await.is_ok() {
                    return;
                }
            }
        }));
        false
    }

    /// Returns `true` if the node `other` has lost, and has ended its durable servers.
    async fn compare(
        &self,
        node: &LocalNode,
        other: Creation,
        subject: Subject,
    ) -> Result<bool, CallError> {
        let (standing, others) = (self.standing(), &self.comparisons.others);
        if others.lock().get(&other) == Some(&OtherStore::Id(standing.id)) {
            return Ok(false);
        }
        let call = StoreServer::call(ServerOf(node.clone(), other), |reply| Compare {
            standing,
            from: node.creation(),
            subject,
            reply,
        });
        match call.timeout(REPLY_TIMEOUT).await {
            Ok(answer) => {
                self.note_other(node, other, answer.standing.id);
                Ok(answer.is_contested && self.decide(node, standing, (other, answer.standing)))
            }
            Err(CallError::NoProcess) => {
                self.comparisons.note(node, other, OtherStore::Unknown);
                Ok(false)
            }
            Err(error) => {
                others
                    .lock()
                    .retain(|it, known| *it != other || *known != OtherStore::Asked);
                Err(error)
            }
        }
    }

    /// Starts the server that answers the comparisons of other nodes.
    pub(super) async fn answer_comparisons(&self, node: &LocalNode) -> Result<(), StoreError> {
        let started = StoreServer::start(self.clone()).on(node).name(NAME).await;
        started
            .map(drop)
            .map_err(|error| StoreError::Invalid(format!("`{NAME}` did not start: {error}")))
    }

    /// Acts on the result of a comparison. Returns `true` if this node has won.
    fn decide(&self, node: &LocalNode, own: Standing, other: (Creation, Standing)) -> bool {
        let (creation, standing) = other;
        let has_won = own.wins_over(&standing);
        if standing.wins_over(&own) {
            self.lose_against(node, creation);
        } else if has_won && !standing.has_lost {
            let other = node.node_of(creation);
            report!(
                error,
                node,
                EventKind::WrongStore,
                other?,
                "another node runs the same durable servers with another store: that node stops \
                 running them; give all nodes the same PostgreSQL database"
            );
        }
        has_won
    }

    fn standing(&self) -> Standing {
        Standing {
            id: self.backend().id(),
            is_shared: self.backend().is_shared(),
            opened: self.comparisons.opened,
            had_states_when_opened: !self.comparisons.found.is_empty(),
            has_states: self.has_states(),
            has_lost: self.check_not_lost().is_err(),
        }
    }
}

/// Answers the comparisons of other nodes. Each node with a store has one.
struct StoreServer(Store);

impl GenServer for StoreServer {
    type Args = Store;
    type Call = Compare;
    type Cast = ();

    async fn init(store: Store, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(store))
    }

    async fn handle_call(&mut self, call: Compare, cx: &mut Context<Self>) -> Flow {
        let (store, standing) = (&self.0, self.0.standing());
        let is_contested = match &call.subject {
            Subject::Message => false,
            Subject::Host(name) => store.comparisons.hosts.lock().contains(name),
            Subject::Name => true,
        };
        store.note_other(cx.node(), call.from, call.standing.id);
        if is_contested {
            store.decide(cx.node(), standing, (call.from, call.standing));
        }
        call.reply.send(Compared {
            standing,
            is_contested,
        });
        Flow::Continue
    }

    fn protocol() -> &'static str {
        NAME
    }
}

/// The address of the [`StoreServer`] of another node, for calls from this one.
#[derive(Debug)]
struct ServerOf(LocalNode, Creation);

impl Dest<StoreServer> for ServerOf {
    fn resolve(&self) -> Result<Address<StoreServer>, CallError> {
        Ok(Address::Remote {
            node: self.0.clone(),
            target: Target::Named {
                node: self.1,
                name: NAME.into(),
            },
        })
    }
}
