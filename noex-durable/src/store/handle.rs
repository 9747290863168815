//! `Store`: the store of a node.

use std::any::type_name;
use std::convert::Infallible;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use noex_core::codec::decode_value;
use noex_core::id::EncodedKey;
use noex_core::{ExitReason, LocalNode, Pid, task};
use noex_gen_server::durable::ServerType;
use noex_gen_server::moving::cause_of;
use noex_gen_server::versions::{describe_formats, own_format};
use noex_gen_server::{GenServer, HasLog, Log, versions};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::StateKey;
use super::notices::watch_notices;
use super::patrol::patrol;
use super::purge::purge;
use crate::backend::pages::{BackendRows, Rows};
use crate::backend::{
    Backend, BackendError, CLAIMS, Key, Origin, Scan, StateInfo, StoreError, StoredTime, read_row,
    shape_keys,
};
use crate::conflicts::{Conflicts, HOLDER_CHECK, Joiner, StoreServer};
use crate::jobs::{JobActivity, JobFunction, Jobs};
use crate::leases::{Claim, Connection, Lease, Leases, StoreStats, Until, expire_claims, is_held};
use crate::messages::Outbox;
use crate::records::{DueWork, Records, WorkStatus};
use crate::scans::Scanner;
use crate::shapes::{ShapeRecords, refusal_of_read};

/// The maximum number of states that one listing request returns.
const PAGE_SIZE: usize = 1_000;

/// A handle to the file or database that holds the state of a node's durable servers.
///
/// This handle is cheap to clone. Its methods operate directly on the stored data, without starting
/// any servers.
///
/// # Examples
/// ```
/// use noex::store::{Store, StoreError};
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct Cart { items: Vec<String> }
/// # #[noex::server(entity, durable, protocol = "cart")]
/// # impl Cart {
/// #     fn init(_customer: String) -> Self { Self { items: Vec::new() } }
/// # }
///
/// /// Reads the state of a durable entity, without starting the entity.
/// async fn count_items(customer: &str) -> Result<usize, StoreError> {
///     let cart = Store::current()?.read::<Cart>(customer).await?;
///     Ok(cart.map_or(0, |cart| cart.items.len()))
/// }
/// ```
#[derive(Debug, Clone)]
pub struct Store {
    pub(crate) leases: Leases,
    records: Arc<Records>,
    pub(super) outbox: Arc<Outbox>,
}

impl Store {
    /// Returns the store of the current node.
    ///
    /// # Errors
    /// Returns [`StoreError::NoStore`] if there is no current node, or if the node has no store.
    pub fn current() -> Result<Self, StoreError> {
        Self::of(&LocalNode::current().ok_or(StoreError::NoStore)?)
    }

    /// Returns the store of `node`.
    ///
    /// # Errors
    /// Returns [`StoreError::NoStore`] if the node has no store.
    pub fn of(node: &impl AsRef<LocalNode>) -> Result<Self, StoreError> {
        node.as_ref()
            .extension()
            .map(Arc::unwrap_or_clone)
            .ok_or(StoreError::NoStore)
    }

    /// Returns the stored state of the entity with this key, or of the server with this name. A
    /// state in an older format is migrated. A state in a newer format is decoded as an `S`,
    /// unless a later release has a migration between the two formats.
    ///
    /// # Errors
    /// Returns [`StoreError::Unavailable`] if the store does not answer, or [`StoreError::Codec`]
    /// if there is such a migration, or if the state can't be decoded as an `S`.
    pub async fn read<S>(&self, key: impl Serialize) -> Result<Option<S>, StoreError>
    where
        S: GenServer + DeserializeOwned,
    {
        let decode = |format, data: &[u8]| {
            let state = match S::STATE_CODEC {
                Some(_) => versions::decode(format, data).map(|state| *state),
                None => decode_value(data),
            };
            state.map_err(|error| {
                let cause = cause_of(&error);
                if format == own_format::<S>() {
                    return cause;
                }
                format!("it {}: {cause}", describe_formats::<S>(format))
            })
        };
        let key = key.encoded(S::KEY_CODEC)?;
        let format = const {
            match S::STATE_CODEC {
                Some(_) => Some(own_format::<S>()),
                None => None,
            }
        };
        self.read_with(S::protocol(), key, format, decode).await
    }

    /// Returns the [`Log`] of the entity with this key, or of the server with this name.
    #[must_use]
    #[expect(clippy::needless_pass_by_value, reason = "a key can be a reference")]
    pub fn log<S: HasLog>(&self, key: impl StateKey) -> Log<S> {
        match key.encoded(S::KEY_CODEC) {
            Ok(key) => {
                let log = self.records.log(Key::new(S::protocol(), key));
                Log::new(Ok(Arc::new(log)))
            }
            Err(error) => Log::new(Err(error)),
        }
    }

    /// Returns the protocol names of all server types that have state in the store.
    ///
    /// # Errors
    /// Returns [`StoreError::Unavailable`] if the store does not answer.
    pub async fn kinds(&self) -> Result<Vec<String>, StoreError> {
        let mut kinds = self.backend().kinds().await?;
        kinds.retain(|kind| kind != CLAIMS);
        Ok(kinds)
    }

    /// Lists up to 1,000 stored states of servers with the protocol name `kind`. To get the next
    /// page, pass the last entry as `after`.
    ///
    /// # Errors
    /// Returns [`StoreError::Unavailable`] if the store does not answer.
    pub async fn states(
        &self,
        kind: &str,
        after: Option<StateInfo>,
    ) -> Result<Vec<StateInfo>, StoreError> {
        let mut page = self.scan(kind, None, after).await?;
        // The only rows of this kind that have data are records of noex.
        page.retain(|_| kind != CLAIMS);
        Ok(page)
    }

    /// Like [`states`](Self::states), but only lists states that have an alarm set, starting with
    /// the earliest alarm.
    ///
    /// # Errors
    /// Returns [`StoreError::Unavailable`] if the store does not answer.
    pub async fn alarms(
        &self,
        kind: &str,
        after: Option<StateInfo>,
    ) -> Result<Vec<StateInfo>, StoreError> {
        self.scan(kind, Some(StoredTime::MAX), after).await
    }

    /// Returns statistics about this node's writes to the store.
    #[must_use]
    pub fn stats(&self) -> StoreStats {
        let mut stats = self.leases.connection.stats();
        stats.is_available &= self.leases.lease().is_some_and(|lease| lease.is_valid());
        stats
    }
}

/// These methods are for the other crates of noex.
#[doc(hidden)]
impl Store {
    /// Makes `backend` the store of `node`.
    pub async fn open(node: &LocalNode, backend: Arc<dyn Backend>) -> Result<Self, StoreError> {
        if Self::of(node).is_ok() {
            return Err(StoreError::Invalid("this node already has a store".into()));
        }
        let connection = Arc::new(Connection::new(backend));
        let lease = Lease::begin(node, &connection).await?;
        let assembled = tokio::select! {
            biased;
            assembled = Box::pin(Self::assemble(node, Leases::new(&lease))) => assembled,
            () = Box::pin(lease.run()) => Err(BackendError::LeaseLost.into()),
        };
        let store = match assembled {
            Ok(store) => store,
            Err(error) => {
                let _expires_otherwise = lease.backend().close(lease.number).await;
                return Err(error);
            }
        };

        node.extend(Arc::new(store.conflicts().clone()));
        node.extend_permanently(Arc::new(HOLDER_CHECK));
        node.extend(Arc::new(store.clone()));
        store.records.install(node);
        let first = lease.number;
        // The task ends when the store is closed.
        let running = node.vitals().guard("store", store.clone().run(lease));
        let leases = store.leases.clone();
        drop(task::spawn(node, async move {
            running.await;
            leases.abandon(first).await;
        }));
        Joiner::join_all(node, store.conflicts()).await;
        Ok(store)
    }

    /// Finishes the queued writes within `limit`, and removes the lease.
    pub async fn close(&self, limit: Duration) {
        self.leases.close(limit).await;
    }

    /// Returns how far the entity `pid` has come with the `work` for which it was started. The
    /// entity must be running. The caller must hold no lock, because this may drop its record.
    #[must_use]
    pub fn status_of(&self, kind: &str, key: &EncodedKey, pid: Pid, work: DueWork) -> WorkStatus {
        let key = Key::new(kind, key.clone());
        self.records.status_of(&key, pid, work)
    }

    /// Returns the process of this node that has loaded the state with this key.
    #[must_use]
    pub fn server_of(&self, key: &Key) -> Option<Pid> {
        self.leases.lease()?.server_of(key)
    }

    /// Whether the store is unavailable, has left a request unanswered for this long, or holds up a
    /// commit with the lock of another client.
    #[must_use]
    pub fn is_stalled(&self, limit: Duration) -> bool {
        let lease = self.leases.lease();
        let is_locked =
            lease.and_then(|lease| lease.with(|state| !state.writes.keys_aside().is_empty()));
        is_locked == Some(true)
            || !self.stats().is_available
            || self.leases.connection.longest_wait() >= limit
    }

    /// Stops using the store at once.
    pub fn abort(&self) {
        self.leases.abort();
    }

    /// Returns the lease of this node, and its successors.
    #[must_use]
    pub const fn leases(&self) -> &Leases {
        &self.leases
    }

    /// Returns what this node knows of other stores, clusters and sides of a partition.
    #[must_use]
    pub fn conflicts(&self) -> &Conflicts {
        &self.records.conflicts
    }

    /// Compares a durable type with the recorded shapes of its protocol, and records it. Fails if
    /// it would misread the stored states. A type that has passed on this node always passes.
    pub async fn admit(&self, node: &LocalNode, server_type: ServerType) -> Result<(), ExitReason> {
        self.shapes().admit(node, &server_type).await
    }

    pub(crate) fn shapes(&self) -> &Arc<ShapeRecords> {
        &self.records.shapes
    }

    /// Returns the scan for work that is due.
    #[must_use]
    pub fn scanner(&self) -> &Scanner {
        &self.records.scanner
    }

    /// Records that the entities with this protocol name have these job `functions`.
    pub fn add_job_owner(&self, protocol: &'static str, functions: &'static [JobFunction]) {
        self.records.add_job_owner(protocol, functions);
    }

    /// Returns what the queues of jobs on this node share.
    #[must_use]
    pub fn jobs(&self) -> Jobs {
        Jobs {
            conflicts: self.conflicts().clone(),
            quarantine: Arc::clone(&self.records.quarantine),
            activities: Arc::clone(&self.records.activities),
        }
    }

    /// Returns what each kind of jobs has done on this node. `retried` counts the stored jobs of a
    /// kind that wait for another attempt. A kind only counts as failing if this is called every
    /// few seconds.
    pub fn job_activity(&self, retried: impl Fn(&str) -> u64) -> Vec<(Arc<str>, JobActivity)> {
        let Some(lease) = self.leases.lease() else {
            return Vec::new();
        };
        let mut activities = self.records.activities.lock();
        let now = StoredTime::floor(lease.now());
        let reports = activities
            .iter_mut()
            .map(|(kind, activity)| (Arc::clone(kind), activity.report(retried(kind), now)));
        reports.collect()
    }

    /// Waits until this node has the claim on `item`, which is a slot of entities or the name of
    /// a server. Also waits while a better side of a network partition runs the item.
    pub async fn claim(&self, item: &Arc<str>) -> Result<Claim, StoreError> {
        self.conflicts().claim(item, Until::Stored).await
    }

    /// Returns `true` if the store shows that no node has the claim on `item`. Returns `false` if
    /// the store can't be read.
    pub async fn is_unclaimed(&self, item: &str) -> bool {
        match self.backend().read(&[Key::claim(item.as_bytes())]).await {
            Ok(claims) => !claims.iter().flatten().any(is_held),
            Err(_) => false,
        }
    }

    #[must_use]
    pub fn backend(&self) -> &dyn Backend {
        self.leases.backend()
    }

    /// Returns a stored state as any type that can be decoded from it.
    pub async fn read_as<T: DeserializeOwned>(
        &self,
        kind: &str,
        key: EncodedKey,
    ) -> Result<Option<T>, StoreError> {
        let decode = |_, data: &[u8]| decode_value(data).map_err(|error| cause_of(&error));
        self.read_with(kind, key, None, decode).await
    }

    /// Returns a page of a [`Scan`].
    pub async fn scan(
        &self,
        kind: &str,
        due_by: Option<StoredTime>,
        after: Option<StateInfo>,
    ) -> Result<Vec<StateInfo>, StoreError> {
        let scan = Scan {
            kind: kind.into(),
            due_by,
            after,
            limit: PAGE_SIZE,
        };
        Ok(self.backend().scan(&scan).await?)
    }

    #[must_use]
    pub fn rows(&self) -> BackendRows {
        BackendRows(Arc::clone(&self.leases.connection.backend))
    }

    async fn assemble(node: &LocalNode, leases: Leases) -> Result<Self, StoreError> {
        let rows = BackendRows(Arc::clone(&leases.connection.backend));
        let mut keys = shape_keys(&rows).await?;
        keys.push(Key::epoch_floor());
        let mut found = rows.read_existing(&keys).await?;
        let floor = found.pop_if(|row| row.key == Key::epoch_floor());
        let origin = Origin::of(leases.backend().id(), floor.as_ref());
        let conflicts = Conflicts::new(node, &leases).await?;
        let shapes = ShapeRecords::new(leases.clone(), conflicts.clone(), found);
        let records = Records::new(leases.clone(), conflicts.clone(), shapes, origin);
        let records = Arc::new(records);

        let followers = Arc::clone(&records.followers);
        StoreServer {
            conflicts,
            followers,
        }
        .start_on(node)
        .await?;
        Ok(Self {
            leases,
            records,
            outbox: Arc::new(Outbox::new()),
        })
    }

    /// `format` is that of a `T`, if it declares one.
    async fn read_with<T>(
        &self,
        kind: &str,
        key: EncodedKey,
        format: Option<u32>,
        decode: fn(u32, &[u8]) -> Result<T, String>,
    ) -> Result<Option<T>, StoreError> {
        let row = read_row(self.backend(), &Key::new(kind, key)).await?;
        let Some(data) = row.data else {
            return Ok(None);
        };

        let refusal = match format {
            Some(own) if own < row.format => {
                Box::pin(refusal_of_read(self.shapes(), kind, own, row.format)).await?
            }
            Some(_) | None => None,
        };
        let decoded = match refusal {
            Some(cause) => Err(cause),
            None => decode(row.format, &data),
        };
        match decoded {
            Ok(state) => Ok(Some(state)),
            Err(cause) => {
                let key = row.key.key;
                let name = type_name::<T>();
                Err(StoreError::Codec(format!(
                    "the state of {kind} {key:?} can't be loaded as `{name}`: {cause}"
                )))
            }
        }
    }

    /// Runs all that the parts do in the background, until the store is closed.
    async fn run(self, first: Arc<Lease>) {
        let node = first.node.clone();
        let leases = &self.leases;
        let beside_leases = async {
            tokio::select! {
                biased;
                never = Box::pin(self.records.followers.run(leases, &node)) => match never {},
                () = Box::pin(self.outbox.run(leases)) => {}
                never = Box::pin(self.scanner().run(&node)) => match never {},
                panic = self.backend().died() => resume_unwind(Box::new(panic)),
            }
        };
        leases
            .run(first, |lease| self.run_under(lease), beside_leases)
            .await;
    }

    /// Runs what begins again with each lease.
    async fn run_under(&self, lease: Arc<Lease>) -> Infallible {
        tokio::select! {
            biased;
            never = Box::pin(purge(&lease)) => never,
            never = Box::pin(expire_claims(&lease)) => never,
            never = Box::pin(patrol(&lease, self.scanner())) => never,
            never = Box::pin(watch_notices(&lease, self.scanner())) => never,
            never = Box::pin(self.conflicts().keep(&lease)) => never,
            never = Box::pin(self.shapes().keep(&lease)) => never,
        }
    }
}
