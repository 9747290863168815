//! `Record`: the stored state and the alarm of one running server.

use std::future::poll_fn;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use std::{fmt, mem};

use noex_core::effects::{self, Effects};
use noex_core::id::EncodedKey;
use noex_core::{EventKind, ExitReason, LocalNode, Pid, TimerRef, report, task};
use parking_lot::Mutex;

use super::collected::Collected;
use super::messages::{Aftermath, Home, Post, message_failure};
use super::receipts::Receipts;
use crate::moving::cause_of;
use crate::store::backend::{Commit, Key, Row};
use crate::store::{Lease, OpenKey, Writer};
use crate::versions::{EncodedState, Loaded, Storable, check_size};

/// The released log target, on which users filter.
const LOG: &str = "noex_gen_server::store::record";

/// How often an alarm that is far in the future is checked against the wall clock, which can jump.
const ALARM_CHECK_INTERVAL: Duration = Duration::from_mins(1);

/// Where the state of a server is stored.
#[derive(Debug)]
#[expect(clippy::exhaustive_structs, reason = "noex-placement creates it")]
pub struct Place {
    /// What the node must claim: the slot of the entity, or the name of the server.
    pub item: Arc<str>,
    /// The key of the entity, or the name of the server.
    pub key: EncodedKey,
    /// The host that has placed the item on this node, and can give it to another one.
    pub host: Option<Pid>,
    /// How the messages of the server find it.
    pub home: Home,
}

/// Posted to a server when its alarm may be due.
pub(crate) struct AlarmTimer;

/// Tracks the stored state of one running server. On each node, only one record of a key exists at
/// a time.
pub(crate) struct Record {
    pub(crate) effects: Arc<Effects>,
    /// Hashes the encoded state to detect changes. Its key is random, so that an attacker can't
    /// craft two states with the same hash.
    hasher: RandomState,
    state: Mutex<State>,
    has_failed: AtomicBool,
    pub(super) receipts: Receipts,
    open: Arc<OpenKey>,
    pub(super) home: Home,
    this: Weak<Self>,
}

#[derive(Default)]
struct State {
    /// The version of the last row that was read or queued. `written` has the hash and the alarm
    /// time of that row.
    version: u64,
    written: (Option<u64>, Option<u64>),
    /// What is stored while the state is as it was loaded, if the state alone does not give that.
    loaded: Option<Box<LoadedRow>>,
    due: Option<u64>,
    timer: Option<TimerRef>,
    /// Whether the running handler is handling the alarm. The alarm is cleared when the handler
    /// ends, unless the handler has set a new one.
    is_ringing: bool,
    /// Whether the running handler is read-only, so that the state need not be encoded after it.
    is_read_only: bool,
    is_deleted: bool,
    auxiliary: Option<Box<Collected>>,
    /// The last version that the store has confirmed.
    stored: u64,
    post: Option<Box<Post>>,
    /// Why the store has refused a commit, or else why the server has ended.
    cause: Option<Box<str>>,
}

struct LoadedRow {
    row: EncodedState,
    /// Whether the store has this row, or it was queued.
    is_written: bool,
}

impl State {
    /// Returns `true` if there must be a commit, even if the state has not changed.
    fn is_outdated(&self) -> bool {
        self.loaded.as_ref().is_some_and(|it| !it.is_written)
            || self.auxiliary.as_ref().is_some_and(|it| it.has_changes())
    }
}

impl Record {
    /// Creates the record of a key, which has this `row` in the store.
    pub(super) fn new(
        open: OpenKey,
        home: Home,
        row: Option<&Row>,
        effects: Arc<Effects>,
    ) -> Arc<Self> {
        let mut state = State::default();
        if let Some(row) = row {
            (state.version, state.stored) = (row.version, row.version);
            effects.release(row.version);
        }
        Arc::new_cyclic(|this| Self {
            effects,
            hasher: RandomState::new(),
            state: Mutex::new(state),
            has_failed: AtomicBool::new(false),
            receipts: Receipts::default(),
            open: Arc::new(open),
            home,
            this: Weak::clone(this),
        })
    }

    pub(super) fn key(&self) -> &Key {
        &self.open.key
    }

    /// Records the state and the alarm that were loaded from the `stored` row.
    pub(super) fn loaded<S>(&self, stored: &EncodedState, loaded: &Loaded<S>, due: Option<u64>) {
        let (row, is_written) = (loaded.row.clone(), loaded.row == *stored);
        let mut state = self.state.lock();
        state.written = (Some(self.hasher.hash_one(&loaded.own)), due);
        let is_needed = !(loaded.is_exact && is_written);
        state.loaded = is_needed.then(|| Box::new(LoadedRow { row, is_written }));
        drop(state);
        self.set_alarm(due);
    }

    /// Like [`save`](Self::save), at the end of a handler.
    pub(super) fn end_handler(self: &Arc<Self>, value: &dyn Storable) -> Result<(), ExitReason> {
        let mut state = self.state.lock();
        if mem::take(&mut state.is_ringing) {
            state.due = None;
        }
        let is_unchanged =
            mem::take(&mut state.is_read_only) && !state.is_deleted && state.due == state.written.1;
        let is_outdated = state.is_outdated();
        drop(state);
        if is_unchanged && !is_outdated && self.lease().is_valid() {
            self.seal();
            return Ok(());
        }
        self.save(value)
    }

    /// Queues the state for writing if it has changed. The effects held so far (such as replies and
    /// casts) are sent once the state is stored.
    pub(super) fn save(self: &Arc<Self>, value: &dyn Storable) -> Result<(), ExitReason> {
        let data = (!self.is_deleted()).then(|| value.encode()).transpose();
        let data = data.map_err(|error| self.not_stored(&cause_of(&error)))?;
        check_size(data.as_deref().unwrap_or_default()).map_err(|it| self.not_stored(&it))?;
        let mut state = self.state.lock();
        let due = state.due.filter(|_| data.is_some());
        let written = (data.as_ref().map(|data| self.hasher.hash_one(data)), due);
        // If the node was paused during the handler, another node may have a newer state. So if the
        // lease is overdue, write even an unchanged state, and reply only after the store has
        // accepted it.
        if written != state.written || state.is_outdated() || !self.lease().is_valid() {
            let is_changed = written.0 != state.written.0;
            if is_changed {
                state.loaded = None;
            }
            if let Some(auxiliary) = &mut state.auxiliary {
                auxiliary.complete_history(data.is_some().then_some(value), is_changed);
            }
            let stored = match (&mut state.loaded, data) {
                (Some(loaded), _) => {
                    loaded.is_written = true;
                    Some(loaded.row.clone())
                }
                (None, data) => data
                    .map(|it| value.to_store(it))
                    .transpose()
                    .map_err(|error| {
                        let cause = cause_of(&error);
                        self.not_stored(&format!("it could not be loaded again: {cause}"))
                    })?,
            };
            let row = Row {
                key: self.key().clone(),
                version: state.version + 1,
                format: stored.as_ref().map_or(0, |it| it.format),
                due,
                data: stored.map(|it| it.data),
            };
            self.queue(&mut state, row)?;
            state.written = written;
        }
        drop(state);
        self.seal();
        Ok(())
    }

    /// Queues `row`, with the auxiliary rows of the running handler.
    fn queue(self: &Arc<Self>, state: &mut State, row: Row) -> Result<(), ExitReason> {
        let taken = state.auxiliary.as_mut().map(|it| it.take()).transpose();
        let taken = taken.map_err(|cause| self.not_stored(&cause))?;
        let taken = taken.map(|(mut rows, load)| {
            if row.data.is_none() {
                rows.delete_state();
            }
            (Arc::new(rows), load)
        });
        let auxiliary = taken.as_ref().map(|(rows, _)| Arc::clone(rows));
        let queued = self
            .lease()
            .write(Commit { row, auxiliary }, Arc::clone(self) as _);
        state.version = queued.map_err(ExitReason::error)?;
        if let Some(post) = &mut state.post {
            post.queued(state.version, taken.as_ref().map(|(rows, _)| &**rows));
        }
        if let Some((collected, (rows, load))) = state.auxiliary.as_mut().zip(taken) {
            collected.queue(state.version, rows, load);
        }
        Ok(())
    }

    /// Gives `work` the auxiliary rows that are not stored yet. From then on, the commits of this
    /// server must follow the stored version exactly.
    pub(super) fn auxiliary<T>(&self, work: impl FnOnce(&mut Collected) -> T) -> T {
        work(self.state.lock().auxiliary.get_or_insert_default())
    }

    /// Gives `work` what the server knows of its messages and timers.
    pub(super) fn with_post<T>(&self, work: impl FnOnce(&mut Post) -> T) -> T {
        let mut state = self.state.lock();
        let versions = (state.version, state.stored);
        work(
            state
                .post
                .get_or_insert_with(|| Box::new(Post::new(versions))),
        )
    }

    /// Returns `true` if the server has had a message, a timer or a wake-up.
    pub(super) fn has_post(&self) -> bool {
        self.state.lock().post.is_some()
    }

    pub(super) fn has_page(&self) -> bool {
        self.state
            .lock()
            .post
            .as_ref()
            .is_some_and(|it| it.has_page())
    }

    /// Lets the wake-ups on this node reach the record directly, so that they can't fill the mailbox.
    pub(super) fn accept_wake_ups(&self) {
        self.lease().set_writer(self.key(), self.weak());
    }

    /// Deletes a state that is not stored, so that the store removes what goes with it.
    pub(super) async fn delete_again(&self) -> Result<(), ExitReason> {
        let this = self.this.upgrade().expect("the server has its record");
        self.auxiliary(|_| ());
        {
            let mut state = self.state.lock();
            let row = Row::deleted(self.key().clone(), state.version + 1);
            this.queue(&mut state, row)?;
        }
        self.seal();
        poll_fn(|cx| self.effects.poll_released(cx)).await;
        Ok(())
    }

    /// Records why the server has ended, for the message that it may have failed on. Returns the
    /// exit reason of its process.
    pub(super) fn ended(&self, reason: ExitReason) -> ExitReason {
        if reason.is_orderly() || !self.has_post() {
            return reason;
        }
        let cause = reason.to_string().into();
        self.state.lock().cause.get_or_insert(cause);
        self.blame_message(reason, Post::is_handling)
    }

    /// Marks the exit reason of a named server if a message `has_failed`.
    fn blame_message(&self, reason: ExitReason, has_failed: fn(&Post) -> bool) -> ExitReason {
        if self.home.wake.is_none() && self.state.lock().post.as_deref().is_some_and(has_failed) {
            return message_failure(&reason);
        }
        reason
    }

    /// Waits until the server may take its next message.
    pub(crate) fn poll_room(&self, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.state.lock();
        let (is_retrying, has_page) = match &mut state.post {
            Some(post) => {
                ready!(post.poll_unpaused(cx));
                (post.is_retrying(), post.has_page())
            }
            None => (false, false),
        };
        let has_room = state.auxiliary.as_ref().is_none_or(|it| it.has_room());
        drop(state);
        if has_page {
            self.queue_turn();
        }
        if is_retrying || !has_room {
            ready!(self.effects.poll_released(cx));
        }
        self.effects.poll_room(cx)
    }

    /// Sends the effects held so far (such as replies and casts) as soon as the last queued state
    /// is stored.
    pub(crate) fn seal(&self) {
        let version = self.state.lock().version;
        self.effects.seal(version);
    }

    pub(crate) fn set_read_only(&self) {
        self.state.lock().is_read_only = true;
    }

    pub(super) fn delete(&self) {
        self.state.lock().is_deleted = true;
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.state.lock().is_deleted
    }

    /// Returns the version of the last row that was read or queued, or 0.
    pub(super) fn version(&self) -> u64 {
        self.state.lock().version
    }

    pub(super) fn epoch(&self) -> u64 {
        self.open.fenced.claim.epoch
    }

    pub(super) fn alarm(&self) -> Option<u64> {
        let state = self.state.lock();
        state.due.filter(|_| !state.is_ringing)
    }

    pub(super) fn set_alarm(&self, due: Option<u64>) {
        let (node, pid) = (self.node(), self.pid());
        let mut state = self.state.lock();
        if let Some(timer) = state.timer {
            node.cancel_timer(pid, timer);
        }
        let start_timer = |due| {
            let delay = self.time_until(due).min(ALARM_CHECK_INTERVAL);
            effects::immediately(|| node.post_after(pid, pid, delay, Box::new(AlarmTimer)))
        };
        (state.due, state.timer, state.is_ringing) = (due, due.map(start_timer), false);
    }

    /// Handles an [`AlarmTimer`]. Returns `true` if the server has to handle its alarm now.
    pub(crate) fn ring(&self) -> bool {
        let due = self.alarm();
        let is_due = due.is_some_and(|due| self.time_until(due).is_zero());
        if is_due {
            self.state.lock().is_ringing = true;
        } else {
            self.set_alarm(due);
            self.set_read_only();
        }
        is_due
    }

    fn time_until(&self, due: u64) -> Duration {
        Duration::from_millis(due).saturating_sub(self.node().wall_clock())
    }

    /// Logs that the state was not stored, and returns the exit reason of the server.
    fn not_stored(&self, reason: &str) -> ExitReason {
        let Key { kind, key } = self.key();
        report!(
            target: LOG, error, self.node(), EventKind::StateNotStored, %kind, ?key, reason,
            "state not stored: ending the server; the store keeps the previous state"
        );
        ExitReason::error(format_args!("{self} was not stored: {reason}"))
    }

    pub(super) fn weak(&self) -> Weak<Self> {
        Weak::clone(&self.this)
    }

    pub(super) fn pid(&self) -> Pid {
        self.open.fenced.pid
    }

    pub(super) fn lease(&self) -> &Arc<Lease> {
        &self.open.fenced.claim.lease
    }

    pub(super) fn node(&self) -> &LocalNode {
        &self.lease().node
    }
}

impl Writer for Record {
    fn stored(&self, version: u64) {
        let mut state = self.state.lock();
        state.stored = version;
        if let Some(auxiliary) = &mut state.auxiliary {
            self.publish_entries(auxiliary, version);
            auxiliary.stored(version);
        }
        let has_post = state.post.is_some();
        drop(state);
        if has_post {
            self.post_stored(version);
        }
        self.effects.release(version);
    }

    fn refused(&self, reason: &str) {
        self.has_failed.store(true, Ordering::Relaxed);
        self.state.lock().cause = Some(format!("its commit was refused: {reason}").into());
        let reason = self.not_stored(reason);
        self.effects.refused(reason.clone());
        let reason = self.blame_message(reason, Post::is_committing);
        self.node().end_process(self.pid(), reason);
    }

    fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }

    fn woken(self: Arc<Self>) {
        self.wake();
        // The caller may hold a lock, under which the destructors of messages must not run.
        if let Some(last) = Arc::into_inner(self) {
            drop(task::spawn(&last.node().clone(), async { drop(last) }));
        }
    }
}

/// A record is dropped when its server has ended, and all its writes have an outcome.
impl Drop for Record {
    fn drop(&mut self) {
        let state = self.state.get_mut();
        let aftermath = Aftermath {
            open: Arc::clone(&self.open),
            home: self.home,
            stored: state.stored,
            is_refused: *self.has_failed.get_mut() && state.auxiliary.is_some(),
            cause: state.cause.take(),
        };
        aftermath.begin(state.post.take());
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the state of {} {:?}", self.key().kind, self.key().key)
    }
}
