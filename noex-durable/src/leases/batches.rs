//! Sends the queued commits of a lease in batches, and tells their writers the outcomes.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use tokio::sync::mpsc;
use tokio::task::coop::consume_budget;
use tokio::time::Instant;

use super::lease::{Lease, Waiter};
use crate::backend::{BackendError, Commit, Key};

/// A commit, and the writer that waits for its outcome.
type Write = (Commit, Waiter);

impl Lease {
    /// Returns when the lease is lost.
    pub(crate) async fn write_forever(&self) {
        // Batches are confirmed in the order of their outcomes, so the versions of a key are too.
        let (stored, unconfirmed) = mpsc::channel(1);
        let write = async move {
            // There is one loop for each batch that can be open.
            tokio::select! {
                biased;
                _lost = self.write_batches(&stored) => {}
                _lost = self.write_batches(&stored) => {}
            }
        };
        // If the lease is lost, the batches in the channel are still confirmed.
        tokio::join!(biased; write, confirm(unconfirmed));
    }

    /// Sends one batch after the other, and passes the stored commits on to be confirmed.
    async fn write_batches(&self, stored: &mpsc::Sender<Vec<Write>>) -> Option<Infallible> {
        loop {
            while !self.with(|state| state.writes.is_due())? {
                self.has_writes.notified().await;
            }
            let batch = self.with(|state| state.writes.take_batch(Instant::now().into_std()))?;
            let (first, _) = &batch[0];
            let first = first.row.key.clone();
            let batch = self.write_batch(batch).await?;
            stored.send(batch).await.ok()?;
            self.with(|state| state.writes.close(&first, Instant::now().into_std()))?;
        }
    }

    /// Returns the commits that are stored, or `None` if the lease is lost.
    async fn write_batch(&self, mut batch: Vec<Write>) -> Option<Vec<Write>> {
        batch.retain(|(_, waiter)| !waiter.writer.has_failed());
        let mut parts = vec![&batch[..]];
        let mut refused = BTreeMap::new();
        while let Some(part) = parts.pop() {
            let conflict = |key| (key, "the store has another version of it".to_owned());
            match (self.commit(part).await, part) {
                (Ok(keys), _) => refused.extend(keys.into_iter().map(conflict)),
                (Err(BackendError::LeaseLost), _) => return None,
                (Err(error), [(commit, _)]) => {
                    refused.insert(commit.row.key.clone(), error.to_string());
                }
                // Retry the halves to find the bad commit, so that only its server ends.
                (Err(_), _) => parts.extend(part.chunks(part.len().div_ceil(2).max(1))),
            }
        }
        let is_refused = |(commit, _): &mut Write| refused.contains_key(&commit.row.key);
        for (commit, waiter) in batch.extract_if(.., is_refused) {
            waiter.writer.refused(&refused[&commit.row.key]);
        }
        Some(batch)
    }

    async fn commit(&self, batch: &[Write]) -> Result<Vec<Key>, BackendError> {
        let rows: Arc<[Commit]> = batch.iter().map(|(commit, _)| commit.clone()).collect();
        let write = || {
            self.connection
                .backend
                .write(self.number, Arc::clone(&rows))
        };
        let began = Instant::now();
        let refused = self.retry(|state| &mut state.write_stall, write).await?;
        self.connection.count_commit(rows.len(), began.elapsed());
        Ok(refused)
    }
}

/// Tells the writers that their commits are stored, which sends the replies and casts that waited.
async fn confirm(mut stored: mpsc::Receiver<Vec<Write>>) {
    while let Some(batch) = stored.recv().await {
        for (commit, waiter) in batch {
            waiter.writer.stored(commit.row.version);
            // Yield regularly, so that a large batch does not delay the reads or the next batch.
            consume_budget().await;
        }
    }
}
