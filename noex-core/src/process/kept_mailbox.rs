//! `KeptMailbox`: the messages and local names of a supervised child, between its processes.
//!
//! A child hands its mailbox over only if its restart policy may restart it. That way, a finished
//! child's name is free by the time its exit is reported.
//!
//! An idle child of a `DynamicSupervisor` has no `KeptMailbox` until it ends or is stopped: the
//! supervisor *parks* it after the start. The child's process type says that it has to create one.
//!
//! The rules are in `docs/design/exits.md`.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

use super::{AnyProcess, Keeping, Process, Scope, SpawnOptions, catch, fail_after_end};
use crate::call::{Inbound, ProcessWait};
use crate::exit::ExitReason;
use crate::id::Pid;
use crate::mailbox::Info;
use crate::node::{Ended, LocalNode};
use crate::{EventKind, report};

/// Leads from each process of a supervised child to the one that takes its messages now. The
/// supervisor must [close](Self::close) it.
#[doc(hidden)]
#[derive(Clone)]
pub struct KeptMailbox(
    /// Locked for a whole handover, so that a sender which has found the old mailbox sealed waits
    /// until the new one has all earlier messages.
    Arc<Mutex<State>>,
);

/// Stands for the [`KeptMailbox`] of a running child, and needs no memory of its own. The mailbox is
/// created again when the child ends, or when it is [unparked](Self::unpark).
#[doc(hidden)]
#[derive(Debug)]
pub struct ParkedMailbox(Arc<dyn AnyProcess>);

struct State {
    keep: Keep,
    /// The process that was started last. It may have ended.
    started: Option<Arc<dyn AnyProcess>>,
    /// The process that has taken over its messages and names, and has no task yet.
    next: Option<Arc<dyn AnyProcess>>,
    /// Shows the deadlock detector that `next` waits for the supervisor.
    wait: Option<ProcessWait>,
    /// `None` until `started` ends.
    last_end: Option<LastEnd>,
}

/// How the last process of a child has ended.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct LastEnd {
    /// Whether it had got through `init` and the continuations of that.
    pub has_served: bool,
    /// Whether a kill or an exit signal has ended it.
    pub is_ended_by_others: bool,
    pub fault: Fault,
}

/// What has ended a supervised child.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "supervisors handle each variant")]
pub enum Fault {
    /// Anything but the message of another process: its start, a timer, a signal, its own cast.
    #[default]
    Own,
    /// The call or the cast of another process.
    Message,
    /// Such a message, which was already queued when the previous process ended.
    InheritedMessage,
}

/// After which ends of a process its mailbox is kept.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "one for each restart policy")]
pub enum Keep {
    Always,
    AfterFailure,
    Never,
}

impl Keep {
    /// After a kill or an exit signal, a process does not know its exit reason. It then hands its
    /// mailbox over, and the supervisor decides.
    fn applies_to(self, reason: Option<&ExitReason>) -> bool {
        match self {
            Self::Always => true,
            Self::AfterFailure => reason.is_none_or(|reason| !reason.is_orderly()),
            Self::Never => false,
        }
    }
}

impl KeptMailbox {
    /// Creates the mailbox of a child that has no process yet.
    #[must_use]
    pub fn new(keep: Keep) -> Self {
        Self::with(keep, None)
    }

    fn with(keep: Keep, started: Option<Arc<dyn AnyProcess>>) -> Self {
        Self(Arc::new(Mutex::new(State {
            keep,
            started,
            next: None,
            wait: None,
            last_end: None,
        })))
    }

    /// Returns the mailbox of a supervised child, even if it is parked.
    fn of(process: &Arc<dyn AnyProcess>) -> Self {
        let create = || Self::with(process.keeping().keep, Some(Arc::clone(process)));
        process.mailbox().kept_or_else(&create)
    }

    /// Frees the memory of this mailbox, if the child runs, has never ended, and no clone is in use.
    #[must_use]
    pub fn park(&self) -> Option<ParkedMailbox> {
        let mut state = self.0.lock();
        // Only the lock of the child's mailbox gives others a clone.
        let is_unshared = || Arc::strong_count(&self.0) == 2;
        let is_parked =
            state.last_end.is_none() && state.started.as_ref()?.mailbox().forget_kept(&is_unshared);
        state.started.take_if(|_| is_parked).map(ParkedMailbox)
    }

    /// Sets after which ends the mailbox is kept.
    pub fn keep(&self, keep: Keep) {
        self.0.lock().keep = keep;
    }

    /// Changes `options`, so that a start with them runs in the process that has the messages.
    /// Returns after which ends the mailbox is kept.
    pub fn prepare(&self, options: &mut SpawnOptions) -> Keep {
        let state = self.0.lock();
        options.unstarted = state.next.as_ref().map(|next| next.pid());
        state.keep
    }

    /// Records that the child starts as `pid`.
    pub fn occupy(&self, node: &LocalNode, pid: Pid) {
        let Some(process) = node.process(pid) else {
            return;
        };
        process.mailbox().set_kept(self);
        process.mailbox().resume();

        let mut state = self.0.lock();
        state.started = Some(process);
        state.last_end = None;
        let next = state.next.take();
        let _wait = state.wait.take();
        drop(state);

        // The child may have started on another node of the program.
        if let Some(next) = next
            && next.pid() != pid
        {
            discard(&next, None);
        }
    }

    /// Records that the `init` of the child has returned. It loses the names that an earlier process
    /// has registered, and that its start has not.
    pub fn note_started(&self) {
        let state = self.0.lock();
        if let Some(started) = &state.started
            && state.next.is_none()
        {
            started.mailbox().set_kept(self);
            started.node().free_unclaimed_names(&**started);
        }
    }

    fn hand_over(&self, pid: Pid, reason: Option<&ExitReason>, inbox: &mut dyn Any) {
        let mut state = self.0.lock();
        let Some(ending) = state.started.clone() else {
            return;
        };
        if ending.pid() != pid || state.last_end.is_some() {
            return;
        }
        state.last_end = Some(LastEnd::default());
        if !state.keep.applies_to(reason) {
            return;
        }

        let node = ending.node();
        let keeping = ending.keeping();
        let options = SpawnOptions {
            link: ending.parent(),
            process_type: ending.origin().process_type(),
            ..ending.mailbox().limits()
        };
        let next = (keeping.create)(node, &options);
        next.mailbox().set_kept(self);
        next.mailbox().suspend();
        node.process_started(Arc::clone(&next));
        let fault = (keeping.pass_mail)(&*ending, inbox, &*next);
        node.pass_names(&*ending, &*next);

        let is_ended_by_others = reason.is_none();
        state.wait = ending
            .parent()
            .and_then(|supervisor| next.note_wait_for(supervisor));
        state.last_end = Some(LastEnd {
            has_served: !ending.mailbox().header.last_kind.is_starting(),
            is_ended_by_others,
            fault: if is_ended_by_others {
                Fault::Own
            } else {
                fault
            },
        });
        state.next = Some(next);
    }

    /// Returns how the process that was started last has ended, if it has handed its mailbox over.
    #[must_use]
    pub fn last_end(&self) -> LastEnd {
        self.0.lock().last_end.unwrap_or_default()
    }

    /// Fails the calls that wait for a start of the child, and further ones until the next step of
    /// that start. Returns `false` if the child runs.
    pub fn refuse_calls(&self) -> bool {
        let state = self.0.lock();
        let is_starting =
            |started: &&Arc<dyn AnyProcess>| started.mailbox().header.last_kind.is_starting();
        let starting = state.started.as_ref().filter(is_starting);
        let Some(receiver) = state.next.as_ref().or(starting) else {
            return false;
        };
        let calls = (receiver.keeping().refuse_calls)(&**receiver);
        // The destructor of an argument could send to the child.
        drop(state);
        calls();
        true
    }

    /// Asks the process to stop after the messages that wait now. Returns `false` if there is none.
    #[must_use]
    pub fn stop_after_messages(&self) -> bool {
        self.ask_to_stop(<dyn AnyProcess>::post)
    }

    /// Asks the process to stop before its next message. Returns `false` if there is none.
    #[must_use]
    pub fn stop_before_messages(&self) -> bool {
        self.ask_to_stop(<dyn AnyProcess>::post_urgent)
    }

    /// Returns the process that was started last, and a future that knows its exit reason even if
    /// it has already ended.
    #[must_use]
    pub fn ended(&self) -> Option<(Pid, Ended)> {
        let started = self.0.lock().started.clone()?;
        Some((started.pid(), Ended::of_process(&*started)))
    }

    /// Returns the process that has the messages, if it has not started yet.
    #[must_use]
    pub fn unstarted(&self) -> Option<Pid> {
        self.0.lock().next.as_ref().map(|next| next.pid())
    }

    /// Returns `true` if messages wait for a start of the child.
    #[must_use]
    pub fn is_start_needed(&self) -> bool {
        let state = self.0.lock();
        let next = state.next.as_ref();
        next.is_some_and(|next| next.mailbox().len() > 0)
    }

    /// Keeps nothing from now on. If no process runs, this frees the names, fails the calls, and
    /// logs the casts.
    pub fn close(&self, child: &str) {
        let mut state = self.0.lock();
        state.started = None;
        let _wait = state.wait.take();
        let next = state.next.take();
        drop(state);

        if let Some(next) = next {
            discard(&next, Some(child));
        }
    }

    fn ask_to_stop(&self, post: fn(&dyn AnyProcess, Info) -> bool) -> bool {
        let Some(started) = self.0.lock().started.clone() else {
            return false;
        };
        post(&*started, Info::Stop(ExitReason::Shutdown));
        true
    }
}

impl ParkedMailbox {
    /// Returns the mailbox, which must be closed like any other.
    #[must_use]
    pub fn unpark(self) -> KeptMailbox {
        KeptMailbox::of(&self.0)
    }
}

/// Ends a process that was never started.
fn discard(process: &Arc<dyn AnyProcess>, child: Option<&str>) {
    let node = process.node();
    process.mailbox().seal();
    let dropped = (process.keeping().count_casts)(&**process);
    if dropped > 0 {
        report!(
            warn,
            node,
            EventKind::CastsUnhandled,
            child?,
            dropped,
            "child is not restarted, and has casts in its mailbox: dropping them"
        );
    }

    let fail_calls = (process.keeping().refuse_calls)(&**process);
    let reason = ExitReason::Shutdown;
    let mut scope = Scope::Process(Arc::clone(process));
    // A panic of a destructor has been logged, and no exit reason depends on it.
    let (_panic, unanswered) = scope.run(|| catch(|| process.close()));
    node.free_names(process.pid(), process.relations());
    fail_calls();
    // These are reply handles that were forwarded in casts.
    if let Some(calls) = unanswered {
        fail_after_end(process, calls, &reason);
    }
    node.process_ended(&**process, &reason, None);
}

impl fmt::Debug for KeptMailbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeptMailbox")
    }
}

impl<M: Send + 'static> Process<M> {
    /// Returns `true` if the process is supervised, and has not called [`hand_over`] yet.
    #[doc(hidden)]
    #[must_use]
    pub fn has_mail_to_hand_over(&self) -> bool {
        self.as_any().is_supervised() && !self.mailbox().is_sealed()
    }

    /// Returns the process that has taken over the mailbox of this one, if that was kept.
    #[doc(hidden)]
    #[cold]
    #[must_use]
    pub fn successor(&self) -> Option<Arc<Self>> {
        match Arc::downcast(self.as_any().successor()?) {
            Ok(successor) => Some(successor),
            Err(_) => unreachable!("the processes of a child have one type"),
        }
    }
}

impl dyn AnyProcess {
    #[inline]
    fn is_supervised(&self) -> bool {
        self.origin().process_type().keeping.is_some()
    }

    fn keeping(&self) -> &'static Keeping {
        let keeping = self.origin().process_type().keeping.as_ref();
        keeping.expect("it is a supervised child")
    }

    /// Returns `true` if a next process gets the messages, should this one stop with `reason`.
    pub(super) fn is_kept_after(&self, reason: &ExitReason) -> bool {
        let keep = match self.mailbox().kept() {
            Some(kept) => {
                let state = kept.0.lock();
                state.started.as_ref().map_or(Keep::Never, |_| state.keep)
            }
            None if self.is_supervised() => self.keeping().keep,
            None => Keep::Never,
        };
        keep.applies_to(Some(reason))
    }

    pub(crate) fn successor(&self) -> Option<Arc<Self>> {
        let kept = self.mailbox().kept()?;
        let state = kept.0.lock();
        let receiver = state.next.as_ref().or(state.started.as_ref())?;
        if receiver.pid() == self.pid() {
            return None;
        }
        Some(Arc::clone(receiver))
    }
}

/// If `pid` is a supervised child, creates its successor, and gives that the messages
/// and the local names. `inbox` is the [`Inbox`](super::Inbox) of the process, which is ending.
#[doc(hidden)]
pub fn hand_over(node: &LocalNode, pid: Pid, reason: Option<&ExitReason>, inbox: &mut dyn Any) {
    if let Some(process) = node.process(pid)
        && process.is_supervised()
    {
        KeptMailbox::of(&process).hand_over(pid, reason, inbox);
    }
}

impl LocalNode {
    /// Queues an encoded message from the mailbox of its predecessor for `pid`, without any limit.
    #[doc(hidden)]
    pub fn inherit_encoded(&self, pid: Pid, message: Box<Inbound>) {
        if let Some(process) = self.process(pid) {
            message.note_any_receiver(&*process);
            process.mailbox().inherit_encoded(message);
        }
    }

    /// Returns the process that a start with `options` runs in.
    #[inline]
    pub(super) fn process_for<M: Send + 'static>(&self, options: &SpawnOptions) -> Arc<Process<M>> {
        if let Some(pid) = options.unstarted
            && let Ok(process) = self.find(pid)
        {
            return process;
        }
        Process::new(self, options, None)
    }
}
