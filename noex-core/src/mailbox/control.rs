//! Control requests, which bypass the queue of a mailbox, and state that few mailboxes need.

use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};

use tokio::time::Instant;

use super::claim::Claims;
use super::congestion::Congestion;
use super::kept::Restart;
use super::late_casts::LateCasts;
use super::overload::Behind;
use super::phase::Phase;
use super::pool_worker::PoolWorker;
use super::shared::Header;
use super::{AnyMailbox, Exit, Info};
use crate::call::{ReplyTo, SkipReason, SkippedCalls};
use crate::exit::ExitReason;
use crate::id::Pid;
use crate::inspect::TracedMessage;
use crate::process::{ExitNotes, Failure, KeptMailbox, OwnedChild, wake};
use crate::sync::{AtomicU8, Ordering};
use crate::trace::ProcessSpan;

/// Control flag: the process must exit.
pub(crate) const EXIT: u8 = 1;

/// Control flag: the process must not handle messages until it is resumed.
pub(crate) const SUSPENDED: u8 = 2;

/// Control flag: at least one item that bypasses the queue is waiting.
pub(crate) const URGENT: u8 = 4;

/// Control flag: the task of the process has not run yet, so the mailbox does not have its waker.
pub(crate) const UNBOUND: u8 = 16;

/// Control flag: since its last receive, the process has dropped a reply handle without sending a
/// reply.
pub(crate) const UNANSWERED: u8 = 32;

/// Control flag: the process takes messages only while its node has a lease.
pub(crate) const LEASED: u8 = 64;

/// Control flag: the check for slow handlers has seen the process in a handler. The next receive
/// clears the flag.
pub(crate) const MARKED: u8 = 128;

/// Wakes all contained wakers when it is dropped.
pub(super) struct Wakers(pub(super) Vec<Waker>);

impl Drop for Wakers {
    fn drop(&mut self) {
        self.0.drain(..).for_each(wake);
    }
}

/// Control flag: each message that the process takes is logged.
const TRACED: u8 = 8;

/// How many messages of a traced process are kept.
const TRACED_MAX: usize = 20;

/// Requests that bypass the queue, and the observers of the process's exit.
#[derive(Debug, Default)]
pub(super) struct Control {
    /// The reason of the first exit request. After the process has ended, the actual exit reason.
    pub(super) exit: Option<ExitReason>,
    /// Whether any of the exit requests was a kill.
    is_killed: bool,
    /// Whether the process has got the exit signal of its parent, and stops because of that.
    has_lost_parent: bool,
    pub(super) late_casts: LateCasts,
    /// The waker with which the receiver was last polled, if it differs from the waker of the
    /// process's task.
    pub(super) receiver: Option<Waker>,
    observers: Observers,
    /// Set for a supervised child, unless it is parked. Senders find the next process through it.
    pub(super) kept: Option<KeptMailbox>,
    pub(super) restart: Option<Box<Restart>>,
    /// Boxed to keep `Control` small, because few mailboxes need the extras.
    extras: Option<Box<MailboxExtras>>,
}

/// An exit signal that ends the process that receives it.
#[derive(Debug)]
pub(crate) struct EndingSignal {
    pub(crate) reason: ExitReason,
    /// Whether the owned children of the process are killed too.
    pub(crate) is_kill: bool,
    pub(crate) is_linked: bool,
    /// The failure behind the signal, unless it comes from the parent, which reports its own exit.
    pub(crate) failure: Option<Failure>,
}

/// Reply handles to which the exit reason of a process is sent. There is usually only one.
#[derive(Debug, Default)]
pub(crate) struct Observers {
    first: Option<ReplyTo<ExitReason>>,
    others: Vec<ReplyTo<ExitReason>>,
}

/// State that few mailboxes need.
#[derive(Debug, Default)]
pub(super) struct MailboxExtras {
    /// Items that bypass the queue, such as requests for the state of the process.
    urgent: VecDeque<Info>,
    /// The senders that wait for room.
    pub(super) claims: Claims,
    pub(super) pool_worker: PoolWorker,
    /// Number of messages that were dropped because the mailbox was full.
    pub(super) dropped: u64,
    /// Tracks the overdraft, which lets local senders exceed the capacity. The first value is the
    /// number of handled messages at which the overdraft is renewed. The second is how much of it
    /// has been used.
    pub(super) overdraft: (u64, u32),
    pub(super) congestion: Option<Box<Congestion>>,
    pub(super) behind: Option<Box<Behind>>,
    /// Calls that were skipped instead of handled.
    pub(super) skipped: SkippedCalls,
    /// The process with which this one was linked when it was started, if that process is on
    /// another node.
    remote_parent: Option<Pid>,
    /// Whether a supervisor has started the process with `ChildSpec::remote`.
    is_remote_child: bool,
    /// The latest messages that the process took while it was traced, the newest first.
    traced: VecDeque<TracedMessage>,
    /// The children that the process owns. Some may have ended.
    owned: Vec<OwnedChild>,
    /// Whether the process is exiting, and has begun to stop those children.
    is_stopping_owned: bool,
    pub(super) exit_notes: Option<Box<ExitNotes>>,
    /// The span in which all code of the process runs.
    span: Option<ProcessSpan>,
}

impl Observers {
    fn add(&mut self, observer: ReplyTo<ExitReason>) {
        if self.first.as_ref().is_none_or(|first| !first.is_wanted()) {
            self.first = Some(observer);
            return;
        }
        if self.others.len() == self.others.capacity() {
            // Remove cancelled observers, so that they don't accumulate in a long-lived process.
            self.others.retain(ReplyTo::is_wanted);
        }
        self.others.push(observer);
    }

    /// Sends the exit reason to all observers.
    pub(crate) fn notify(self, reason: &ExitReason) {
        for observer in self.first.into_iter().chain(self.others) {
            observer.send_now(reason.clone());
        }
    }
}

impl MailboxExtras {
    /// Takes the wakers of all waiting senders, and of a pool that waits for the process to become
    /// idle.
    fn take_waiting(&mut self) -> Wakers {
        let mut wakers = self.claims.wake(usize::MAX);
        wakers.0.extend(self.pool_worker.watcher.take());
        wakers
    }
}

impl Control {
    pub(super) fn existing_extras(&self) -> Option<&MailboxExtras> {
        self.extras.as_deref()
    }

    pub(super) fn extras(&mut self) -> &mut MailboxExtras {
        self.extras.get_or_insert_default()
    }

    pub(super) fn existing_extras_mut(&mut self) -> Option<&mut MailboxExtras> {
        self.extras.as_deref_mut()
    }

    /// Returns the state to keep after the process has ended with `reason`. Only an exit reason
    /// other than `Normal`, non-zero counters and the way to a successor are kept. Returns `None`
    /// if there is none of these.
    fn remains(&mut self, reason: &ExitReason) -> Option<Box<Self>> {
        let exit = if *reason == ExitReason::Normal {
            None
        } else {
            Some(reason.clone())
        };

        let extras = match self.extras.as_deref() {
            Some(extras) if extras.dropped > 0 || extras.skipped != SkippedCalls::default() => {
                Some(Box::new(MailboxExtras {
                    dropped: extras.dropped,
                    skipped: extras.skipped,
                    ..MailboxExtras::default()
                }))
            }
            Some(_) | None => None,
        };

        if exit.is_none() && extras.is_none() && self.kept.is_none() {
            return None;
        }
        Some(Box::new(Self {
            exit,
            kept: self.kept.take(),
            extras,
            ..Self::default()
        }))
    }

    /// Returns `true` if the mailbox would behave the same without this value.
    pub(super) fn is_unused(&self) -> bool {
        matches!(
            self,
            Self {
                exit: None,
                is_killed: false,
                has_lost_parent: false,
                late_casts: LateCasts::Accepted,
                receiver: None,
                observers: Observers { first: None, .. },
                kept: None,
                restart: None,
                extras: None,
            }
        )
    }

    pub(super) fn has_waiting_senders(&self) -> bool {
        self.extras
            .as_ref()
            .is_some_and(|extras| extras.claims.is_room_wanted || extras.pool_worker.is_watched)
    }

    /// Removes the waiting senders, and the requests for the state of the process. The caller must
    /// drop the result after releasing the lock. This wakes the senders and fails the requests.
    pub(super) fn close(&mut self) -> impl Sized + use<> {
        let extras = self.extras.as_mut().map(|extras| {
            let urgent = std::mem::take(&mut extras.urgent);
            (extras.take_waiting(), urgent)
        });
        (extras, self.receiver.take())
    }
}

impl AnyMailbox<'_> {
    /// Registers `observer`, which receives the exit reason when the process ends. If the process
    /// has already ended, returns `observer` and the exit reason as an error.
    pub(crate) fn observe_end(
        &self,
        observer: ReplyTo<ExitReason>,
    ) -> Result<(), (ReplyTo<ExitReason>, ExitReason)> {
        let mut locked = self.locked.lock();
        if locked.state.phase.has_ended() {
            let reason = locked
                .state
                .control
                .as_ref()
                .and_then(|left| left.exit.clone());
            return Err((observer, reason.unwrap_or(ExitReason::Normal)));
        }
        locked.state.control().observers.add(observer);
        Ok(())
    }

    /// Queues a request to stop, after all earlier messages, and registers `observer`, which
    /// receives the exit reason when the process ends. If the process has already ended, returns
    /// `observer` as an error.
    pub(crate) fn stop(
        &self,
        reason: ExitReason,
        observer: ReplyTo<ExitReason>,
    ) -> Result<(), ReplyTo<ExitReason>> {
        let mut locked = self.locked.lock();
        if locked.state.phase.has_ended() {
            return Err(observer);
        }
        locked.state.control().observers.add(observer);
        if !locked.state.phase.is_closed() {
            self.enqueue_info(locked, Box::new(Info::Stop(reason)));
        }
        Ok(())
    }

    /// Records the exit reason of the process, and returns the observers that must be notified. The
    /// process must already have been removed from the node's table.
    pub(crate) fn end(&self, reason: &ExitReason) -> Observers {
        let mut locked = self.locked.lock();
        locked.state.phase.advance(Phase::Ended);
        let mut control = locked.state.control.take();
        locked.state.control = match &mut control {
            Some(control) => control.remains(reason),
            None if *reason == ExitReason::Normal => None,
            None => Control::default().remains(reason),
        };
        drop(locked);
        control.map(|control| control.observers).unwrap_or_default()
    }

    pub(crate) fn take_exit(&self) -> Option<ExitReason> {
        if self.header.control_flags() & EXIT == 0 {
            return None;
        }
        self.with_control(|control, _| control.exit.take())
    }

    /// Records that the process was started with a link to `parent`, a process of another node.
    pub(crate) fn set_remote_parent(&self, parent: Pid) {
        self.locked.lock().state.control().extras().remote_parent = Some(parent);
    }

    pub(crate) fn remote_parent(&self) -> Option<Pid> {
        self.with_extras(|extras| extras.remote_parent)
    }

    pub(crate) fn mark_remote_child(&self) {
        self.locked.lock().state.extras().is_remote_child = true;
    }

    pub(crate) fn is_remote_child(&self) -> bool {
        self.with_extras(|extras| extras.is_remote_child)
    }

    pub(crate) fn set_span(&self, span: ProcessSpan) {
        self.locked.lock().state.extras().span = Some(span);
    }

    pub(crate) fn span(&self) -> Option<ProcessSpan> {
        self.with_extras(|extras| extras.span.clone())
    }

    /// Adds an owned child, unless the mailbox is closed. Forgets ended ones from time to time.
    pub(crate) fn add_owned(&self, child: OwnedChild, is_alive: &dyn Fn(Pid) -> bool) -> bool {
        let mut locked = self.locked.lock();
        if locked.state.phase.is_closed() {
            return false;
        }
        let owned = &mut locked.state.extras().owned;
        if owned.len() == owned.capacity() {
            owned.retain(|child| is_alive(child.pid));
            // The next search comes after as many new children as are running.
            owned.reserve(owned.len());
        }
        owned.push(child);
        true
    }

    pub(crate) fn mark_lost_parent(&self) {
        let mut locked = self.locked.lock();
        if !locked.state.phase.has_ended() {
            locked.state.control().has_lost_parent = true;
        }
    }

    pub(crate) fn has_lost_parent(&self) -> bool {
        let locked = self.locked.lock();
        let control = locked.state.control.as_ref();
        control.is_some_and(|control| control.has_lost_parent)
    }

    pub(crate) fn owns(&self, pid: Pid) -> bool {
        self.with_extras(|extras| extras.owned.iter().any(|child| child.pid == pid))
    }

    pub(crate) fn has_owned(&self) -> bool {
        self.with_extras(|extras| !extras.owned.is_empty())
    }

    /// Takes the owned children, if there are any.
    #[inline]
    pub(crate) fn begin_stopping_owned(&self) -> Option<Vec<OwnedChild>> {
        let mut locked = self.locked.lock();
        let extras = locked.state.control.as_mut()?.existing_extras_mut()?;
        if extras.owned.is_empty() {
            return None;
        }
        extras.is_stopping_owned = true;
        Some(std::mem::take(&mut extras.owned))
    }

    pub(crate) fn is_stopping_owned(&self) -> bool {
        self.with_extras(|extras| extras.is_stopping_owned)
    }

    /// Adds an item that bypasses the queue. Returns `false` if the process has ended.
    pub(crate) fn push_urgent(&self, info: Info) -> bool {
        self.set_control(URGENT, |control| {
            control.extras().urgent.push_back(info);
        })
    }

    /// Stops the process from handling messages until it is resumed. Returns `false` if the process
    /// has ended.
    pub(crate) fn suspend(&self) -> bool {
        self.set_control_flags(SUSPENDED, 0)
    }

    /// Lets the process handle messages again. Returns `false` if the process has ended.
    pub(crate) fn resume(&self) -> bool {
        self.set_control_flags(0, SUSPENDED)
    }

    /// Sets whether each message that the process takes is logged. Returns `false` if the process
    /// has ended.
    pub(crate) fn trace(&self, on: bool) -> bool {
        if on {
            self.set_control_flags(TRACED, 0)
        } else {
            self.set_control_flags(0, TRACED)
        }
    }

    pub(crate) fn keep_traced(&self, message: TracedMessage) {
        self.with_control(|control, _| {
            let traced = &mut control.extras().traced;
            traced.truncate(TRACED_MAX - 1);
            traced.push_front(message);
        });
    }

    pub(crate) fn traced_messages(&self) -> Vec<TracedMessage> {
        self.with_extras(|extras| extras.traced.iter().cloned().collect())
    }

    pub(crate) fn require_lease(&self) {
        self.set_control_flags(LEASED, 0);
    }

    /// Counts a call that the process did not handle, because the caller no longer waited.
    pub(crate) fn count_skipped(&self, why: SkipReason) {
        self.with_control(|control, _| control.extras().skipped.count(why));
    }

    /// Takes the next item that bypasses the queue.
    pub(crate) fn take_urgent(&self) -> Option<Box<Info>> {
        let wanted = self.with_control(|control, flags| {
            let urgent = &mut control.extras().urgent;
            let wanted = urgent.pop_front();
            if urgent.is_empty() {
                flags.fetch_and(!URGENT, Ordering::AcqRel);
            }
            wanted
        })?;
        Some(Box::new(wanted))
    }

    /// Makes the process exit before it handles another message. If there are several requests, the
    /// reason of the first one is kept. A kill also ends the grace time of an overdue owner.
    pub(crate) fn request_exit(&self, reason: ExitReason) {
        let is_kill = reason == ExitReason::Killed;
        self.add_exit_request(reason, is_kill, |control, _| {
            if is_kill
                && let Some(extras) = control.existing_extras_mut()
                && let Some(notes) = &mut extras.exit_notes
                && let Some(overdue) = &mut notes.overdue
            {
                overdue.grace_end = None;
            }
        });
    }

    /// Makes the process exit because of a signal that it does not trap. Returns `true` if the
    /// process is now responsible for the failure in `signal`.
    pub(crate) fn end_by_signal(&self, signal: EndingSignal) -> bool {
        let EndingSignal {
            reason,
            is_kill,
            is_linked,
            failure,
        } = signal;
        let mut is_taken = false;
        self.add_exit_request(reason.clone(), is_kill, |control, is_first| {
            if is_first && is_linked && !reason.is_orderly() {
                let notes = control.extras().exit_notes.get_or_insert_default();
                is_taken = notes.handle_signal(&reason, failure);
            }
        });
        is_taken
    }

    /// `note` runs under the same lock, and is told whether this request decides the exit reason.
    fn add_exit_request(
        &self,
        reason: ExitReason,
        is_kill: bool,
        note: impl FnOnce(&mut Control, bool),
    ) {
        let mut locked = self.locked.lock();
        if locked.state.phase.has_ended() {
            return;
        }
        let is_open = !locked.state.phase.is_closed();
        locked.state.phase.advance(Phase::Exiting);
        let control = locked.state.control();
        control.is_killed |= is_kill;
        note(control, is_open && !self.header.is_asked_to_exit());
        if is_open {
            control.exit.get_or_insert(reason);
            self.header.control_flags.fetch_or(EXIT, Ordering::Release);
        }
        self.wake(locked);
    }

    /// Queues a trapped exit signal. Returns `false` if the process may no longer see it.
    pub(crate) fn push_exit(&self, exit: Exit) -> bool {
        self.push_info(Info::Exit(exit)) && !self.is_sealed()
    }

    /// Changes the notes about the exit of the process, unless it has ended.
    pub(crate) fn change_exit_notes(&self, change: impl FnOnce(&mut ExitNotes)) {
        let mut locked = self.locked.lock();
        if !locked.state.phase.has_ended() {
            change(locked.state.extras().exit_notes.get_or_insert_default());
        }
    }

    /// Returns the default value if there are no notes.
    pub(crate) fn read_exit_notes<R: Default>(&self, read: impl FnOnce(&ExitNotes) -> R) -> R {
        self.with_extras(|extras| extras.exit_notes.as_deref().map(read).unwrap_or_default())
    }

    pub(crate) fn is_terminating_owner(&self) -> bool {
        self.read_exit_notes(|notes| notes.is_terminating_owner)
    }

    /// Returns until when an overdue owner may still stop its children.
    pub(crate) fn grace_end(&self) -> Option<Instant> {
        self.read_exit_notes(|notes| notes.overdue?.grace_end)
    }

    /// Waits until a kill takes the grace time away.
    pub(crate) fn poll_grace_lost(&self, cx: &Context<'_>) -> Poll<()> {
        self.with_control(|control, _| control.receiver = Some(cx.waker().clone()));
        match self.grace_end() {
            Some(_) => Poll::Pending,
            None => Poll::Ready(()),
        }
    }

    pub(crate) fn is_killed(&self) -> bool {
        let locked = self.locked.lock();
        let control = locked.state.control.as_ref();
        control.is_some_and(|control| control.is_killed)
    }

    /// Waits until the process is killed. This also works after the mailbox was closed.
    pub(crate) fn poll_killed(&self, cx: &Context<'_>) -> Poll<()> {
        self.with_control(|control, _| {
            if control.is_killed {
                return Poll::Ready(());
            }
            control.receiver = Some(cx.waker().clone());
            Poll::Pending
        })
    }

    /// Changes the control state, sets `flag` and wakes the process. Returns `false` if the mailbox
    /// is closed.
    fn set_control(&self, flag: u8, change: impl FnOnce(&mut Control)) -> bool {
        let mut locked = self.locked.lock();
        if locked.state.phase.is_closed() {
            return false;
        }
        change(locked.state.control());
        self.header.control_flags.fetch_or(flag, Ordering::Release);
        self.wake(locked);
        true
    }

    /// Sets and clears control flags and wakes the process. Returns `false` if the mailbox is
    /// closed.
    fn set_control_flags(&self, set: u8, clear: u8) -> bool {
        let locked = self.locked.lock();
        if locked.state.phase.is_closed() {
            return false;
        }
        self.header.control_flags.fetch_or(set, Ordering::Release);
        self.header
            .control_flags
            .fetch_and(!clear, Ordering::AcqRel);
        self.wake(locked);
        true
    }

    /// Sets the waker of the process's task.
    pub(crate) fn bind_task(&self, waker: &Waker) {
        // Take the lock, so that no control request is missed. The task sees earlier requests when
        // it reads the flags after this call, and later requests find the waker.
        let _locked = self.locked.lock();
        let _bound_before = self.header.task.set(waker.clone());
        self.header
            .control_flags
            .fetch_and(!UNBOUND, Ordering::AcqRel);
    }

    /// Runs `f` with the control state, under the lock.
    fn with_control<R>(&self, f: impl FnOnce(&mut Control, &AtomicU8) -> R) -> R {
        f(
            self.locked.lock().state.control(),
            &self.header.control_flags,
        )
    }

    /// Runs `f` with the [`MailboxExtras`], or returns the default value if there are none.
    fn with_extras<R: Default>(&self, f: impl FnOnce(&MailboxExtras) -> R) -> R {
        match self.locked.lock().state.existing_extras() {
            Some(extras) => f(extras),
            None => R::default(),
        }
    }
}

impl Header {
    /// Returns the flags of the pending control requests.
    #[inline]
    pub(crate) fn control_flags(&self) -> u8 {
        self.control_flags.load(Ordering::Acquire)
    }

    pub(crate) fn is_asked_to_exit(&self) -> bool {
        self.control_flags() & EXIT != 0
    }

    pub(crate) fn is_suspended(&self) -> bool {
        self.control_flags() & SUSPENDED != 0
    }

    #[inline]
    pub(crate) fn is_traced(&self) -> bool {
        self.control_flags() & TRACED != 0
    }

    /// Records that the process dropped a reply handle without a reply. The call fails when the
    /// process receives its next message.
    pub(crate) fn set_unanswered(&self) {
        self.control_flags.fetch_or(UNANSWERED, Ordering::Relaxed);
    }

    pub(crate) fn clear_unanswered(&self) {
        self.control_flags.fetch_and(!UNANSWERED, Ordering::Relaxed);
    }

    /// Marks the running handler, to detect slow handlers. Returns `true` if it was already marked,
    /// which means that it has been running since an earlier call of this method.
    pub(crate) fn mark_handler(&self) -> bool {
        self.last_kind.is_handling()
            && self.control_flags.fetch_or(MARKED, Ordering::Relaxed) & MARKED != 0
    }

    pub(crate) fn clear_mark(&self) {
        self.control_flags.fetch_and(!MARKED, Ordering::Relaxed);
        self.last_kind.set_idle();
    }
}
