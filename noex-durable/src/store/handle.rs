//! `Store`: the store of a node, and the task that gets a new lease when one is lost.

use std::any::type_name;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use noex_core::codec::decode_value;
use noex_core::id::EncodedKey;
use noex_core::{EventKind, ExitReason, LocalNode, Pid, report, task};
use noex_gen_server::moving::cause_of;
use noex_gen_server::versions::{describe_formats, own_format};
use noex_gen_server::{GenServer, durable, versions};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::backend::{Backend, BackendError, CLAIMS, Key, Scan, StateInfo, StoreError, due_of};
use crate::blame::Eviction;
use crate::conflicts::{Comparisons, HOLDER_CHECK, Joiner, OwnHosts, Partition, roster};
use crate::leases::{Claim, Connection, Lease, StoreStats, Until};
use crate::log::Followers;
use crate::messages::{Outbox, write_outbox};
use crate::records::{DueWork, WorkStatus};

/// The released log target, on which users filter.
const LOG: &str = "noex_gen_server::store::handle";

/// The maximum number of states that one listing request returns.
const PAGE_SIZE: usize = 1_000;

/// The delay before a failed probe is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// How long a node that stops waits for the removal of its lease. Without it, other nodes wait 3 s.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(1);

/// The file or the database that keeps the states of a node's durable servers.
///
/// This handle is cheap to clone. Its methods work on what is stored, without starting any servers.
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
    pub(crate) connection: Arc<Connection>,
    pub(crate) comparisons: Arc<Comparisons>,
    pub(crate) hosts: Arc<OwnHosts>,
    pub(crate) partition: Arc<Partition>,
    pub(crate) followers: Arc<Followers>,
    pub(crate) outbox: Arc<Outbox>,
    status: watch::Sender<Status>,
}

/// The status of this node's lease.
///
/// ```text
///   Leased ── lease removed ─────────────────► Lost ── new lease ────────────────► Leased
///      └───── only other nodes reach the store ──► CutOff ── new lease, and a write ──► Leased
///   any status ── the node stops ──► Closed
/// ```
#[derive(Debug, Clone)]
enum Status {
    Leased(Arc<Lease>),
    /// The lease with this number was lost. Servers that start wait for the next one.
    Lost(u64),
    /// Other nodes can use the store, but this node can't renew, read or write. It hands its slots
    /// and named servers over to other nodes.
    CutOff,
    Closed,
}

impl Store {
    /// Returns the store of the current node.
    ///
    /// # Errors
    /// [`StoreError::NoStore`] if there is none.
    pub fn current() -> Result<Self, StoreError> {
        Self::of(&LocalNode::current().ok_or(StoreError::NoStore)?)
    }

    /// Returns the store of `node`.
    ///
    /// # Errors
    /// [`StoreError::NoStore`] if there is none.
    pub fn of(node: &impl AsRef<LocalNode>) -> Result<Self, StoreError> {
        let store = node.as_ref().extension().map(Arc::unwrap_or_clone);
        store.ok_or(StoreError::NoStore)
    }

    /// Returns the stored state of the entity with this key, or of the server with this name. An
    /// older format goes through its migration, and a newer one is tried as an `S`.
    ///
    /// # Errors
    /// [`StoreError::Unavailable`], or [`StoreError::Codec`] if the state is not an `S`.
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
        let key = S::KEY_CODEC.encode(&key);
        let key = key.map_err(|error| StoreError::Codec(cause_of(&error)))?;
        self.read_with(S::protocol(), key, decode).await
    }

    /// Returns the protocol names of all servers that have stored states.
    ///
    /// # Errors
    /// [`StoreError::Unavailable`] if the store does not answer.
    pub async fn kinds(&self) -> Result<Vec<String>, StoreError> {
        let mut kinds = self.backend().kinds().await?;
        kinds.retain(|kind| kind != CLAIMS);
        Ok(kinds)
    }

    /// Lists up to 1,000 states of the servers with the protocol name `kind`. To get the next ones,
    /// pass the last entry as `after`.
    ///
    /// # Errors
    /// [`StoreError::Unavailable`] if the store does not answer.
    pub async fn states(
        &self,
        kind: &str,
        after: Option<StateInfo>,
    ) -> Result<Vec<StateInfo>, StoreError> {
        self.scan(kind, None, after).await
    }

    /// Like [`states`](Self::states), for the states with an alarm. The earliest alarm is first.
    ///
    /// # Errors
    /// [`StoreError::Unavailable`] if the store does not answer.
    pub async fn alarms(
        &self,
        kind: &str,
        after: Option<StateInfo>,
    ) -> Result<Vec<StateInfo>, StoreError> {
        self.scan(kind, Some(due_of(Duration::MAX)), after).await
    }

    /// Returns the statistics of this node's writes.
    #[must_use]
    pub fn stats(&self) -> StoreStats {
        let mut stats = self.connection.stats();
        stats.is_available &= self.lease().is_some_and(|lease| lease.is_valid());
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
        let checked = async {
            let store = Self {
                comparisons: Arc::new(Comparisons::new(node, lease.backend()).await?),
                connection,
                hosts: Arc::default(),
                partition: Arc::default(),
                followers: Arc::new(Followers::new()),
                outbox: Arc::new(Outbox::new()),
                status: watch::Sender::new(Status::Leased(Arc::clone(&lease))),
            };
            store.answer_comparisons(node).await?;
            Ok::<_, StoreError>(store)
        };
        let checked = tokio::select! {
            biased;
            checked = Box::pin(checked) => checked,
            () = Box::pin(lease.run()) => Err(BackendError::LeaseLost.into()),
        };
        let store = match checked {
            Ok(store) => store,
            Err(error) => {
                let _expires_otherwise = lease.backend().close(lease.number).await;
                return Err(error);
            }
        };
        node.extend(Arc::new(HOLDER_CHECK));
        node.extend(Arc::new(store.clone()));
        durable::install(node, store.clone());
        // The task ends when the store is closed.
        drop(task::spawn(node, store.clone().run(lease)));
        Joiner::join_all(node, &store).await;
        Ok(store)
    }

    /// Finishes the queued writes and removes the lease, so that other nodes need not wait for it
    /// to expire.
    pub async fn close(&self, limit: Duration) {
        if let Some(lease) = self.lease()
            && !self.close_lease(&lease, limit).await
        {
            report!(
                target: LOG, warn,
                EventKind::UncleanStop,
                "store not closed gracefully: changes that were not answered yet may be missing"
            );
        }
        self.abort();
    }

    /// Returns `false` if changes of states may be missing.
    async fn close_lease(&self, lease: &Lease, limit: Duration) -> bool {
        let began = Instant::now();
        if timeout(limit, lease.states_flushed()).await.is_err() {
            return false;
        }
        let left = limit.saturating_sub(began.elapsed());
        let removed = async {
            lease.flushed().await;
            self.abort();
            self.backend().close(lease.number).await
        };
        if !lease.is_shared() {
            return matches!(timeout(left, removed).await, Ok(Ok(())));
        }
        let left = left.min(REMOVAL_TIMEOUT);
        if !matches!(timeout(left, removed).await, Ok(Ok(()))) {
            tracing::info!(
                target: LOG, "lease not removed from the store: it expires; nothing is lost"
            );
        }
        true
    }

    /// Fails with the remedy if this node can't use the tables of auxiliary rows. Waits while the store
    /// is unavailable. After the first success, this sends no request.
    pub async fn check_tables(&self) -> Result<(), StoreError> {
        let is_checked = &self.connection.has_tables;
        if is_checked.load(Ordering::Relaxed) {
            return Ok(());
        }
        // Without a lease no server starts, and the first start checks again.
        let Some(lease) = self.lease() else {
            return Ok(());
        };
        match lease.until_known(|| lease.auxiliary().check()).await {
            Ok(()) => is_checked.store(true, Ordering::Relaxed),
            Err(BackendError::BadData(remedy)) => return Err(StoreError::Invalid(remedy)),
            Err(BackendError::LeaseLost | BackendError::Unavailable(_) | BackendError::Locked) => {}
        }
        Ok(())
    }

    /// Warns if the store can't hold all characters that the views of `kind` can have.
    pub fn warn_of_encoding(&self, node: &LocalNode, kind: &'static str) {
        self.connection.warn_of_encoding(node, kind);
    }

    /// Tells a server to read its messages. Returns `false` if it does not run on this node.
    #[must_use]
    pub fn wake(&self, kind: &str, key: &EncodedKey) -> bool {
        let key = Key {
            kind: kind.into(),
            key: key.clone(),
        };
        self.lease().is_some_and(|lease| lease.wake(&key))
    }

    /// Returns how far the entity `pid` has come with the `work` for which it was started. The
    /// entity must be running. The caller must hold no lock, because this may drop its record.
    #[must_use]
    pub fn status_of(&self, kind: &str, key: &EncodedKey, pid: Pid, work: DueWork) -> WorkStatus {
        let key = Key {
            kind: kind.into(),
            key: key.clone(),
        };
        if let Some(lease) = self.lease()
            && let Some(writer) = lease.writer_of(&key, pid)
        {
            writer.status_of(work)
        } else {
            WorkStatus::Loading
        }
    }

    /// Stops using the store at once.
    pub fn abort(&self) {
        if let Status::Leased(lease) = self.status.send_replace(Status::Closed) {
            lease.end(&ExitReason::Shutdown);
        }
    }

    /// Waits until this node has the claim on `item`, which is a slot of entities or the name of
    /// a server. Also waits while a better side of a network partition runs the item.
    pub async fn claim(&self, item: &Arc<str>) -> Result<Claim, StoreError> {
        self.claim_until(item, Until::Stored).await
    }

    pub(crate) async fn claim_until(
        &self,
        item: &Arc<str>,
        until: Until,
    ) -> Result<Claim, StoreError> {
        loop {
            tokio::select! {
                biased;
                () = self.partition.yields(item) => {}
                claim = self.claim_anywhere(item, until) => return claim,
            }
            tokio::select! {
                biased;
                () = self.until(|status| matches!(status, Status::Closed)) => return Err(stopped()),
                () = self.partition.resumes(item) => {}
            }
        }
    }

    /// Releases the claim on the slot `item` without waiting for its durable servers: each of them,
    /// even if it is still loading, first takes a claim of its own key. Returns at once. A later
    /// [`claim`](Self::claim) keeps the slot's claim, or takes it again.
    pub fn release_claim(&self, item: &str) {
        if let Some(lease) = self.lease() {
            Claim::release(&lease, item);
        }
    }

    /// Returns the number of this node's lease if it was not renewed in time. The lease may still
    /// exist in the store.
    #[must_use]
    pub fn overdue_lease(&self) -> Option<u64> {
        match &*self.status.borrow() {
            Status::Leased(lease) if lease.is_valid() => None,
            Status::Leased(lease) => Some(lease.number),
            Status::Lost(lease) => Some(*lease),
            Status::CutOff | Status::Closed => None,
        }
    }

    /// Returns `true` if a recent answer from the store shows that `lease`, which belongs to
    /// another node, no longer exists.
    #[must_use]
    pub fn is_removed(&self, lease: u64) -> bool {
        self.lease().is_some_and(|own| own.is_removed(lease))
    }

    /// Gives up an overdue lease, because another node has reported that it is removed.
    pub fn cut_off(&self, lease: u64) {
        if self.overdue_lease() == Some(lease) {
            self.set_status(Status::CutOff);
        }
    }

    /// Returns the number of this node's lease if its reads or writes fail.
    #[must_use]
    pub fn stalled_lease(&self) -> Option<u64> {
        match self.lease() {
            Some(lease) if lease.is_stalled() => Some(lease.number),
            Some(_) | None => None,
        }
    }

    /// Returns `true` after this node has written and read a row, and `false` if it can't now.
    pub async fn probe(&self) -> bool {
        match self.lease() {
            Some(lease) if !lease.is_stalled() => lease.probe().await,
            Some(_) | None => false,
        }
    }

    /// Records that another node has [probed](Self::probe) the store while `lease` was stalled.
    /// Gives up the lease if that shows that only this node fails.
    pub fn other_wrote(&self, lease: u64) {
        if let Some(own) = self.lease()
            && own.number == lease
            && own.handle_other_wrote()
        {
            self.set_status(Status::CutOff);
        }
    }

    /// Returns `true` from the time that the node gives up its lease, until it has written under a
    /// new one.
    #[must_use]
    pub fn is_cut_off(&self) -> bool {
        matches!(*self.status.borrow(), Status::CutOff)
    }

    #[must_use]
    pub fn backend(&self) -> &dyn Backend {
        &*self.connection.backend
    }

    /// Returns a stored state as any type that can be decoded from it.
    pub async fn read_as<T: DeserializeOwned>(
        &self,
        kind: &str,
        key: EncodedKey,
    ) -> Result<Option<T>, StoreError> {
        let decode = |_, data: &[u8]| decode_value(data).map_err(|error| cause_of(&error));
        self.read_with(kind, key, decode).await
    }

    /// Returns a page of a [`Scan`].
    pub async fn scan(
        &self,
        kind: &str,
        due_by: Option<u64>,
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

    /// Like [`claim`](Self::claim), on any side of a partition.
    async fn claim_anywhere(&self, item: &Arc<str>, until: Until) -> Result<Claim, StoreError> {
        let mut changes = self.status.subscribe();
        loop {
            let status = changes.borrow_and_update().clone();
            let claim = match status {
                Status::Leased(lease) => Claim::acquire(lease, item, until).await,
                Status::Lost(_) | Status::CutOff => None,
                Status::Closed => return Err(stopped()),
            };
            match claim {
                Some(claim) => return claim,
                None => changes.changed().await.expect("`self` has the sender"),
            }
        }
    }

    async fn read_with<T>(
        &self,
        kind: &str,
        key: EncodedKey,
        decode: fn(u32, &[u8]) -> Result<T, String>,
    ) -> Result<Option<T>, StoreError> {
        let keys = [Key {
            kind: kind.into(),
            key,
        }];
        let Some(Some(stored)) = self.backend().read(&keys).await?.pop() else {
            return Ok(None);
        };
        let Some(data) = stored.row.data else {
            return Ok(None);
        };
        match decode(stored.row.format, &data) {
            Ok(state) => Ok(Some(state)),
            Err(cause) => {
                let key = &keys[0].key;
                let name = type_name::<T>();
                Err(StoreError::Codec(format!(
                    "the state of {kind} {key:?} can't be loaded as `{name}`: {cause}"
                )))
            }
        }
    }

    pub(crate) fn lease(&self) -> Option<Arc<Lease>> {
        match &*self.status.borrow() {
            Status::Leased(lease) => Some(Arc::clone(lease)),
            Status::Lost(_) | Status::CutOff | Status::Closed => None,
        }
    }

    /// Waits until this node has a lease. Returns `None` if the store is closed.
    pub(crate) async fn next_lease(&self) -> Option<Arc<Lease>> {
        let mut status = self.status.subscribe();
        let is_reached = |status: &Status| matches!(status, Status::Leased(_) | Status::Closed);
        match &*status.wait_for(is_reached).await.ok()? {
            Status::Leased(lease) => Some(Arc::clone(lease)),
            Status::Lost(_) | Status::CutOff | Status::Closed => None,
        }
    }

    pub(crate) fn is_closed(&self) -> bool {
        matches!(*self.status.borrow(), Status::Closed)
    }

    fn set_status(&self, next: Status) {
        self.status.send_modify(|status| {
            if !matches!(status, Status::Closed) {
                *status = next;
            }
        });
    }

    async fn until(&self, is_reached: fn(&Status) -> bool) {
        drop(self.status.subscribe().wait_for(is_reached).await);
    }

    /// Lets servers use `lease`, and returns when it is given up. A node that was cut off must
    /// write first, because it may be able to renew a lease without being able to write.
    async fn offer(&self, lease: &Arc<Lease>) {
        while self.is_cut_off() && !lease.probe().await {
            sleep(RETRY_DELAY).await;
        }
        self.set_status(Status::Leased(Arc::clone(lease)));
        self.until(|status| matches!(status, Status::CutOff)).await;
    }

    /// Runs the current lease, and gets a new one whenever it is lost, until the store is closed.
    async fn run(self, mut lease: Arc<Lease>) {
        let node = lease.node.clone();
        let leases = async {
            loop {
                tokio::select! {
                    biased;
                    () = self.offer(&lease) => {}
                    () = lease.run() => {}
                    never = roster::keep(&lease, &self.hosts) => match never {},
                    never = self.partition.keep(&lease) => match never {},
                }
                if !self.is_cut_off() {
                    self.set_status(Status::Lost(lease.number));
                }
                report_loss(&lease);
                lease.end(&Eviction::LeaseLost.into());
                let begin = || Lease::begin(&node, &self.connection);
                let next = self.connection.retry(&node, begin).await;
                lease = next.expect("`begin` only fails if the store is unavailable");
            }
        };
        tokio::select! {
            biased;
            () = self.until(|status| matches!(status, Status::Closed)) => {}
            () = leases => {}
            never = Box::pin(self.followers.run(&self, &node)) => match never {},
            () = Box::pin(write_outbox(&self)) => {}
        }
        // Close the file here. Otherwise, after `abort`, remaining handles of this store would keep
        // it locked, and the next node could not open it.
        if !lease.is_shared() {
            let _already_closed = self.backend().close(lease.number).await;
        }
    }
}

fn report_loss(lease: &Lease) {
    if lease.backend().has_gone_back(lease.number) {
        report!(
            target: LOG, error,
            lease.node,
            EventKind::StoreWentBack,
            "the store has gone back in time, as after a restore or a fail-over, and may lack \
             answered changes: ending the servers of this node; they start again from their \
             stored states"
        );
    } else {
        report!(
            target: LOG, warn,
            lease.node,
            EventKind::LeaseLost,
            "lease in the store lost, because this node was paused or could not use the \
             store: ending its servers; they start again from their stored states"
        );
    }
}

pub(crate) fn stopped() -> StoreError {
    StoreError::Unavailable("this node has stopped".into())
}
