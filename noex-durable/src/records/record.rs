//! `Record`: the keeper of one running server, and the shell of its [`RecordState`].

use std::any::Any;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll, ready};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use noex_core::call::{Inbound, ReplyAddress};
use noex_core::codec::StateHasher;
use noex_core::effects::{self, Effects};
use noex_core::{EventKind, ExitReason, LocalNode, Pid, ReplyTo, TimerRef, explorer, report, task};
use noex_gen_server::Flow;
use noex_gen_server::durable::{
    ActiveServers, BoxFuture, CastDigest, Change, CommitMark, Destination, Home, JobId, JobOptions,
    Keeper, LogSource, NOT_READ_ONLY, OwnWork, Prompted, RequestId,
};
use noex_gen_server::versions::{Carrier, EncodedState, Loaded, Storable};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Records;
use super::callers::Callers;
use super::calls::Calls;
use super::collected::Collected;
use super::explored::{effect_of, start_of_job};
use super::last_row::LastRow;
use super::own_jobs::{add_job, cancel_job, lone_job};
use super::post::{Aftermath, Post, PostShell, Prompt};
use super::progress::{DueWork, WorkStatus};
use super::state::{RecordState, Snapshot};
use super::waiters::{MakeRoom, Waiters};
use crate::backend::{Key, Row, StoreError, StoredTime, Version};
use crate::blame::blame_message;
use crate::conflicts::StoreServer;
use crate::leases::{Lease, OpenKey, Writer};
use crate::log::News;
use crate::messages::Intake;

/// How often an alarm that is far in the future is checked against the clock, which can jump.
const ALARM_CHECK_INTERVAL: Duration = Duration::from_mins(1);

/// Posted to a server when its alarm may be due.
struct AlarmTimer;

/// Returns the deadline of the call for which the running callback works.
type Deadline<'a> = &'a dyn Fn() -> Option<Instant>;

/// Stores the state of one running server. On each node, only one record of a key exists at a time.
pub(crate) struct Record {
    pub(super) shared: Arc<Records>,
    pub(crate) effects: Arc<Effects>,
    hasher: StateHasher,
    state: Mutex<RecordState>,
    alarm_timer: Mutex<Option<TimerRef>>,
    /// Repeats a fact of the state, for the task that writes for all servers. A slow view holds the
    /// lock of the state, and must not delay that task.
    is_refused: AtomicBool,
    /// Whether the running handler is that of a call with `until`.
    must_only_read: AtomicBool,
    calls: Calls,
    callers: Callers,
    waiters: OnceLock<Arc<Waiters>>,
    open: Arc<OpenKey>,
    pub(crate) home: Home,
    /// The time limit for the handler of a message or a timer.
    pub(crate) message_timeout: Option<Duration>,
    pub(crate) this: Weak<Self>,
}

impl Record {
    /// Creates the record of a key that has a row with this `version`, or 0 if it has none.
    pub(super) fn new(
        shared: Arc<Records>,
        open: OpenKey,
        home: Home,
        version: Version,
        effects: Arc<Effects>,
        message_timeout: Option<Duration>,
    ) -> Arc<Self> {
        effects.release(version.get());
        Arc::new_cyclic(|this| Self {
            shared,
            effects,
            hasher: StateHasher::default(),
            state: Mutex::new(RecordState::new(version)),
            alarm_timer: Mutex::new(None),
            is_refused: AtomicBool::new(false),
            must_only_read: AtomicBool::new(false),
            calls: Calls::default(),
            callers: Callers::new(&open.fenced.claim.lease.node),
            waiters: OnceLock::new(),
            open: Arc::new(open),
            home,
            message_timeout,
            this: Weak::clone(this),
        })
    }

    /// Records the state that was loaded from the `stored` row, and the alarm of that row.
    pub(super) fn loaded(
        &self,
        stored: &EncodedState,
        loaded: &Loaded<dyn Storable>,
        alarm: Option<StoredTime>,
    ) {
        let last_row = LastRow::loaded(stored, loaded, self.hasher.hash(&loaded.own));
        self.state.lock().handle_loaded(last_row, alarm);
        self.start_alarm_timer(alarm);
    }

    /// Adds the fields of `carrier` to each changed state.
    pub(super) fn carry(&self, carrier: Carrier) {
        self.state.lock().carry(carrier);
    }

    /// Queues the deletion of a state that is not stored, so that the store removes what goes with it.
    pub(super) fn delete_again(&self) -> Result<(), ExitReason> {
        let mut state = self.state.lock();
        state.collected();
        self.queue(&mut state, None, &|| None)?;
        drop(state);
        self.seal();
        Ok(())
    }

    /// Gives `work` the [auxiliary rows](RecordState::collected) that are not stored yet.
    pub(crate) fn with_collected<T>(&self, work: impl FnOnce(&mut Collected) -> T) -> T {
        work(self.state.lock().collected())
    }

    /// Gives `work` what the server knows of its messages and timers.
    pub(crate) fn with_post<T>(&self, work: impl FnOnce(&mut Post) -> T) -> T {
        work(self.state.lock().post())
    }

    /// Returns `true` if the server has had a message, a timer or a wake-up.
    pub(super) fn has_post(&self) -> bool {
        self.state.lock().existing_post().is_some()
    }

    /// Returns the version of the last row that was read or queued, or 0.
    pub(super) fn version(&self) -> Version {
        self.state.lock().version()
    }

    pub(crate) fn key(&self) -> &Key {
        &self.open.key
    }

    /// Returns its slot or its name, unless the store is not shared.
    pub(crate) fn item(&self) -> Option<Arc<str>> {
        self.open.fenced.claim.item.clone()
    }

    pub(crate) fn pid(&self) -> Pid {
        self.open.fenced.pid
    }

    pub(crate) fn lease(&self) -> &Arc<Lease> {
        &self.open.fenced.claim.lease
    }

    pub(crate) fn node(&self) -> &LocalNode {
        &self.lease().node
    }

    /// Returns the time in the unit of the store. It is rounded down, so that no timer is early.
    pub(crate) fn now(&self) -> StoredTime {
        StoredTime::floor(self.lease().now())
    }

    /// Returns how far the server has come with the `work` for which it was started.
    pub(super) fn status_of(&self, work: DueWork) -> WorkStatus {
        let now = self.now();
        // A slow view holds the lock, and must not delay the scan.
        match self.state.try_lock() {
            Some(state) => state.status_of(work, now),
            None => WorkStatus::Pending,
        }
    }

    /// Ends the server, which is in the handler of a message.
    pub(crate) fn end_for_message(&self, reason: ExitReason) {
        self.state.lock().handle_failed(&reason);
        self.node()
            .end_process(self.pid(), self.blame_message(reason));
    }

    /// Queues the state at the end of a handler, if it has changed. The effects held so far (such
    /// as replies and casts) are sent once the state is stored.
    fn save_at_end(&self, value: &dyn Storable, deadline: Deadline<'_>) -> Result<(), ExitReason> {
        let may_have_changed = self.state.lock().end_handler();
        if may_have_changed || !self.lease().is_valid() {
            self.queue_if_changed(value, deadline)?;
        }
        // The reply of a call that has changed nothing waits for the earlier commits.
        let has_commit = self.callers.has_commit();
        if has_commit && let Some(deadline) = deadline() {
            self.await_commit(Some(deadline));
        }
        if let Some(time) = self.callers.take_start_time(self.node())
            && deadline().is_some()
        {
            self.lease().handle_start(time, has_commit);
        }

        let version = self.state.lock().handle_saved();
        self.effects.seal(version.get());
        Ok(())
    }

    /// Records that a call with this `deadline`, or other work, waits for the queued commits.
    fn await_commit(&self, deadline: Option<Instant>) {
        self.callers.add(self.node(), deadline);
        self.lease().hurry(self.key());
    }

    /// Like [`await_commit`](Self::await_commit), for a wait that has no commit of its own.
    pub(super) fn await_earlier_commits(&self, deadline: Option<Instant>) {
        if self.callers.has_commit() {
            self.await_commit(deadline);
        }
    }

    fn queue_if_changed(
        &self,
        value: &dyn Storable,
        deadline: Deadline<'_>,
    ) -> Result<(), ExitReason> {
        let snapshot = if self.is_deleted() {
            None
        } else {
            Some(
                self.snapshot(value)
                    .map_err(|cause| self.reject(&mut self.state.lock(), &cause))?,
            )
        };
        let mut state = self.state.lock();
        // If the node was paused during the handler, another node may have a newer state. So if the
        // lease is overdue, write even an unchanged state, and reply only after the store has
        // accepted it.
        if state.needs_commit(snapshot.as_ref()) || !self.lease().is_valid() {
            self.queue(&mut state, snapshot, deadline)?;
        }
        Ok(())
    }

    fn snapshot<'a>(&self, value: &'a dyn Storable) -> Result<Snapshot<'a>, String> {
        let data = value.encode_for_commit(&self.hasher)?;
        let hash = data.hash(&self.hasher);
        Ok(Snapshot { value, data, hash })
    }

    /// Queues the commit of a state, or of its deletion.
    fn queue(
        &self,
        state: &mut RecordState,
        snapshot: Option<Snapshot<'_>>,
        deadline: Deadline<'_>,
    ) -> Result<(), ExitReason> {
        let (commit, drafted) = state
            .draft(self.key(), snapshot)
            .map_err(|cause| self.reject(state, &cause))?;
        self.await_commit(deadline());
        let writer = self.this.upgrade().expect("the server has its record");
        let version = self
            .lease()
            .write(commit, writer)
            .map_err(ExitReason::error)?;
        state.handle_queued(version, drafted);
        self.wake_waiters();
        Ok(())
    }

    fn wake_waiters(&self) {
        if let Some(waiters) = self.waiters.get() {
            waiters.wake();
        }
    }

    /// Handles a [`MakeRoom`].
    fn make_room(&self) {
        let Key { kind, key } = self.key();
        if ActiveServers::of(self.node()).own_work(self.node(), self.pid()) != OwnWork::None {
            report!(
                warn, self.node(), EventKind::LimitReached, %kind, ?key,
                "active entity stopped to make room: its timers, tasks and streams stay stopped \
                 until a message starts it; raise the limit of the host or NOEX_MEMORY_LIMIT, or \
                 add nodes"
            );
        }
        if let Some(waiters) = self.waiters.get()
            && waiters.has_callers()
        {
            waiters.dismiss();
            report!(
                warn, self.node(), EventKind::LimitReached, %kind, ?key,
                "entity stopped to make room while a caller waits with `until`: the caller starts \
                 it again after a pause; raise the limit of the host or NOEX_MEMORY_LIMIT, or add \
                 nodes"
            );
        }
    }

    /// Fails if the handler of a call with `until` has done more than reply.
    #[cold]
    fn check_only_read(&self, value: &dyn Storable, continues: bool) -> Result<(), ExitReason> {
        self.must_only_read.store(false, Ordering::Relaxed);
        let is_read_only = self.state.lock().is_read_only();
        let is_same = is_read_only
            || (self.snapshot(value)).is_ok_and(|snapshot| self.state.lock().is_stored(&snapshot));

        let mut state = self.state.lock();
        if is_same && !state.has_other_changes() && self.effects.held() <= 1 && !continues {
            return Ok(());
        }
        Err(self.reject(&mut state, NOT_READ_ONLY))
    }

    /// Sends the effects held so far as soon as the last queued state is stored.
    fn seal(&self) {
        self.effects.seal(self.version().get());
    }

    fn is_deleted(&self) -> bool {
        self.state.lock().is_deleted()
    }

    fn set_read_only(&self) {
        self.state.lock().set_read_only();
    }

    /// Replaces the timer that tells the server to look at its alarm.
    fn start_alarm_timer(&self, due: Option<StoredTime>) {
        let node = self.node();
        let pid = self.pid();
        let mut timer = self.alarm_timer.lock();
        if let Some(earlier) = timer.take() {
            node.cancel_timer(pid, earlier);
        }
        if let Some(due) = due {
            let delay = due
                .to_duration()
                .saturating_sub(self.lease().now())
                .min(ALARM_CHECK_INTERVAL);
            let post = || node.post_after(pid, pid, delay, Box::new(AlarmTimer));
            *timer = Some(effects::immediately(post));
        }
    }

    /// Handles an [`AlarmTimer`].
    fn ring(&self) -> Prompted {
        let now = self.now();
        let mut state = self.state.lock();
        if state.ring(now) {
            return Prompted::Alarm;
        }
        let due = state.alarm();
        drop(state);
        self.start_alarm_timer(due);
        Prompted::Nothing
    }

    /// Returns the exit reason of a server that a message has ended for this `reason`. Only a named
    /// server has a supervisor that must be told.
    fn blame_message(&self, reason: ExitReason) -> ExitReason {
        match self.home {
            Home::Named => blame_message(&reason),
            Home::Entity(_) => reason,
        }
    }

    /// Like [`not_stored`](Self::not_stored), for a commit that the running handler has made
    /// [unstorable](Keeper::unstorable).
    fn reject(&self, state: &mut RecordState, cause: &str) -> ExitReason {
        state.collected().refuse(cause.into());
        self.not_stored(cause)
    }

    /// Logs that a commit was not stored, and returns the exit reason of the server.
    fn not_stored(&self, reason: &str) -> ExitReason {
        let Key { kind, key } = self.key();
        report!(
            error, self.node(), EventKind::StateNotStored, %kind, ?key, reason,
            "commit not stored: ending the server; the store keeps the previous state"
        );
        ExitReason::error(self.describe_refusal(reason))
    }

    /// Names the whole commit, because the `cause` can be in the state or in any auxiliary row.
    fn describe_refusal(&self, cause: &str) -> String {
        format!("a commit of {} was not stored: {cause}", self.name())
    }
}

impl Keeper for Record {
    fn name(&self) -> String {
        format!("{} {:?}", self.key().kind, self.key().key)
    }

    fn effects(&self) -> &Arc<Effects> {
        &self.effects
    }

    fn poll_room(&self, cx: &Context<'_>) -> Poll<()> {
        let state = self.state.lock();
        let has_page = state.intake().is_some_and(Intake::has_page);
        let awaits_commits = state.awaits_commits();
        drop(state);
        if has_page {
            PostShell(self).queue_resume();
        }
        let is_blocked = (awaits_commits && self.effects.poll_released(cx).is_pending())
            || self.effects.poll_room(cx).is_pending();
        if is_blocked {
            // No message could hurry a commit that was put off, because the server takes none.
            self.await_earlier_commits(None);
            return Poll::Pending;
        }
        Poll::Ready(())
    }

    fn poll_kept_call(
        &self,
        queued_ids: &dyn Fn() -> Vec<RequestId>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Box<Inbound>>> {
        self.calls.poll_kept(self, queued_ids, cx)
    }

    fn took_request(&self, is_cast: bool) {
        let mut state = self.state.lock();
        if is_cast {
            state.begin_cast();
        }
        let has_page = state.intake().is_some_and(Intake::has_page);
        drop(state);
        if has_page {
            PostShell(self).take_turn_next();
        }
    }

    fn took_wake_up(&self) {
        self.set_read_only();
        PostShell(self).wake();
    }

    fn took_posted(
        &self,
        posted: &dyn Any,
        decode: &mut dyn FnMut(&[u8]) -> Result<(), String>,
    ) -> Option<Prompted> {
        let prompted = if posted.is::<AlarmTimer>() {
            self.ring()
        } else if posted.is::<MakeRoom>() {
            self.make_room();
            Prompted::Nothing
        } else {
            PostShell(self).take_row(*posted.downcast_ref::<Prompt>()?, decode)
        };
        if prompted == Prompted::Nothing {
            self.set_read_only();
        }
        Some(prompted)
    }

    fn would_look_up(&self, id: &RequestId) -> bool {
        self.calls.would_look_up(self, id)
    }

    fn admit(&self, call: Inbound, id: &RequestId) -> Option<Inbound> {
        self.calls.admit(self, call, id)
    }

    fn begin_call(&self, id: RequestId, reply: ReplyAddress) {
        self.calls.begin(self, id, reply);
    }

    fn wait_for_commit(&self, seen: Option<CommitMark>, reply: ReplyTo<CommitMark>) {
        let waiters = self.waiters.get_or_init(|| Waiters::new(self.pid()));
        waiters.add(self.node(), seen, reply);
    }

    fn is_awaited(&self) -> bool {
        self.waiters.get().is_some_and(|all| all.has_callers())
            || (self.has_post() && self.with_post(|post| post.has_deferred_page))
    }

    fn change(&self, change: Change<'_>) {
        explorer::with(|explorer| {
            if let Some(effect) = effect_of(&change) {
                explorer.did(effect);
            }
        });
        match change {
            Change::ReadOnly => self.set_read_only(),
            Change::MustOnlyRead => self.must_only_read.store(true, Ordering::Relaxed),
            Change::Alarm(time) => {
                let due = time.map(StoredTime::ceil);
                self.state.lock().set_alarm(due);
                self.start_alarm_timer(due);
            }
            Change::Message(to, cast, digest) => PostShell(self).send(to, cast, &digest),
            Change::Timer {
                name,
                due,
                cast,
                digest,
            } => PostShell(self).set_timer(name, due, cast, &digest),
            Change::Series { name, due, data } => PostShell(self).set_series(name, due, data),
            Change::CancelTimer(name) => PostShell(self).cancel_timer(name),
            Change::CancelJob(function, id) => cancel_job(self, function, id),
            Change::TrimLog(first) => self.with_collected(|collected| collected.trim(first)),
            Change::Delete { has_casts } => {
                let mut state = self.state.lock();
                if has_casts {
                    // A file only keeps the version of the state if the commit has auxiliary rows.
                    state.collected();
                }
                state.delete();
            }
            Change::Invalid(cause) => self.with_collected(|collected| collected.refuse(cause)),
        }
    }

    fn uses_digests(&self) -> bool {
        self.state
            .lock()
            .existing_post()
            .is_some_and(|post| post.lineage.has_parent())
    }

    fn add_job(
        &self,
        function: &JobOptions,
        arguments: Result<Bytes, String>,
        digest: CastDigest,
    ) -> JobId {
        explorer::did(|| start_of_job(function.name, arguments.as_deref().ok()));
        add_job(self, function, arguments, &digest)
    }

    fn append(&self, entry: Result<Bytes, String>) -> u64 {
        self.with_collected(|collected| collected.append(entry))
    }

    fn log(&self) -> Result<Arc<dyn LogSource>, StoreError> {
        Ok(Arc::new(self.shared.log(self.key().clone())))
    }

    fn backlog(&self, to: Destination) -> BoxFuture<'static, usize> {
        Box::pin(PostShell(self).backlog(to))
    }

    fn alarm(&self) -> Option<SystemTime> {
        self.state
            .lock()
            .alarm()
            .and_then(StoredTime::to_system_time)
    }

    fn epoch(&self) -> u64 {
        self.open.fenced.claim.epoch.get()
    }

    fn commit(&self, state: &dyn Storable) -> Result<(), ExitReason> {
        if self.must_only_read.load(Ordering::Relaxed) {
            return Err(self.reject(&mut self.state.lock(), NOT_READ_ONLY));
        }
        self.calls.add_receipt(self);
        self.queue_if_changed(state, &|| None)?;
        self.await_earlier_commits(None);
        self.seal();
        if self.has_post() {
            PostShell(self).pace();
        }
        Ok(())
    }

    fn poll_committed(&self, cx: &Context<'_>) -> Poll<()> {
        ready!(self.effects.poll_sent(cx));
        match self.state.lock().existing_post() {
            Some(post) => post.poll_unpaused(cx),
            None => Poll::Ready(()),
        }
    }

    fn initialized(&self, state: &dyn Storable) {
        // Only the stores of named servers are compared by their initial states.
        if let Home::Named = self.home
            && let Ok(name) = self.key().key.decode::<String>()
        {
            self.shared.conflicts.note_initial(&name, || {
                let EncodedState { format, data } = state.in_written_format().ok()?;
                Some(Row {
                    key: self.key().clone(),
                    version: Version::FIRST,
                    format,
                    due: self.state.lock().alarm(),
                    data: Some(data),
                })
            });
        }
    }

    fn end_handler(
        &self,
        state: &dyn Storable,
        continues: &dyn Fn() -> bool,
        deadline: Deadline<'_>,
    ) -> Result<Flow, ExitReason> {
        if self.must_only_read.load(Ordering::Relaxed) {
            self.check_only_read(state, continues())?;
        }
        self.calls
            .with_receipt(self, continues, || self.save_at_end(state, deadline))?;
        if self.is_deleted() {
            Ok(Flow::Stop(ExitReason::Normal))
        } else {
            Ok(Flow::Continue)
        }
    }

    fn unstorable(&self) -> Option<String> {
        let state = self.state.lock();
        let cause = state.existing_collected()?.error()?;
        Some(self.describe_refusal(cause))
    }

    fn dropped_state(&self) {
        self.seal();
    }

    fn refuse_kept_call(&self) {
        // The next server of the key waits for the last commit, also if this one is killed.
        self.await_earlier_commits(None);
        self.calls.refuse_kept();
        self.wake_waiters();
    }

    fn ended(&self, reason: ExitReason) -> ExitReason {
        // A move, or the next server of the key, waits for the last commit.
        self.await_commit(None);
        if !reason.is_orderly() && self.state.lock().handle_failed(&reason) {
            return self.blame_message(reason);
        }
        reason
    }
}

impl Writer for Record {
    fn stored(&self, version: Version) {
        let mut state = self.state.lock();
        let mut job = None;
        if let Some(collected) = state.existing_collected() {
            let commits = collected.queued_until(version);
            job = lone_job(commits.clone());
            News::publish(
                self.lease(),
                self.key(),
                &collected.history.group,
                commits,
                StoreServer::send_news,
            );
        }
        state.handle_stored(version);
        if state.version() == version {
            self.callers.clear();
        }
        let has_post = state.existing_post().is_some();
        drop(state);
        if has_post {
            PostShell(self).stored(version, job.as_ref());
        }
        self.effects.release(version.get());
    }

    fn refused(&self, reason: &str) {
        self.is_refused.store(true, Ordering::Relaxed);
        let has_message = self.state.lock().handle_refused(reason);
        let mut reason = self.not_stored(reason);
        self.effects.refused(reason.clone());
        if has_message {
            reason = self.blame_message(reason);
        }
        self.node().end_process(self.pid(), reason);
    }

    fn has_failed(&self) -> bool {
        self.is_refused.load(Ordering::Relaxed)
    }

    fn deadline(&self) -> Option<Instant> {
        self.callers.deadline(self.node())
    }

    fn unconfirmed_casts(&self) -> u64 {
        self.state.lock().unconfirmed_casts()
    }

    fn woken(self: Arc<Self>) {
        PostShell(&self).wake();
        // The caller may hold a lock, under which the destructors of messages must not run.
        if let Some(last) = Arc::into_inner(self) {
            // The rest of the record is also dropped if one of them panics.
            drop(task::spawn(&last.node().clone(), async { drop(last) }));
        }
    }
}

/// A record is dropped when its server has ended, and all its writes have an outcome.
impl Drop for Record {
    fn drop(&mut self) {
        let state = self.state.get_mut();
        let remains = state.take_remains();
        Aftermath::begin(
            Arc::clone(&self.open),
            self.home,
            remains,
            state.take_post(),
        );
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the state of {}", self.name())
    }
}
