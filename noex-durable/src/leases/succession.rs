//! `Leases`: the current lease of a node, and the loop that gets a new one when it is lost.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use noex_core::id::EncodedKey;
use noex_core::stop_budget::LEASE_REMOVAL_TIMEOUT;
use noex_core::{EventKind, ExitReason, LocalNode, report};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::claim::{Claim, Rivalry, Until};
use super::connection::Connection;
use super::lease::Lease;
use crate::backend::auxiliary_tables::{LogPage, LogRead};
use crate::backend::{Backend, BackendError, Key, LeaseId, StoreError};
use crate::blame::Eviction;

/// The delay before a failed probe is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The leases of a node, of which it has one at a time. This handle is cheap to clone.
#[derive(Debug, Clone)]
pub struct Leases {
    pub(crate) connection: Arc<Connection>,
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
    Lost(LeaseId),
    /// Other nodes can use the store, but this node can't renew, read or write. It hands its slots
    /// and named servers over to other nodes.
    CutOff,
    Closed,
}

impl Leases {
    pub(crate) fn new(first: &Arc<Lease>) -> Self {
        Self {
            connection: Arc::clone(&first.connection),
            status: watch::Sender::new(Status::Leased(Arc::clone(first))),
        }
    }

    /// Fails with the remedy if this node can't use the tables of auxiliary rows. Waits while the store
    /// is unavailable. After the first success, this sends no request.
    ///
    /// # Errors
    /// [`StoreError::Invalid`] with the remedy.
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
        let key = Key::new(kind, key.clone());
        self.lease().is_some_and(|lease| lease.wake(&key))
    }

    /// Releases the claim on the slot `item` without waiting for its durable servers: each of them,
    /// even if it is still loading, first takes a claim of its own key. Returns at once. A later
    /// claim keeps the slot's claim, or takes it again.
    pub fn release_claim(&self, item: &str) {
        if let Some(lease) = self.lease() {
            Claim::release(&lease, item);
        }
    }

    /// From now on, deletes the claims of the children of `supervisor` once they are free. Their
    /// states stay, and their epochs continue to rise.
    pub fn expire_claims(&self, supervisor: &str) {
        // A store that is not shared has no claims.
        if self.backend().is_shared() {
            let mut prefixes = self.connection.expiring_prefixes.lock();
            prefixes.insert(format!("{supervisor}/"));
        }
    }

    /// Returns the number of this node's lease if it was not renewed in time. The lease may still
    /// exist in the store.
    #[must_use]
    pub fn overdue_lease(&self) -> Option<u64> {
        match &*self.status.borrow() {
            Status::Leased(lease) if !lease.is_overdue() => None,
            Status::Leased(lease) => Some(lease.number.get()),
            Status::Lost(lease) => Some(lease.get()),
            Status::CutOff | Status::Closed => None,
        }
    }

    /// Returns `true` if a recent answer from the store shows that `lease`, which belongs to
    /// another node, no longer exists.
    #[must_use]
    pub fn is_removed(&self, lease: u64) -> bool {
        self.lease()
            .is_some_and(|own| own.is_removed(LeaseId::new(lease)))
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
            Some(lease) if lease.is_stalled() => Some(lease.number.get()),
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
            && own.number == LeaseId::new(lease)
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

    /// Runs `lease`, and gets a new one whenever it is lost, until the store is closed. `under_each`
    /// runs for as long as each lease does, and `beside_all` for the whole time.
    pub(crate) async fn run<F: Future<Output = Infallible>>(
        &self,
        mut lease: Arc<Lease>,
        under_each: impl Fn(Arc<Lease>) -> F,
        beside_all: impl Future<Output = ()>,
    ) {
        let node = lease.node.clone();
        let leases = async {
            loop {
                tokio::select! {
                    biased;
                    () = self.offer(&lease) => {}
                    () = lease.run() => {}
                    never = under_each(Arc::clone(&lease)) => match never {},
                }

                // `abort` can end the lease from another thread, after `closed` was polled below.
                if self.is_closed() {
                    return;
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
            () = self.closed() => {}
            () = leases => {}
            () = beside_all => {}
        }

        // Close the file here. Otherwise, after `abort`, remaining handles of this store would keep
        // it locked, and the next node could not open it.
        if !lease.is_shared() {
            let _already_closed = self.backend().close(lease.number).await;
        }
    }

    /// Finishes the queued writes and removes the lease, so that other nodes need not wait for it
    /// to expire.
    pub(crate) async fn close(&self, limit: Duration) {
        if let Some(lease) = self.lease()
            && !self.close_lease(&lease, limit).await
        {
            report!(
                warn,
                EventKind::UncleanStop,
                "store not closed gracefully: changes that were not answered yet may be missing"
            );
        }
        self.abort();
    }

    /// Stops using the store at once.
    pub(crate) fn abort(&self) {
        if let Status::Leased(lease) = self.status.send_replace(Status::Closed) {
            lease.end(&ExitReason::Shutdown);
        }
    }

    /// Closes the store if [`run`](Self::run) has panicked, so that no server waits for a commit. A
    /// file is unlocked. A shared lease must expire, because its servers may still be running.
    pub(crate) async fn abandon(&self, first: LeaseId) {
        if self.is_closed() {
            return;
        }
        self.abort();
        if !self.backend().is_shared() {
            let _already_closed = self.backend().close(first).await;
        }
    }

    /// Waits until this node has the claim on `item`, under this lease or a later one.
    pub(crate) async fn claim<R: Rivalry>(
        &self,
        item: &Arc<str>,
        until: Until,
    ) -> Result<Claim, StoreError> {
        let mut changes = self.status.subscribe();
        loop {
            let status = changes.borrow_and_update().clone();
            let claim = match status {
                Status::Leased(lease) => Claim::acquire::<R>(lease, item, until).await,
                Status::Lost(_) | Status::CutOff => None,
                Status::Closed => return Err(stopped()),
            };
            match claim {
                Some(claim) => return claim,
                None => changes.changed().await.expect("`self` has the sender"),
            }
        }
    }

    pub(crate) fn backend(&self) -> &dyn Backend {
        &*self.connection.backend
    }

    /// Waits until the store is closed.
    pub(crate) async fn closed(&self) {
        self.until(|status| matches!(status, Status::Closed)).await;
    }

    pub(crate) fn lease(&self) -> Option<Arc<Lease>> {
        match &*self.status.borrow() {
            Status::Leased(lease) => Some(Arc::clone(lease)),
            Status::Lost(_) | Status::CutOff | Status::Closed => None,
        }
    }

    /// Returns the lease of this node, if the store is shared and the lease is not overdue.
    pub(crate) fn renewed_lease(&self) -> Option<Arc<Lease>> {
        self.lease()
            .filter(|lease| lease.is_shared() && !lease.is_overdue())
    }

    pub(crate) fn has_written_states(&self) -> bool {
        self.connection.has_written_states.load(Ordering::Relaxed)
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

    pub(crate) fn lease_number(&self) -> Result<LeaseId, BackendError> {
        Ok(self.lease().ok_or(BackendError::LeaseLost)?.number)
    }

    /// Reads pages of logs in one request.
    pub(crate) async fn entries(&self, reads: &[LogRead]) -> Result<Vec<LogPage>, BackendError> {
        let lease = self.lease_number()?;
        self.backend().auxiliary().entries(lease, reads).await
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
        let left = left.min(LEASE_REMOVAL_TIMEOUT);
        if !matches!(timeout(left, removed).await, Ok(Ok(()))) {
            noex_core::info!("lease not removed from the store: it expires; nothing is lost");
        }
        true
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
}

fn report_loss(lease: &Lease) {
    if lease.backend().has_gone_back(lease.number) {
        report!(
            error,
            lease.node,
            EventKind::StoreWentBack,
            "the store has gone back in time, as after a restore or a fail-over, and may lack \
             answered changes: ending the servers of this node; they start again from their \
             stored states"
        );
    } else {
        report!(
            warn,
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
