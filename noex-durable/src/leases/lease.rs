//! `Lease`: the right of a node to write, and the reads and writes that are made under this lease.
//!
//! When a lease ends, its servers end, and its queued requests are dropped.

use std::any::Any;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt;
use std::future::pending;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use noex_core::id::EncodedKey;
use noex_core::runtime::{sleep, sleep_until};
use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{Creation, EventKind, ExitReason, LocalNode, Pid, report};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::Instant;

use super::auxiliary_reads::AuxiliaryReads;
use super::blockers::watch_blockers;
use super::claim::{ItemClaim, PROBE, reserved_key};
use super::connection::Connection;
use super::lease_watch::{LeaseWatch, OWN_LEASE_TIME};
use super::read_queue::ReadQueue;
use super::reads::Read;
use super::spread::Spread;
use super::stall::Stall;
use super::write_queue::{BATCH_WORK, WriteQueue};
use crate::backend::auxiliary::Message;
use crate::backend::auxiliary_tables::AuxiliaryTables;
use crate::backend::{Backend, BackendError, Commit, Key, LeaseId, Pace, Row, StoredTime, Version};

/// For how long the lease is renewed while the application's runtime runs no tasks. It then expires
/// after 15 s in all, when other nodes consider this one down by default.
const BLOCKED_TIME_MAX: Duration = Duration::from_secs(12);

/// How often the application's runtime shows that it runs tasks.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// Receives the outcomes of writes.
pub(crate) trait Writer: Any + Send + Sync {
    fn stored(&self, version: Version);
    fn refused(&self, reason: &str);

    /// Returns `true` if an earlier write was refused. Later writes must then be dropped: their
    /// version could happen to follow the one that another node has stored, and overwrite its
    /// state.
    fn has_failed(&self) -> bool {
        false
    }

    /// Returns the latest deadline of the calls that wait for its commits, if nothing else does.
    fn deadline(&self) -> Option<Instant> {
        None
    }

    /// Returns the number of casts that the server has taken, and whose changes are not confirmed.
    fn unconfirmed_casts(&self) -> u64 {
        0
    }

    /// Called when the store may have messages for the writer's key.
    fn woken(self: Arc<Self>) {}

    /// Offers a row that has just been stored for the writer's key. Returns `true` if that replaces
    /// the wake-up.
    fn take_row(&self, _row: &Message) -> bool {
        false
    }
}

/// The use of a key by a server.
struct KeyUse {
    pid: Pid,
    /// The processes that wait for the key.
    waiting: Vec<oneshot::Sender<Infallible>>,
    writer: Option<Weak<dyn Writer>>,
}

/// The writer of a commit that has no outcome yet.
pub(crate) struct Waiter {
    pub(super) writer: Arc<dyn Writer>,
    /// See `Lease::unconfirmed`.
    _unconfirmed: watch::Receiver<()>,
}

pub(crate) struct Lease {
    pub(crate) number: LeaseId,
    /// When the lease began, by the wall clock.
    pub(crate) since: Duration,
    pub(crate) node: LocalNode,
    pub(crate) connection: Arc<Connection>,
    /// `None` after the lease has ended.
    state: Mutex<Option<State>>,
    pub(crate) has_writes: Notify,
    pub(super) write_pace: Mutex<Pace>,
    /// Repeats [`WriteQueue::is_behind`], so that a handler needs no lock to know it.
    pub(super) are_writes_behind: AtomicBool,
    pub(super) has_reads: Notify,
    /// These two are notified when their queue has work for an extra connection.
    pub(super) has_extra_writes: Notify,
    pub(super) has_extra_reads: Notify,
    pub(crate) reads: AuxiliaryReads,
    /// See [`Lease::crashed_at`].
    crashed_at: AtomicU64,
    /// Used to wait for the pending writes of states: each has a receiver of this channel until its
    /// writer knows the outcome.
    unconfirmed: watch::Sender<()>,
    /// The same for the writes of claims and of the roster, which are not in `unconfirmed`.
    unconfirmed_claims: watch::Sender<()>,
    /// When the application's runtime last ran the task of this lease.
    progress: watch::Sender<Instant>,
    /// How many renewals were sent, and what that count was for the last one that has succeeded.
    renewals_sent: AtomicU64,
    last_renewal: watch::Sender<u64>,
}

/// The mutable state of a lease. Its queues need no size limit, because each server has at most one
/// entry in them.
#[derive(Default)]
pub(crate) struct State {
    /// The claim on each item that a server needs.
    pub(crate) claims: SortedMap<Arc<str>, ItemClaim>,
    /// The versions with which this lease has released claims, and when.
    pub(crate) released: SortedMap<Arc<str>, (Version, Instant)>,
    /// The processes that are bound to the claims of items.
    pub(crate) fenced: SortedSet<(Pid, Arc<str>)>,
    /// The processes that [don't pause](super::Claim::without_pause), but end with the lease.
    pub(super) unpaused: SortedSet<Pid>,
    locked: BTreeMap<Key, KeyUse>,
    /// See [`Lease::settle`].
    pub(crate) unsettled: SortedSet<Key>,
    pub(crate) writes: WriteQueue<Waiter>,
    pub(super) reads: ReadQueue<Read>,
    pub(super) read_spread: Spread,
    /// The time until which this node may rely on the lease. `None` if the lease needs no renewal.
    valid_until: Option<Instant>,
    /// The [skipped time](LocalNode::skipped_time) before the last renewal.
    skipped: Duration,
    watch: LeaseWatch,
    /// The nodes of this cluster that had a lease when the store last answered.
    pub(crate) members: Vec<Creation>,
    pub(super) read_stall: Stall,
    pub(crate) write_stall: Stall,
}

impl State {
    /// Returns the server that uses `key`, and a channel that is closed when it no longer does.
    pub(crate) fn user_of(&mut self, key: &Key) -> Option<(Pid, oneshot::Receiver<Infallible>)> {
        let KeyUse { pid, waiting, .. } = self.locked.get_mut(key)?;
        let (tx, rx) = oneshot::channel();
        waiting.push(tx);
        Some((*pid, rx))
    }
}

impl Lease {
    pub(crate) async fn begin(
        node: &LocalNode,
        connection: &Arc<Connection>,
    ) -> Result<Arc<Self>, BackendError> {
        let sent = lease_clock(node);
        let skipped = node.skipped_time().total();
        let backend = Arc::clone(&connection.backend);
        let begin = async move { backend.begin_lease().await };
        let number = connection.on_lease_runtime(node, begin).await;

        let lease = Self {
            number: number.map_err(|error| BackendError::Unavailable(error.to_string()))?,
            since: node.wall_clock(),
            node: node.clone(),
            connection: Arc::clone(connection),
            state: Mutex::new(Some(State::default())),
            has_writes: Notify::new(),
            write_pace: Mutex::new(Pace::new(BATCH_WORK)),
            are_writes_behind: AtomicBool::new(false),
            has_reads: Notify::new(),
            has_extra_writes: Notify::new(),
            has_extra_reads: Notify::new(),
            reads: AuxiliaryReads::default(),
            crashed_at: AtomicU64::new(0),
            unconfirmed: watch::Sender::new(()),
            unconfirmed_claims: watch::Sender::new(()),
            progress: watch::Sender::new(Instant::now()),
            renewals_sent: AtomicU64::new(0),
            last_renewal: watch::Sender::new(0),
        };

        if lease.is_shared() {
            lease.extend(sent, skipped);
        } else {
            // Such a store has no claims that tell how its last node has ended.
            lease.handle_crash_of_other();
        }
        Ok(Arc::new(lease))
    }

    /// Renews the lease, and sends the queued requests. Returns when the lease is lost.
    pub(crate) async fn run(self: &Arc<Self>) {
        let lease = Arc::clone(self);
        let renew = async move { lease.renew_forever().await };
        tokio::select! {
            biased;
            never = self.show_progress() => match never {},
            _lost = self.connection.on_lease_runtime(&self.node, renew) => {}
            _lost = Box::pin(self.read_forever()) => {}
            () = Box::pin(self.write_forever()) => {}
            () = Box::pin(self.reads.run(self)) => {}
            never = Box::pin(watch_blockers(self)) => match never {},
        }
    }

    /// Ends the servers of this lease, and drops its queued requests.
    pub(crate) fn end(&self, reason: &ExitReason) {
        let state = {
            let mut state = self.state.lock();
            // Under the lock, so that a process that is just ending is unfenced afterwards.
            if let Some(state) = &*state {
                for pid in &state.unpaused {
                    self.node.fence(*pid);
                }
            }
            state.take()
        };
        if let Some(state) = &state {
            self.report_lost_casts(state);
        }
        self.node.end_fenced(reason);
        drop(state);
        self.reads.close();
    }

    /// Runs `work` under the lock. Returns `None` if the lease has ended.
    pub(crate) fn with<T>(&self, work: impl FnOnce(&mut State) -> T) -> Option<T> {
        self.state.lock().as_mut().map(work)
    }

    pub(crate) fn backend(&self) -> &dyn Backend {
        &*self.connection.backend
    }

    pub(crate) fn auxiliary(&self) -> &dyn AuxiliaryTables {
        self.backend().auxiliary()
    }

    /// See [`Connection::now`].
    pub(crate) fn now(&self) -> Duration {
        let now = self.connection.now(&self.node);
        let latest = &self.connection.latest_time;
        // All servers come here, so only one of them in each second writes.
        if latest.load(Ordering::Relaxed) < now.as_secs() {
            latest.fetch_max(now.as_secs(), Ordering::Relaxed);
        }
        now
    }

    /// Returns how far [`now`](Self::now) is behind its latest value, in whole seconds.
    pub(crate) fn clock_setback(&self) -> Duration {
        let latest = self.connection.latest_time.load(Ordering::Relaxed);
        Duration::from_secs(latest.saturating_sub(self.now().as_secs()))
    }

    /// Returns when this node has last taken over from one that may have crashed, in milliseconds since
    /// 1970, or 0. Only a message from before that can have caused the crash.
    pub(crate) fn crashed_at(&self) -> StoredTime {
        StoredTime::from_millis(self.crashed_at.load(Ordering::Relaxed))
    }

    pub(crate) fn handle_crash_of_other(&self) {
        self.crashed_at
            .store(StoredTime::ceil(self.now()).as_millis(), Ordering::Relaxed);
    }

    /// Repeats a request until its outcome is known.
    pub(crate) async fn until_known<T, F>(
        &self,
        request: impl FnMut() -> F,
    ) -> Result<T, BackendError>
    where
        F: Future<Output = Result<T, BackendError>>,
    {
        self.connection.retry(&self.node, request).await
    }

    pub(crate) fn is_shared(&self) -> bool {
        self.connection.backend.is_shared()
    }

    /// Returns `true` if no other node can have removed the lease yet.
    pub(crate) fn is_valid(&self) -> bool {
        let is_valid = self.with(|state| match state.valid_until {
            Some(end) => self.node.started() + self.node.lease_time() <= end + state.skipped,
            None => true,
        });
        is_valid == Some(true)
    }

    /// Returns `true` if the lease was not renewed in time. Unlike [`is_valid`](Self::is_valid),
    /// this ignores skipped time, so it can be a reason to end something.
    pub(crate) fn is_overdue(&self) -> bool {
        let is_ahead = |end| lease_clock(&self.node) <= end;
        self.with(|state| state.valid_until.is_none_or(is_ahead)) != Some(true)
    }

    /// Waits until the lease [is overdue](Self::is_overdue). That needs a shared store.
    pub(crate) async fn overdue(&self) {
        while let Some(valid_until) = self.with(|state| state.valid_until) {
            let Some(end) = valid_until else {
                return pending().await;
            };
            let left = end.saturating_duration_since(lease_clock(&self.node));
            if left.is_zero() {
                return;
            }
            sleep(left).await;
        }
    }

    /// Waits until a renewal that is sent from now on has succeeded. Returns `None` if the lease is
    /// overdue before that. This needs a shared store.
    pub(crate) async fn next_renewal(&self) -> Option<()> {
        self.node.interrupt_rest();
        let sent = self.renewals_sent.load(Ordering::SeqCst);
        let mut last = self.last_renewal.subscribe();
        tokio::select! {
            biased;
            _renewed = last.wait_for(|last| *last > sent) => Some(()),
            () = self.overdue() => None,
        }
    }

    /// Returns `true` if this node has lost at least half of the nodes with a lease.
    pub(crate) fn is_outnumbered(&self) -> bool {
        let members = self.with(|state| state.members.clone()).unwrap_or_default();
        let is_up = |node: &&Creation| self.node.node_of(**node).is_some();
        let is_lost = |node: &&Creation| self.node.has_crashed(**node);
        let lost = members.iter().filter(is_lost).count();
        lost > 0 && lost >= members.iter().filter(is_up).count()
    }

    pub(crate) fn is_removed(&self, other: LeaseId) -> bool {
        self.with(|state| {
            state
                .watch
                .is_removed(other, lease_clock(&self.node).into_std())
        }) == Some(true)
    }

    /// Waits until no other server uses `key`, and reserves it for the server `pid`.
    pub(crate) async fn lock_key(&self, key: &Key, pid: Pid) -> Result<(), BackendError> {
        loop {
            let user = self.with(|state| {
                let user = state.user_of(key);
                if user.is_none() {
                    let key_use = KeyUse {
                        pid,
                        waiting: Vec::new(),
                        writer: None,
                    };
                    state.locked.insert(key.clone(), key_use);
                }
                user
            });
            match user.ok_or(BackendError::LeaseLost)? {
                Some((_, unlocked)) => drop(unlocked.await),
                None => return Ok(()),
            }
        }
    }

    /// Sets the writer of a locked key, which then receives its wake-ups.
    pub(crate) fn set_writer(&self, key: &Key, writer: Weak<impl Writer + 'static>) {
        self.with(|state| {
            if let Some(key_use) = state.locked.get_mut(key) {
                key_use.writer = Some(writer);
            }
        });
    }

    /// Tells the server of `key` to read its messages. Returns `false` if it does not run here.
    pub(crate) fn wake(&self, key: &Key) -> bool {
        self.wake_with(key, None)
    }

    /// Like [`wake`](Self::wake), but first offers the writer the `row`, which is its only new one.
    pub(crate) fn wake_with(&self, key: &Key, row: Option<&Message>) -> bool {
        let writer = self.with(|state| state.locked.get(key)?.writer.as_ref()?.upgrade());
        let Some(Some(writer)) = writer else {
            return false;
        };
        if !row.is_some_and(|row| writer.take_row(row)) {
            writer.woken();
        }
        true
    }

    /// Returns the writer of a key, if the server `pid` has locked the key and set one.
    pub(crate) fn writer_of(&self, key: &Key, pid: Pid) -> Option<Arc<dyn Writer>> {
        let state = self.state.lock();
        let locked = state.as_ref()?.locked.get(key)?;
        if locked.pid != pid {
            return None;
        }
        locked.writer.as_ref()?.upgrade()
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.state.lock().is_none()
    }

    pub(crate) fn unlock_key(&self, key: &Key) {
        self.with(|state| state.locked.remove(key));
    }

    /// Returns the server that uses `key`.
    pub(crate) fn server_of(&self, key: &Key) -> Option<Pid> {
        self.with(|state| Some(state.locked.get(key)?.pid))?
    }

    /// Returns the servers that use the selected keys.
    pub(crate) fn servers(&self, is_selected: impl Fn(&Key) -> bool) -> Vec<Pid> {
        let pids = self.with(|state| {
            state
                .locked
                .iter()
                .filter(|(key, _)| is_selected(key))
                .map(|(_, key_use)| key_use.pid)
                .collect()
        });
        pids.unwrap_or_default()
    }

    /// Returns the keys in use whose kind begins with `prefix`.
    pub(crate) fn keys_with_prefix(&self, prefix: &str) -> Vec<Key> {
        let first = Key::new(prefix, EncodedKey::default());
        let keys = self.with(|state| {
            state
                .locked
                .range(first..)
                .map(|(key, _)| key)
                .take_while(|key| key.kind.starts_with(prefix))
                .cloned()
                .collect()
        });
        keys.unwrap_or_default()
    }

    /// Returns the processes that are bound to the claims of the selected items.
    pub(crate) fn fenced(&self, is_selected: impl Fn(&str) -> bool) -> Vec<Pid> {
        let pids = self.with(|state| {
            state
                .fenced
                .iter()
                .filter(|(_, item)| is_selected(item))
                .map(|(pid, _)| *pid)
                .collect()
        });
        pids.unwrap_or_default()
    }

    /// See [`LeaseWatch::beats`].
    pub(crate) fn beats(&self) -> Option<SortedMap<LeaseId, u64>> {
        self.with(|state| state.watch.beats())?
    }

    /// Returns `true` if the last read or the last write has failed.
    pub(crate) fn is_stalled(&self) -> bool {
        self.with(|state| state.read_stall != Stall::Working || state.write_stall != Stall::Working)
            == Some(true)
    }

    /// See [`Stall::handle_other_wrote`].
    pub(crate) fn handle_other_wrote(&self) -> bool {
        let now = Instant::now().into_std();
        self.with(|state| {
            state.read_stall.handle_other_wrote(now) | state.write_stall.handle_other_wrote(now)
        }) == Some(true)
    }

    /// Writes and reads a row without data. Returns `false` if the lease has ended, or if an
    /// earlier probe is still queued.
    pub(crate) async fn probe(&self) -> bool {
        let key = reserved_key(PROBE, self.number);
        let row = Row::deleted(key.clone(), Version::FIRST);
        self.write_and_wait(row).await == Some(true) && self.read(key).await.is_ok()
    }

    /// Writes a row. Returns whether it is stored, or `None` if the lease has ended, or if the row
    /// has replaced a queued one.
    pub(crate) async fn write_and_wait(&self, row: impl Into<Commit>) -> Option<bool> {
        let (tx, mut rx) = mpsc::channel::<Result<(), String>>(1);
        self.write(row.into(), Arc::new(tx)).ok()?;
        Some(rx.recv().await?.is_ok())
    }

    /// Queues a commit, and returns its version. See [`WriteQueue::push`].
    pub(crate) fn write(
        &self,
        commit: Commit,
        writer: Arc<dyn Writer>,
    ) -> Result<Version, BackendError> {
        let unconfirmed = if crate::backend::is_state(&commit.row.key.kind) {
            let has_written = &self.connection.has_written_states;
            // All cores share this flag, so it is only written once.
            if !has_written.load(Ordering::Relaxed) {
                has_written.store(true, Ordering::Relaxed);
            }
            &self.unconfirmed
        } else {
            &self.unconfirmed_claims
        };
        let waiter = Waiter {
            writer,
            _unconfirmed: unconfirmed.subscribe(),
        };
        let (version, is_due, is_extra_due) = self
            .with(|state| {
                let version = state.writes.push(commit, waiter);
                (version, state.writes.is_due(), state.writes.is_extra_due())
            })
            .ok_or(BackendError::LeaseLost)?;
        if is_due {
            self.has_writes.notify_one();
        }
        if is_extra_due {
            self.has_extra_writes.notify_one();
        }
        Ok(version)
    }

    /// See [`WriteQueue::hurry`].
    pub(crate) fn hurry(&self, key: &Key) {
        if self.are_writes_behind.load(Ordering::Relaxed) {
            self.with(|state| state.writes.hurry(key));
        }
    }

    /// Makes [`states_flushed`](Self::states_flushed) wait until the result is dropped.
    pub(crate) fn expect_write(&self) -> watch::Receiver<()> {
        self.unconfirmed.subscribe()
    }

    /// Waits until the queued writes of states have an outcome.
    pub(crate) async fn states_flushed(&self) {
        self.unconfirmed.closed().await;
    }

    /// Waits until all queued writes have an outcome.
    pub(crate) async fn flushed(&self) {
        self.unconfirmed_claims.closed().await;
        self.states_flushed().await;
    }

    fn report_lost_casts(&self, state: &State) {
        let mut lost = SortedMap::<&str, u64>::new();
        for (key, key_use) in &state.locked {
            if let Some(writer) = key_use.writer.as_ref().and_then(Weak::upgrade) {
                *lost.entry(&key.kind).or_default() += writer.unconfirmed_casts();
            }
        }
        for (kind, casts) in lost.into_iter().filter(|(_, casts)| *casts > 0) {
            report!(
                warn, self.node, EventKind::CastDropped, #[unfolded] %kind, casts,
                "casts lost with the lease: their servers have handled them, but the store has \
                 not confirmed the changes"
            );
        }
    }

    /// Records that a renewal that was `sent` at this time has succeeded.
    fn extend(&self, sent: Instant, skipped: Duration) {
        let end = sent + OWN_LEASE_TIME;
        // Under the lock, because a lease that has ended must not extend the next one.
        self.with(|state| {
            state.valid_until = Some(end);
            state.skipped = skipped;
            self.node.renew_fence(end - self.node.started() + skipped);
        });
    }

    async fn show_progress(&self) -> Infallible {
        while self.backend().lease_runtime().is_some() {
            self.progress.send_replace(Instant::now());
            sleep(PROGRESS_INTERVAL).await;
        }
        pending().await
    }

    /// Waits while the application's runtime has been blocked for too long.
    async fn wait_for_progress(&self) {
        let mut progress = self.progress.subscribe();
        let waited = progress.borrow_and_update().elapsed();
        if self.backend().lease_runtime().is_some() && waited > BLOCKED_TIME_MAX {
            report!(
                warn,
                self.node,
                EventKind::RuntimeBlocked,
                ?waited,
                "runtime blocked or paused: the lease in the store is not renewed until it runs \
                 tasks again, and other nodes may take over the durable servers"
            );
            progress.changed().await.expect("`self` has the sender");
        }
    }

    /// Repeats a read or a write until its outcome is known, and records its failures in `stall`.
    pub(crate) async fn retry<T, F>(
        &self,
        stall: fn(&mut State) -> &mut Stall,
        request: impl Fn() -> F,
    ) -> Result<T, BackendError>
    where
        F: Future<Output = Result<T, BackendError>>,
    {
        let attempt = || async {
            let sent = Instant::now().into_std();
            let outcome = request().await;
            let has_failed = matches!(outcome, Err(BackendError::Unavailable(_)));
            self.with(|state| {
                if has_failed {
                    stall(state).handle_failure(sent);
                } else {
                    stall(state).handle_success();
                }
            });
            outcome
        };
        self.connection.retry(&self.node, attempt).await
    }

    async fn renew_forever(&self) -> Option<Infallible> {
        if !self.is_shared() {
            return pending().await;
        }
        let renew = || async {
            self.wait_for_progress().await;
            let sent = lease_clock(&self.node);
            let skipped = self.node.skipped_time().total();
            let expired = self
                .with(|state| state.watch.expired(sent.into_std()))
                .ok_or(BackendError::LeaseLost)?;
            self.renewals_sent.fetch_add(1, Ordering::SeqCst);
            let beats = self.connection.backend.renew(self.number, &expired).await?;
            self.extend(sent, skipped);
            Ok((sent.into_std(), beats))
        };
        loop {
            let (sent, beats) = self.connection.retry(&self.node, renew).await.ok()?;
            let now = lease_clock(&self.node).into_std();
            let next = self.with(|state| state.watch.handle_answer(sent, &beats, now))?;
            self.connection
                .renewed
                .lock()
                .handle_reading(self.number, &beats);
            self.last_renewal
                .send_replace(self.renewals_sent.load(Ordering::SeqCst));
            sleep_until((next + self.node.rested()).into()).await;
            self.node.until_awake().await;
        }
    }
}

/// Passes the outcome of one write to the task that waits for it.
impl Writer for mpsc::Sender<Result<(), String>> {
    fn stored(&self, _version: Version) {
        let _task_has_ended = self.try_send(Ok(()));
    }

    fn refused(&self, reason: &str) {
        let _task_has_ended = self.try_send(Err(reason.into()));
    }
}

impl fmt::Debug for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Lease({})", self.number)
    }
}

/// Returns the time by which all leases expire. It stands still while a test cluster rests.
fn lease_clock(node: &LocalNode) -> Instant {
    node.started() + node.awake_time()
}
