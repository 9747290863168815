//! Sends the queued commits of a lease in batches, and tells their writers the outcomes.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout_at};

use super::lease::{Lease, Waiter};
use super::set_aside::{SetAside, Unwritten};
use crate::backend::{BackendError, Commit, Key};

/// How often commits are sent although they are known to be locked. The store can only name the
/// client that has a lock while a request waits for it.
const KNOCK_INTERVAL: Duration = Duration::from_millis(700);

/// A commit, and the writer that waits for its outcome.
type Write = (Commit, Waiter);

/// What the loops that write have in common.
struct Batches<'a> {
    lease: &'a Lease,
    /// Batches are confirmed in the order of their outcomes, so the versions of a key are too.
    stored: mpsc::Sender<Vec<Write>>,
    aside: Mutex<SetAside<Waiter>>,
    has_aside: Notify,
}

impl Lease {
    /// Returns when the lease is lost.
    pub(crate) async fn write_forever(&self) {
        let (stored, unconfirmed) = mpsc::channel(1);
        let write = async move {
            let batches = Batches {
                lease: self,
                stored,
                aside: Mutex::new(SetAside::new()),
                has_aside: Notify::new(),
            };
            // There is one loop for each batch that can be open.
            tokio::select! {
                biased;
                _lost = batches.write_queued() => {}
                _lost = batches.write_queued() => {}
                _lost = batches.write_aside() => {}
            }
        };
        // If the lease is lost, the batches in the channel are still confirmed.
        tokio::join!(biased; write, confirm(unconfirmed));
    }

    /// See [`Backend::locked`](crate::backend::Backend::locked). Returns `None` if the lease is lost.
    pub(super) async fn locked_keys(&self, commits: &[Commit]) -> Option<BTreeSet<Key>> {
        let ask = || self.backend().locked(self.number, commits);
        match self.retry(|state| &mut state.write_stall, ask).await {
            Ok(keys) => Some(keys),
            Err(BackendError::LeaseLost) => None,
            // The write finds the commit that is bad.
            Err(_) => Some(BTreeSet::new()),
        }
    }
}

impl Batches<'_> {
    /// Sends one batch after the other.
    async fn write_queued(&self) -> Option<Infallible> {
        let lease = self.lease;
        loop {
            while !lease.with(|state| state.writes.is_due())? {
                lease.has_writes.notified().await;
            }

            let (batch, asks_first) = lease.with(|state| {
                let batch = state.writes.take_batch(Instant::now().into_std());
                // A lock that one commit has met probably concerns others too.
                (batch, !state.writes.keys_aside().is_empty())
            })?;
            let (first, _) = &batch[0];
            let first = first.row.key.clone();
            let unwritten = self.write(batch, asks_first).await?;

            let now = Instant::now().into_std();
            lease.with(|state| {
                for key in keys_of(&unwritten) {
                    state.writes.set_aside(key.clone());
                }
                state.writes.close(&first, now);
            })?;
            if keys_of(&unwritten).next().is_some() {
                self.aside.lock().handle_batch(unwritten, now);
                self.has_aside.notify_one();
            }
        }
    }

    /// Tries the commits again that have met a lock.
    async fn write_aside(&self) -> Option<Infallible> {
        let mut knocked = Instant::now();
        loop {
            let group = self.next_aside().await;
            let mut ended: BTreeSet<Key> = group
                .iter()
                .map(|(commit, _)| commit.row.key.clone())
                .collect();

            // PostgreSQL can only name the client that has a lock while a statement waits for it.
            let knocks = knocked.elapsed() >= KNOCK_INTERVAL;
            if knocks {
                knocked = Instant::now();
            }
            let unwritten = self.write(group, !knocks).await?;
            for key in keys_of(&unwritten) {
                ended.remove(key);
            }

            let now = Instant::now().into_std();
            if knocks {
                self.aside.lock().handle_batch(unwritten, now);
            } else {
                self.aside.lock().handle_retry(unwritten, now);
            }
            self.lease.with(|state| {
                for key in ended {
                    state.writes.resume(key);
                }
            })?;
            self.lease.has_writes.notify_one();
        }
    }

    async fn next_aside(&self) -> Vec<Write> {
        loop {
            let group = self.aside.lock().poll_output(Instant::now().into_std());
            if let Some(group) = group {
                return group;
            }
            let due = self.aside.lock().poll_timeout();
            let added = self.has_aside.notified();
            match due {
                Some(due) => drop(timeout_at(due.into(), added).await),
                None => added.await,
            }
        }
    }

    /// Writes the commits that meet no lock, and passes the stored ones on to be confirmed. Returns
    /// `None` if the lease is lost.
    async fn write(&self, mut batch: Vec<Write>, asks_first: bool) -> Option<Unwritten<Waiter>> {
        batch.retain(|(_, waiter)| !waiter.writer.has_failed());
        let mut locked = Vec::new();
        if asks_first {
            let keys = self.lease.locked_keys(&commits_of(&batch)).await?;
            locked.extend(batch.extract_if(.., |(commit, _)| keys.contains(&commit.row.key)));
        }

        let mut parts = vec![&batch[..]];
        let mut refused = BTreeMap::new();
        let mut waiting = BTreeSet::new();
        while let Some(part) = parts.pop()
            && !part.is_empty()
        {
            let conflict = |key| (key, "the store has another version of it".to_owned());
            match (self.commit(part).await, part) {
                (Ok(keys), _) => refused.extend(keys.into_iter().map(conflict)),
                (Err(BackendError::LeaseLost), _) => return None,
                (Err(BackendError::Locked), _) => {
                    waiting.extend(part.iter().map(|(commit, _)| commit.row.key.clone()));
                }
                (Err(error), [(commit, _)]) => {
                    refused.insert(commit.row.key.clone(), error.to_string());
                }
                // Retry the halves to find the bad commit, so that only its server ends.
                (Err(_), _) => parts.extend(part.chunks(part.len().div_ceil(2))),
            }
        }

        let is_refused = |(commit, _): &mut Write| refused.contains_key(&commit.row.key);
        for (commit, waiter) in batch.extract_if(.., is_refused) {
            waiter.writer.refused(&refused[&commit.row.key]);
        }
        let is_waiting = |(commit, _): &mut Write| waiting.contains(&commit.row.key);
        let suspects = batch.extract_if(.., is_waiting).collect();
        self.stored.send(batch).await.ok()?;
        Some(Unwritten { locked, suspects })
    }

    async fn commit(&self, batch: &[Write]) -> Result<Vec<Key>, BackendError> {
        let lease = self.lease;
        let rows = commits_of(batch);
        let write = || async {
            match lease
                .backend()
                .try_write(lease.number, Arc::clone(&rows))
                .await
            {
                // As an error, this would be retried with the same commits.
                Err(BackendError::Locked) => Ok(None),
                outcome => outcome.map(Some),
            }
        };
        let began = Instant::now();
        let refused = lease
            .retry(|state| &mut state.write_stall, write)
            .await?
            .ok_or(BackendError::Locked)?;
        lease.connection.count_commit(rows.len(), began.elapsed());
        Ok(refused)
    }
}

fn commits_of(batch: &[Write]) -> Arc<[Commit]> {
    batch.iter().map(|(commit, _)| commit.clone()).collect()
}

fn keys_of(unwritten: &Unwritten<Waiter>) -> impl Iterator<Item = &Key> {
    let writes = unwritten.locked.iter().chain(&unwritten.suspects);
    writes.map(|(commit, _)| &commit.row.key)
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
