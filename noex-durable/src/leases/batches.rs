//! Sends the queued commits of a lease in batches, and tells their writers the outcomes.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use noex_core::sorted::SortedMap;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout_at};

use super::extra_requests::{ExtraRequest, ExtraWork};
use super::lease::{Lease, State, Waiter};
use super::set_aside::{SetAside, Unwritten};
use super::spread::Route;
use super::write_queue::{BatchSize, FAST_TIME};
use crate::backend::{Answered, BackendError, Commit, ExtraConnection, Key};

/// How often commits are sent although they are known to be locked. The store can only name the
/// client that has a lock while a request waits for it.
const KNOCK_INTERVAL: Duration = Duration::from_millis(700);

/// The time that is left for the way of a reply.
const SLACK: Duration = Duration::from_millis(250);

/// A commit, and the writer that waits for its outcome.
type Write = (Commit, Waiter);

/// The extra connection of a batch, if it has one.
type Extra<'a> = Option<&'a dyn ExtraConnection>;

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
            // There is one loop for each batch that can be open on the main connection.
            tokio::select! {
                biased;
                _lost = batches.write_queued() => {}
                _lost = batches.write_queued() => {}
                _lost = batches.write_aside() => {}
                _lost = self.run_extra(&batches) => {}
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

    /// Waits while the backend has a [reason to hold](crate::backend::Backend::reason_to_hold)
    /// commits. That is reported as an outage, but it is no [`Stall`](super::stall::Stall), so the
    /// node keeps its lease even if a node that does not hold can write.
    async fn until_hold_ends(&self) {
        let check = || match self.backend().reason_to_hold() {
            Some(reason) => ready(Err(BackendError::Unavailable(reason))),
            None => ready(Ok(())),
        };
        let _only_ends_with_success = self.until_known(check).await;
    }

    fn is_main_batch_due(&self) -> Option<bool> {
        let (is_due, is_extra_due) =
            self.with(|state| (state.writes.is_due(), state.writes.is_extra_due()))?;
        // A second batch on the main connection would wait for the first.
        let prefers_extra = is_extra_due && self.available_extras() > 0;
        Some(is_due && !prefers_extra)
    }

    /// Takes the next batch out of the queue, and leaves a share for each `available` connection.
    fn take_batch(&self, state: &mut State, route: Route, available: usize) -> Vec<Write> {
        let now = Instant::now();
        if let Some(first) = state.writes.first_writer()
            && first.has_no_caller_after(now)
        {
            self.handle_late_caller(state, now);
        }

        let pace = self.write_pace.lock().clone();
        let batch_time = pace.expected_time() * 3 / 2 + SLACK;
        state.writes.put_off(pace.limit(), |waiter, batches| {
            waiter.has_no_caller_after(now + batches * batch_time)
        });
        let portion = state.writes.portion(route, available);
        let batch = state
            .writes
            .take_batch(portion, pace.limit(), now.into_std());
        if state.writes.is_extra_due() {
            self.has_extra_writes.notify_one();
        }
        self.are_writes_behind
            .store(state.writes.is_behind(), Ordering::Relaxed);
        batch
    }

    /// Notices if a call has run out of time while it waited for one of these commits.
    fn check_callers(&self, batch: &[Write]) {
        let now = Instant::now();
        if batch
            .iter()
            .any(|(_, waiter)| waiter.has_no_caller_after(now))
        {
            self.with(|state| self.handle_late_caller(state, now));
        }
    }

    fn handle_late_caller(&self, state: &mut State, now: Instant) {
        state.writes.handle_late_caller();
        state.reads.handle_late_caller(now.into_std());
        self.write_pace.lock().handle_late_callers();
    }
}

impl Waiter {
    /// Returns `true` if only calls wait for the commit, and all have a deadline up to this `time`.
    fn has_no_caller_after(&self, time: Instant) -> bool {
        self.writer
            .deadline()
            .is_some_and(|deadline| deadline <= time)
    }
}

impl Batches<'_> {
    /// Sends one batch after the other.
    async fn write_queued(&self) -> Option<Infallible> {
        let lease = self.lease;
        loop {
            while !lease.is_main_batch_due()? {
                lease.has_writes.notified().await;
            }

            let available = lease.available_extras();
            let batch = lease.with(|state| {
                // Another thread may have blocked the queue since the last check.
                let is_due = state.writes.is_due();
                is_due.then(|| lease.take_batch(state, Route::Main, available))
            })?;
            if let Some(batch) = batch {
                self.write_and_close(batch, None).await?;
            }
        }
    }

    /// Writes a batch from the queue, on the main connection unless there is an `extra` one.
    async fn write_and_close(&self, batch: Vec<Write>, extra: Extra<'_>) -> Option<()> {
        let lease = self.lease;
        // A lock that one commit has met probably concerns others too.
        let asks_first = lease.with(|state| !state.writes.keys_aside().is_empty())?;
        let (first, _) = &batch[0];
        let first = first.row.key.clone();
        let (unwritten, unsent) = self.write(batch, asks_first, extra).await?;

        let now = Instant::now().into_std();
        lease.with(|state| {
            for key in keys_of(&unwritten) {
                state.writes.set_aside(key.clone());
            }
            if extra.is_some() && !unsent.is_empty() {
                state.writes.spread.handle_returned();
            }
            state.writes.give_back(unsent);
            state.writes.close(&first, now);
            if state.writes.is_extra_due() {
                lease.has_extra_writes.notify_one();
            }
        })?;
        if keys_of(&unwritten).next().is_some() {
            self.aside.lock().handle_batch(unwritten, now);
            self.has_aside.notify_one();
        }
        Some(())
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
            self.lease.check_callers(&group);
            let (unwritten, unsent) = self.write(group, !knocks, None).await?;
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
                state.writes.give_back(unsent);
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

    /// Writes the commits that meet no lock, and passes the stored ones on to be confirmed. Also
    /// returns those that were too many for the store, or have no outcome on the `extra` connection.
    /// Returns `None` if the lease is lost.
    async fn write(
        &self,
        mut batch: Vec<Write>,
        asks_first: bool,
        extra: Extra<'_>,
    ) -> Option<(Unwritten<Waiter>, Vec<Write>)> {
        batch.retain(|(_, waiter)| !waiter.writer.has_failed());
        let mut locked = Vec::new();
        if asks_first {
            let commits = commits_of(&batch);
            let keys = match extra {
                None => self.lease.locked_keys(&commits).await?,
                // After an error, the write finds out what is wrong.
                Some(extra) => extra
                    .locked(self.lease.number, &commits)
                    .await
                    .unwrap_or_default(),
            };
            locked.extend(batch.extract_if(.., |(commit, _)| keys.contains(&commit.row.key)));
        }

        let mut parts = vec![&batch[..]];
        let mut refused = SortedMap::new();
        let mut waiting = BTreeSet::new();
        let mut left_out = BTreeSet::new();
        while let Some(part) = parts.pop()
            && !part.is_empty()
        {
            let conflict = |key| (key, "the store has another version of it".to_owned());
            let (outcome, count) = self.commit(part, extra).await;
            let (part, others) = part.split_at(count);
            left_out.extend(others.iter().map(|(commit, _)| commit.row.key.clone()));
            match (outcome, part) {
                (Ok(keys), _) => refused.extend(keys.into_iter().map(conflict)),
                (Err(BackendError::LeaseLost), _) => return None,
                (Err(BackendError::Locked), _) => {
                    waiting.extend(part.iter().map(|(commit, _)| commit.row.key.clone()));
                }
                (Err(BackendError::Unavailable(_)), _) => {
                    left_out.extend(part.iter().map(|(commit, _)| commit.row.key.clone()));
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
        let is_left_out = |(commit, _): &mut Write| left_out.contains(&commit.row.key);
        let unsent = batch.extract_if(.., is_left_out).collect();
        self.stored.send(batch).await.ok()?;
        Some((Unwritten { locked, suspects }, unsent))
    }

    /// Sends the first commits of `batch`, as many as the pace allows at each attempt. Returns their
    /// outcome and their number. An earlier attempt may have stored the others. An `extra`
    /// connection gets only one attempt.
    async fn commit(
        &self,
        batch: &[Write],
        extra: Extra<'_>,
    ) -> (Result<Vec<Key>, BackendError>, usize) {
        let lease = self.lease;
        if extra.is_some() && !lease.may_use_extras() {
            let error = BackendError::Unavailable("extra connections are paused".into());
            return (Err(error), batch.len());
        }

        let count = AtomicUsize::new(0);
        let write = || async {
            if lease.backend().reason_to_hold().is_some() {
                Box::pin(lease.until_hold_ends()).await;
            }

            let limit = lease.write_pace.lock().limit();
            let mut size = BatchSize::default();
            let fitting = batch
                .iter()
                .take_while(|(commit, _)| size.try_add(commit, limit));
            let sent = &batch[..fitting.count()];
            count.store(sent.len(), Ordering::Relaxed);

            let answered = |_: &_, time| {
                if time >= FAST_TIME {
                    lease.check_callers(sent);
                }
                Answered {
                    work: size.work(),
                    is_single: sent.len() == 1,
                    time,
                }
            };
            let request = match extra {
                None => lease.backend().try_write(lease.number, commits_of(sent)),
                Some(extra) => extra.try_write(lease.number, commits_of(sent)),
            };
            let pace = &lease.write_pace;
            match lease
                .connection
                .paced(&lease.node, pace, request, answered)
                .await
            {
                // As an error, this would be retried with the same commits.
                Err(BackendError::Locked) => Ok(None),
                outcome => outcome.map(Some),
            }
        };

        let began = Instant::now();
        let outcome = if extra.is_some() {
            lease.connection.once(write()).await
        } else {
            lease.retry(|state| &mut state.write_stall, write).await
        };
        let outcome = outcome.and_then(|refused| refused.ok_or(BackendError::Locked));
        let count = count.into_inner();
        if outcome.is_ok() {
            lease.connection.count_commit(count, began.elapsed());
            lease.record_speed(|state| &mut state.writes.spread, count, began);
        }
        (outcome, count)
    }
}

impl ExtraWork for Batches<'_> {
    fn wake_up(&self) -> &Notify {
        &self.lease.has_extra_writes
    }

    fn is_due(&self) -> bool {
        self.lease.with(|state| state.writes.is_extra_due()) == Some(true)
    }

    fn start<'a>(&'a self, extra: Box<dyn ExtraConnection + 'a>) -> Option<ExtraRequest<'a>> {
        let lease = self.lease;
        let available = lease.available_extras();
        let batch = lease.with(|state| {
            if !state.writes.is_extra_due() {
                return None;
            }
            Some(lease.take_batch(state, Route::Extra, available))
        })??;
        Some(Box::pin(async move {
            self.write_and_close(batch, Some(&*extra)).await?;
            lease.has_writes.notify_one();
            Some(())
        }))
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
