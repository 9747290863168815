//! `Conflicts`: what a node knows of other stores, clusters and sides, and the claims that respect it.

use std::convert::Infallible;
use std::sync::Arc;

use noex_core::{ExitReason, LocalNode, Pid};

use super::comparison::Comparisons;
use super::other_stores::OtherStores;
use super::own_hosts::OwnHosts;
use super::partition::Partition;
use super::rival::Rival;
use super::roster;
use crate::backend::{BackendError, Key, StoreError};
use crate::leases::{
    Claim, Lease, Leases, Load, OpenKey, StoredState, Taken, TooLate, Until, stopped,
};

/// Decides whether this node may run a durable server. This handle is cheap to clone.
#[derive(Debug, Clone)]
pub struct Conflicts {
    pub(super) leases: Leases,
    pub(super) comparisons: Arc<Comparisons>,
    pub(super) others: Arc<OtherStores>,
    pub(super) hosts: Arc<OwnHosts>,
    pub(super) partition: Arc<Partition>,
}

impl Conflicts {
    pub(crate) async fn new(node: &LocalNode, leases: &Leases) -> Result<Self, BackendError> {
        Ok(Self {
            leases: leases.clone(),
            comparisons: Arc::new(Comparisons::new(node, leases.backend()).await?),
            others: Arc::default(),
            hosts: Arc::default(),
            partition: Arc::default(),
        })
    }

    /// Keeps the roster, and compares the sides and the stores, for as long as `lease` lasts.
    pub(crate) async fn keep(&self, lease: &Lease) -> Infallible {
        tokio::select! {
            biased;
            never = roster::keep(lease, &self.hosts) => never,
            never = self.partition.keep(lease) => never,
            never = self.recheck_others(lease), if lease.is_shared() => never,
        }
    }

    /// Waits until this node has the claim on `item`, and no better side of a partition runs it.
    pub(crate) async fn claim(&self, item: &Arc<str>, until: Until) -> Result<Claim, StoreError> {
        loop {
            tokio::select! {
                biased;
                () = self.partition.yields(item) => {}
                claim = self.leases.claim::<Rival>(item, until) => return claim,
            }
            tokio::select! {
                biased;
                () = self.leases.closed() => return Err(stopped()),
                () = self.partition.resumes(item) => {}
            }
        }
    }

    /// Waits until the server `pid` is the only one with this `key`, and reads its row.
    ///
    /// If the load is dropped, this refuses its calls and fails with [`ExitReason::Moved`]. So the start
    /// does not count as failed, and later messages go to a new process.
    pub(crate) async fn claim_and_read(
        &self,
        pid: Pid,
        item: &Arc<str>,
        key: Key,
        load: Load,
    ) -> Result<(OpenKey, StoredState), ExitReason> {
        let (open_key, read) = loop {
            let claim = self
                .claim(item, Until::Writing)
                .await
                .map_err(ExitReason::error)?;
            let opened = claim.open(pid, key.clone(), load.clone()).await;
            match opened.map_err(ExitReason::error)? {
                Ok(opened) => break opened,
                // The claim of the item is not kept meanwhile, so that the item can move on.
                Err(Taken::Key(taken)) => taken.released().await,
                Err(Taken::Item) => {}
                Err(Taken::Turn(TooLate(deadline))) => {
                    let calls = load.calls.expect("only the load for calls is dropped");
                    calls.refuse_until(deadline);
                    return Err(ExitReason::Moved);
                }
            }
        };
        let lease = &open_key.fenced.claim.lease;
        let stored = lease.settle(&key, read).await.map_err(ExitReason::error)?;
        Ok((open_key, stored))
    }
}
