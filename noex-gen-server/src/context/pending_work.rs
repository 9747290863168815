//! `PendingWork`: work that a server has scheduled for itself.

use std::any::{Any, TypeId, type_name};
use std::collections::{BTreeMap, VecDeque, btree_map};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use noex_core::inspect::MessageKind;
use noex_core::mailbox::Info;
use noex_core::process::Contained;
use noex_core::trace::Step;
use noex_core::{ExitReason, LocalNode, Pid, ReplyTo, TimerRef, TraceContext};
use once_cell::race::OnceBox;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::move_wait::MoveWait;
use super::moving_timers::{CastCodec, MovedTimers};
use super::origin::{Origin, Origins};
use crate::GenServer;
use crate::connections::AnyClients;
use crate::durable::{ActiveServers, Keeper, OwnWork};
use crate::hosting::moving::WaitRequest;
use crate::lifecycle::ending::{Activity, Cause, Seat};
use crate::run::traced::Traced;
use crate::task::{OwnTasks, StreamItem};

/// Work that a server has scheduled for itself: timers, values for `handle_continue`, the idle
/// time-out, and freeing unused memory (`hibernate`).
///
/// An expired timer only posts its [`TimerRef`] to the mailbox. The message of the timer is stored
/// in this struct and removed when the timer is cancelled. So a timer that is cancelled after it
/// has expired delivers nothing.
#[derive(Default)]
pub(crate) struct PendingWork {
    /// Whether there is work to do between two messages.
    pending: AtomicBool,
    /// Whether the server was added to the [`ActiveServers`].
    is_listed: AtomicBool,
    /// Whether the state has a [`MoveWait`].
    pub(super) is_waiting_to_move: AtomicBool,
    pub(super) state: Mutex<State>,
    /// Only set for durable servers.
    pub(crate) keeper: OnceLock<Arc<dyn Keeper>>,
    pub(crate) tasks: OwnTasks,
    /// Only set for servers with a `#[connect]` handler.
    pub(crate) clients: OnceBox<Box<dyn AnyClients>>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) timers: BTreeMap<TimerRef, Contained<Entry>>,
    pub(super) continuations: VecDeque<Contained<Continuation>>,
    pub(super) idle: Option<Idle>,
    pub(super) origins: Origins,
    pub(super) moving: Option<Box<Moving>>,
    hibernate: bool,
    /// Whether the server follows a `StopRequest`.
    is_asked_to_stop: bool,
    /// The call that has told an entity to stop.
    stop_reply: Option<ReplyTo<Pid>>,
    /// Only set for a distributed child.
    seat: Option<Seat>,
    /// The item of a stream that is being handled.
    streamed: Option<Box<StreamItem>>,
    /// The type of the last info message of a timer, unless that timer has fired before.
    timer_type: Option<(TypeId, &'static str)>,
    /// What the running handler adds to the [`Activity`]. Only valid for a durable server.
    handler: Activity,
    /// Whether the server has taken a message of a timer, a task or a stream.
    has_ticked: bool,
    /// The activity of a durable server when it began to end.
    last_activity: Option<Activity>,
}

/// What only a server needs that is about to move, or has arrived with timers.
#[derive(Default)]
pub(super) struct Moving {
    pub(super) wait_request: Option<WaitRequest>,
    pub(super) wait: Option<MoveWait>,
    pub(super) timers: Option<MovedTimers>,
}

/// The message that a timer or a task delivers to its server.
pub(crate) enum Message {
    /// An `Option` with a cast of the server's type.
    Cast(Box<dyn Any + Send>),
    /// The value of an [`Info::Other`](noex_core::mailbox::Info::Other).
    Info(Box<dyn InfoValue>),
}

/// A value that knows the name of its type.
pub(crate) trait InfoValue: Any + Send {
    fn named_type(&self) -> (TypeId, &'static str);
}

impl<T: Any + Send> InfoValue for T {
    fn named_type(&self) -> (TypeId, &'static str) {
        (TypeId::of::<T>(), type_name::<T>())
    }
}

impl Message {
    pub(crate) fn cast<S: GenServer>(cast: S::Cast) -> Self {
        Self::Cast(Box::new(Some(cast)))
    }
}

/// The argument of a later `handle_continue`.
pub(crate) struct Continuation {
    pub(crate) value: Box<dyn Any + Send>,
    pub(crate) traced: Option<Traced>,
}

/// The [`PendingWork`] of a server. It is allocated when it is first needed.
pub(crate) struct LazyWork(OnceBox<Arc<PendingWork>>);

impl LazyWork {
    pub(crate) const fn new() -> Self {
        Self(OnceBox::new())
    }

    /// Returns another handle of the same work.
    pub(crate) fn share(&self) -> Self {
        let work = Arc::clone(self.0.get_or_init(Box::default));
        Self(OnceBox::with_value(Box::new(work)))
    }

    /// Returns a handle for a task, which must not keep the work of an ended server in memory.
    pub(crate) fn downgrade(&self) -> Weak<PendingWork> {
        Arc::downgrade(self.0.get_or_init(Box::default))
    }

    #[inline]
    pub(crate) fn get(&self) -> Option<&PendingWork> {
        self.0.get().map(Arc::as_ref)
    }

    #[inline]
    pub(crate) fn get_or_create(&self) -> &PendingWork {
        self.0.get_or_init(Box::default)
    }

    /// Like [`get_or_create`](Self::get_or_create), for a server that starts a timer or a task.
    pub(crate) fn activate(&self, node: &LocalNode, owner: Pid) -> &PendingWork {
        let work = self.0.get_or_init(Box::default);
        if work.keeper.get().is_some() && !work.is_listed.swap(true, Ordering::Relaxed) {
            ActiveServers::of(node).insert(owner, work);
        }
        work
    }

    /// Ends the tasks of a server that ends. If it is an entity, its next process waits for them, and
    /// for its owned children.
    pub(crate) fn end_tasks(&self, node: &LocalNode, owner: Pid) {
        if let Some(work) = self.get() {
            work.tasks.end(node, owner);
        }
        node.delay_next_entity(owner);
    }

    #[inline]
    pub(crate) fn is_pending(&self) -> bool {
        self.get().is_some_and(PendingWork::is_pending)
    }

    pub(crate) fn is_asked_to_stop(&self) -> bool {
        self.get()
            .is_some_and(|work| work.state.lock().is_asked_to_stop)
    }

    /// Keeps the call that stops an entity open, so that it fails if the entity does. Its caller
    /// only learns the pid from the reply, which is too late for a monitor.
    pub(crate) fn keep_stop_reply(&self, reply: ReplyTo<Pid>) {
        self.get_or_create().state.lock().stop_reply = Some(reply);
    }

    /// Answers that call, if there is one, because the entity has stopped cleanly.
    pub(crate) fn confirm_stop(&self, pid: Pid) {
        if let Some(reply) = self
            .get()
            .and_then(|work| work.state.lock().stop_reply.take())
        {
            reply.send(pid);
        }
    }

    /// Returns the activity of a durable server that ends. It is only recorded once the server has
    /// a keeper.
    pub(crate) fn last_activity(&self) -> Activity {
        let recorded = self.get().and_then(|work| work.state.lock().last_activity);
        recorded.unwrap_or(Activity::Starting)
    }

    pub(crate) fn next_continuation(&self) -> Option<Continuation> {
        let work = self.get().filter(|work| work.is_pending())?;
        let mut state = work.state.lock();
        let next = state.continuations.pop_front()?;
        state.origins.begin_continuation();
        Some(next.into_inner())
    }

    /// Returns the work of a server that waits for its replies and tasks before it moves.
    pub(crate) fn waiting_to_move(&self) -> Option<&PendingWork> {
        self.get().filter(|work| work.is_waiting_to_move())
    }

    /// Prevents the current event from restarting the idle time-out, because the event is not a
    /// message.
    pub(crate) fn keep_idle_timer(&self) {
        if let Some(work) = self.get()
            && work.is_pending()
            && let Some(idle) = &mut work.state.lock().idle
        {
            idle.is_message = false;
        }
    }
}

/// What an expired timer delivers.
pub(crate) enum Expired {
    Idle,
    Message(Message, Option<TraceContext>),
}

pub(super) enum Entry {
    Once(Once),
    Every {
        period: Duration,
        due: Instant,
        make: Box<dyn FnMut() -> Message + Send>,
        has_fired: bool,
        origin: Origin,
    },
}

/// A timer that fires once.
pub(super) struct Once {
    pub(super) message: Message,
    pub(super) trace: Option<TraceContext>,
    pub(super) origin: Origin,
    /// Set if the timer can move with the state, unless its origin is the start.
    pub(super) codec: Option<&'static CastCodec>,
}

impl Entry {
    pub(super) const fn origin(&self) -> Origin {
        match self {
            Self::Once(Once { origin, .. }) | Self::Every { origin, .. } => *origin,
        }
    }
}

pub(super) struct Idle {
    pub(super) after: Duration,
    /// The time at which the last message was handled.
    pub(super) since: Instant,
    /// The idle timer. It runs until `Info::Idle` is delivered, and starts again after the next
    /// message. Messages don't restart a running timer. Instead, when it expires too early, it is
    /// restarted for the rest of the idle time.
    pub(super) timer: Option<TimerRef>,
    /// Whether the current event is a message, which restarts the idle time-out. `Info::Idle` and
    /// cancelled timers don't count as messages.
    is_message: bool,
    /// Whether the log has said that no handler takes `Info::Idle`.
    is_reported: bool,
}

impl PendingWork {
    /// Adds the entry of the timer that `start` starts.
    pub(crate) fn start_once(
        &self,
        start: &dyn Fn() -> TimerRef,
        message: Message,
        last_message: Option<MessageKind>,
        codec: Option<&'static CastCodec>,
    ) -> TimerRef {
        note_timer();
        let trace = TraceContext::current();
        // Lock first, so that the timer can't expire and be looked up before its entry exists.
        let mut state = self.state.lock();
        let entry = Entry::Once(Once {
            message,
            trace,
            origin: state.origins.begin_work(last_message),
            codec,
        });
        let timer = start();
        state.timers.insert(timer, Contained::new(entry));
        timer
    }

    pub(crate) fn start_every(
        &self,
        node: &LocalNode,
        owner: Pid,
        period: Duration,
        make: Box<dyn FnMut() -> Message + Send>,
        last_message: Option<MessageKind>,
    ) -> TimerRef {
        note_timer();
        let mut state = self.state.lock();
        let due = Instant::now() + period;
        let timer = node.start_timer(owner, period);
        let entry = Entry::Every {
            period,
            due,
            make,
            has_fired: false,
            origin: state.origins.begin_work(last_message),
        };
        state.timers.insert(timer, Contained::new(entry));
        timer
    }

    /// Removes the entry of a timer. Returns `false` if there was none.
    pub(crate) fn forget(&self, timer: TimerRef) -> bool {
        // The message is dropped after the lock is released, because its destructor can run any
        // code.
        let forgotten = self.state.lock().timers.remove(&timer);
        forgotten.is_some()
    }

    /// Returns the origin of a task that begins now.
    pub(crate) fn begin_task(&self, last_message: Option<MessageKind>) -> Origin {
        self.state.lock().origins.begin_work(last_message)
    }

    /// Records that the next handler takes the result of a task with this `origin`.
    pub(crate) fn note_result(&self, origin: Origin) {
        self.state.lock().origins.begin_own_message(origin);
        self.note_own_message();
    }

    pub(crate) fn has(&self, timer: TimerRef) -> bool {
        self.state.lock().timers.contains_key(&timer)
    }

    pub(crate) fn set_idle(&self, node: &LocalNode, owner: Pid, after: Option<Duration>) {
        let mut state = self.state.lock();
        if let Some(timer) = state.idle.take().and_then(|idle| idle.timer) {
            node.cancel_timer(owner, timer);
        }
        state.idle = after.map(|after| Idle {
            after,
            since: Instant::now(),
            timer: Some(node.start_timer(owner, after)),
            is_message: true,
            is_reported: false,
        });
        self.pending.store(true, Ordering::Relaxed);
    }

    pub(crate) fn continue_with(
        &self,
        value: Box<dyn Any + Send>,
        last_message: Option<MessageKind>,
    ) {
        let traced = TraceContext::current().map(|trace| Traced::new(Step::Continue, trace));
        let continuation = Contained::new(Continuation { value, traced });
        let mut state = self.state.lock();
        state.origins.begin_work(last_message);
        state.continuations.push_back(continuation);
        self.pending.store(true, Ordering::Relaxed);
    }

    pub(crate) fn hibernate(&self) {
        self.state.lock().hibernate = true;
        self.pending.store(true, Ordering::Relaxed);
    }

    pub(crate) fn set_asked_to_stop(&self) {
        self.state.lock().is_asked_to_stop = true;
    }

    /// Makes sure that [`before_receive`](Self::before_receive) runs before the next message.
    pub(crate) fn set_pending(&self) {
        self.pending.store(true, Ordering::Relaxed);
    }

    /// Records the activity of a durable server that leaves its loop, because `terminate` may
    /// cancel its timers and tasks, or fail.
    pub(crate) fn note_stop(&self, node: &LocalNode, reason: &ExitReason) {
        if *reason == ExitReason::Normal {
            self.state.lock().last_activity = Some(Activity::Idle);
        } else {
            self.note_activity(node, Cause::Itself);
        }
    }

    /// Records the activity of a durable server before its tasks are ended, unless that is done.
    fn note_activity(&self, node: &LocalNode, cause: Cause) {
        let mut state = self.state.lock();
        if state.last_activity.is_some() {
            return;
        }
        let of_clients = match self.clients.get() {
            // Each start waits for clients, also one that always fails.
            Some(clients) if clients.is_in_use() && state.handler != Activity::Starting => {
                Activity::Active
            }
            Some(clients) if !clients.is_complete() => Activity::Starting,
            Some(_) | None => Activity::Idle,
        };
        state.last_activity = Some(self.own_activity(&state, node, cause).max(of_clients));
    }

    /// Records the end of a durable server.
    pub(crate) fn note_end(&self, node: &LocalNode, owner: Pid, cause: Cause) {
        self.note_activity(node, cause);
        if self.is_listed.load(Ordering::Relaxed) {
            ActiveServers::of(node).remove(owner);
        }
    }

    /// Returns the work of a running durable server, for another thread.
    pub(crate) fn own_work(&self, node: &LocalNode) -> OwnWork {
        // An interval timer runs code of the user under this lock.
        let Some(state) = self.state.try_lock() else {
            return OwnWork::Ticking;
        };
        match self.own_activity(&state, node, Cause::Asked) {
            Activity::Idle | Activity::HadTasks | Activity::Starting => OwnWork::None,
            Activity::Active if state.has_ticked => OwnWork::Ticking,
            Activity::Active => OwnWork::Pending,
        }
    }

    /// Returns the activity apart from clients, if the server ended now for this `cause`. Restarts
    /// and the search for room both depend on it.
    fn own_activity(&self, state: &State, node: &LocalNode, cause: Cause) -> Activity {
        if state.timers.is_empty() {
            state.handler.max(self.tasks.activity(node, cause))
        } else {
            Activity::Active
        }
    }

    /// Records that the next handler is `#[presence]`, or takes the result of a task. If it fails, its
    /// work is not done, and no message would start it again.
    pub(crate) fn note_own_message(&self) {
        let mut state = self.state.lock();
        state.handler = Activity::Active;
        state.has_ticked = true;
        self.set_pending();
    }

    /// Tells the clients of a durable entity that ends, if it has deleted its state.
    pub(crate) fn announce_deletion(&self) {
        if let Some(clients) = self.clients.get() {
            clients.announce_deletion();
        }
    }

    pub(crate) fn keep_streamed(&self, streamed: Box<StreamItem>) {
        let mut state = self.state.lock();
        state.streamed = Some(streamed);
        state.has_ticked = true;
        self.pending.store(true, Ordering::Relaxed);
    }

    /// Returns the name of its type while the first item of a stream is being handled.
    pub(crate) fn first_item_type(&self) -> Option<&'static str> {
        self.state.lock().streamed.as_ref()?.item_type
    }

    /// If `info` comes from a timer for which this has not been asked before, returns its type.
    pub(crate) fn take_timer_type(&self, info: &Info) -> Option<&'static str> {
        let mut state = self.state.lock();
        if let Info::Other(value) = info {
            let id = Any::type_id(&**value);
            let (_, name) = state.timer_type.take_if(|(fired, _)| *fired == id)?;
            return Some(name);
        }
        if let Info::Idle = info
            && let Some(idle) = &mut state.idle
            && !idle.is_reported
        {
            idle.is_reported = true;
            return Some("Info::Idle");
        }
        None
    }

    pub(crate) fn set_seat(&self, seat: Seat) {
        self.state.lock().seat = Some(seat);
    }

    pub(crate) fn seat(&self) -> Option<Seat> {
        self.state.lock().seat.clone()
    }

    pub(crate) fn take_seat(&self) -> Option<Seat> {
        self.state.lock().seat.take()
    }

    /// Returns `true` if there is work to do before the next message.
    pub(crate) fn is_pending(&self) -> bool {
        self.pending.load(Ordering::Relaxed)
    }

    pub(crate) fn has_continuation(&self) -> bool {
        self.is_pending() && !self.state.lock().continuations.is_empty()
    }

    /// Prepares for the next message: restarts the idle time-out if the last event was a message.
    /// The mailbox `is_quiet` if it has nothing to handle. Returns `true` if unused memory should be
    /// freed.
    pub(crate) fn before_receive(&self, node: &LocalNode, owner: Pid, is_quiet: bool) -> bool {
        let mut state = self.state.lock();
        if !state.continuations.is_empty() {
            return false;
        }
        state.handler = Activity::Idle;
        state.origins.end_message();
        if let Some(streamed) = state.streamed.take() {
            // The request for the next item waits behind the queued items, a move and a commit.
            if is_quiet && !self.is_waiting_to_move() && self.keeper.get().is_none() {
                streamed.grant();
            } else {
                node.post(owner, Info::Other(streamed));
            }
        }
        if let Some(idle) = &mut state.idle
            && std::mem::replace(&mut idle.is_message, true)
        {
            idle.since = Instant::now();
            let after = idle.after;
            idle.timer
                .get_or_insert_with(|| node.start_timer(owner, after));
        }
        let is_pending = state.idle.is_some() || self.is_waiting_to_move();
        self.pending.store(is_pending, Ordering::Relaxed);
        std::mem::take(&mut state.hibernate)
    }

    /// Returns when the last message was handled, if the server has an idle time-out.
    pub(crate) fn idle_since(&self) -> Option<Instant> {
        self.state.lock().idle.as_ref().map(|idle| idle.since)
    }

    /// Lets the current event restart the idle time-out, as a message does.
    pub(crate) fn restart_idle_timer(&self) {
        if let Some(idle) = &mut self.state.lock().idle {
            idle.is_message = true;
        }
    }

    /// Returns the message of an expired timer. Returns `None` if there is nothing to handle,
    /// because the timer was cancelled or restarted.
    pub(crate) fn due(&self, node: &LocalNode, owner: Pid, timer: TimerRef) -> Option<Expired> {
        let mut state = self.state.lock();
        let due = state.due(node, owner, timer);
        if let Some(idle) = &mut state.idle {
            idle.is_message = !matches!(due, None | Some(Expired::Idle));
        }
        if state.origins.follows_start {
            self.set_pending();
        }
        if self.keeper.get().is_some() && matches!(due, Some(Expired::Message(..))) {
            // The handler may fail before it has started the next timer.
            state.handler = Activity::Active;
            state.has_ticked = true;
            self.set_pending();
        }
        due
    }
}

impl State {
    pub(super) fn moving(&mut self) -> &mut Moving {
        self.moving.get_or_insert_default()
    }

    fn due(&mut self, node: &LocalNode, owner: Pid, timer: TimerRef) -> Option<Expired> {
        if let Some(idle) = self.idle.as_mut().filter(|idle| idle.timer == Some(timer)) {
            let at = idle.since + idle.after;
            if Instant::now() < at {
                node.restart_timer(owner, timer, at);
                return None;
            }
            idle.timer = None;
            return Some(Expired::Idle);
        }
        let btree_map::Entry::Occupied(mut entry) = self.timers.entry(timer) else {
            return None;
        };
        if let Entry::Every {
            period,
            due,
            make,
            has_fired,
            origin,
        } = &mut **entry.get_mut()
        {
            self.origins.begin_own_message(*origin);
            *due = next_due(*due, *period, Instant::now());
            let message = make();
            node.restart_timer(owner, timer, *due);
            if !std::mem::replace(has_fired, true) {
                self.note_type(&message);
            }
            return Some(Expired::Message(message, None));
        }
        match entry.remove().into_inner() {
            Entry::Once(once) => {
                self.note_type(&once.message);
                self.origins.begin_own_message(once.origin);
                Some(Expired::Message(once.message, once.trace))
            }
            Entry::Every { .. } => None,
        }
    }

    fn note_type(&mut self, message: &Message) {
        if let Message::Info(value) = message {
            self.timer_type = Some((**value).named_type());
        }
    }
}

/// Returns the next expiry of an interval timer that expired at `due`. Skips the ticks that were
/// missed while the server was busy.
fn next_due(due: Instant, period: Duration, now: Instant) -> Instant {
    let late = now.saturating_duration_since(due).as_nanos();
    let missed = late / period.as_nanos().max(1);
    let ticks = u32::try_from(missed).unwrap_or(u32::MAX - 1) + 1;
    due + period.saturating_mul(ticks)
}

/// Counts a new timer as an effect of a durable server's handler. It can change the state later, so
/// a call with `once` needs its receipt.
fn note_timer() {
    if noex_core::effects::are_held() {
        noex_core::effects::hold(Box::new(|| ()));
    }
}
