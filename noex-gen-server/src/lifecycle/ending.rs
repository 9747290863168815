//! What a server leaves behind when it ends: its mailbox, and its state if it moves. This is not
//! part of the public API.

use std::any::Any;
use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use noex_core::inspect::MessageKind;
use noex_core::mailbox::{Incoming, Info};
use noex_core::process::{
    Inbox, KeptMailbox, current_failure, current_pid, current_server, drop_contained, hand_over,
    report_unread_exit,
};
use noex_core::{CallError, EventKind, ExitReason, LocalNode, Pid, report};
use parking_lot::{Mutex, MutexGuard};

use crate::calls::enveloped::Envelope;
use crate::durable::{is_durable, is_wake_up};
use crate::hosting::mail::{Item, Mail, Unencoded};
use crate::hosting::moving::{State, StopRequest};
use crate::hosting::server_process::ServerProcess;
use crate::inspect::is_internal;
use crate::{Context, GenServer, Request};

/// A hook that is called within the process of a server.
pub trait ExitHook: Interrupt + Send + 'static {
    /// Whether the hook must be called even if the server leaves nothing behind.
    const HAS_OWNER: bool = true;

    /// Called when the server ends, however it does. It is called again when it is dropped, with
    /// [`Cause::Killed`].
    fn ended(&mut self, ending: &mut Ending<'_>);

    /// The server stops when it has handled no message for this long.
    #[inline]
    fn idle_timeout(&self) -> Option<Duration> {
        None
    }
}

/// Decides whether a server continues with its start.
pub trait Interrupt: Sync {
    /// Returns `true` if the server must give up this phase of its start. Called whenever the
    /// process is woken during the phase.
    fn interrupts(&self, phase: Phase) -> bool;
}

/// A phase of a server's start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(
    clippy::exhaustive_enums,
    reason = "noex-placement handles each variant"
)]
pub enum Phase {
    /// A durable server waits for its claim and its state.
    Load,
    /// `init` runs.
    Init,
}

/// Why a server ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(
    clippy::exhaustive_enums,
    reason = "noex-placement handles each variant"
)]
pub enum Cause {
    /// It has stopped or failed.
    Itself,
    /// It has followed a [`stop_request`](crate::hosting::moving::stop_request), or its start was
    /// interrupted.
    Asked,
    /// Its `init` has exceeded its time limit.
    SlowInit,
    /// Its process was killed.
    Killed,
}

/// Whether a durable server does more than wait for messages. If several apply, the last one
/// counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
#[expect(
    clippy::exhaustive_enums,
    reason = "noex-placement handles each variant"
)]
pub enum Activity {
    /// It only waits for messages, or has stopped normally.
    Idle,
    /// Its tasks have ended, but it may not have handled their results yet.
    HadTasks,
    /// It has not loaded its state, has not finished the continuations of its start, or still
    /// waits for the clients of its previous process.
    #[default]
    Starting,
    /// It has a plain timer, a task, a stream, events or clients, or handles the message of a timer
    /// or the result of a task.
    Active,
}

/// A server that ends.
pub struct Ending<'a> {
    /// Why the server ends.
    pub cause: Cause,
    /// The exit reason, if it is known.
    pub reason: Option<&'a ExitReason>,
    /// The state of a movable server that was asked to stop.
    pub state: Option<State>,
    node: &'a LocalNode,
    server: &'a mut dyn AnyServer,
    /// The items that were taken out of the mailbox. Those that stay here are dropped.
    items: Vec<Item>,
}

impl<'a> Ending<'a> {
    pub(crate) fn new(
        cause: Cause,
        reason: Option<&'a ExitReason>,
        state: Option<State>,
        node: &'a LocalNode,
        server: &'a mut dyn AnyServer,
    ) -> Self {
        Self {
            cause,
            reason,
            state,
            node,
            server,
            items: Vec::new(),
        }
    }

    /// Returns the node of the server.
    #[must_use]
    pub const fn node(&self) -> &'a LocalNode {
        self.node
    }

    /// Returns `true` if the server has taken a message out of its mailbox.
    #[must_use]
    pub fn has_progressed(&self) -> bool {
        self.server.has_progressed()
    }

    /// Returns `true` if one of the server's own events has failed. Unlike a bad message, that event
    /// is not used up, so the next process may fail in the same way.
    #[must_use]
    pub fn has_failed_in_event(&self) -> bool {
        self.cause == Cause::Itself
            && !self.reason.is_some_and(ExitReason::is_orderly)
            && self.server.last_message() == Some(MessageKind::Event)
    }

    /// Returns what a durable server was doing when it began to end.
    #[must_use]
    pub fn activity(&self) -> Activity {
        self.server.activity()
    }

    /// Returns `true` if [`take`](Self::take) has found the `Down` of a monitor.
    #[must_use]
    pub fn has_down(&self) -> bool {
        let is_down =
            |item: &Item| matches!(item, Incoming::Info(info) if matches!(**info, Info::Down(_)));
        self.items.iter().any(is_down)
    }

    /// Seals the mailbox, so that it refuses new messages, and takes all items out of it. Returns
    /// the number of calls and casts among them.
    pub fn take(&mut self) -> usize {
        self.server.take_all(&mut self.items);
        self.items.iter().filter(|item| is_message(item)).count()
    }

    /// Returns `true` if a request to stop was queued after a message.
    #[must_use]
    pub fn has_work_before_stop(&self) -> bool {
        let mut has_work = false;
        for item in &self.items {
            if has_work && is_stop_request(item) {
                return true;
            }
            has_work |= is_message(item);
        }
        false
    }

    /// Moves the messages and the requests to stop to the mailbox of `next`.
    pub fn pass_to(&mut self, next: &dyn ServerProcess) {
        for item in self.remove(|item| is_message(item) || is_stop_request(item)) {
            next.inherit(item);
        }
    }

    /// Returns the calls and casts.
    pub fn mail(&mut self) -> Vec<Mail> {
        self.extract(is_message)
    }

    /// Returns the casts. The calls fail with the exit reason.
    pub fn casts(&mut self) -> Vec<Mail> {
        self.extract(|item| match item {
            Incoming::Message(request) => request.guard().is_none(),
            Incoming::Encoded(inbound) => !inbound.is_call(),
            Incoming::Info(_) => false,
        })
    }

    /// Drops the messages that are left. Logs the number of casts, because they return no error.
    fn drop_mail(&mut self) {
        self.take();
        if self.server.is_durable() {
            self.refuse_wrapped_calls();
        }

        let dropped = self.items.iter().filter(|item| is_cast(item)).count();
        let pid = current_pid();
        if dropped == 0 || pid.is_some_and(|pid| is_internal(self.node, pid)) {
            return;
        }

        let server = current_server();
        let failure = self.reason.filter(|reason| !reason.is_orderly()).cloned();
        if let Some(reason) = failure.or_else(current_failure) {
            report!(
                warn, self.node, EventKind::CastsUnhandled,
                pid?, server?, dropped, %reason,
                "server ended with casts in its mailbox: dropping them, because a failure has ended \
                 the server"
            );
        } else if pid.is_some_and(|pid| self.node.parent_of(pid).is_none()) {
            report!(
                warn,
                self.node,
                EventKind::CastsUnhandled,
                pid?,
                server?,
                dropped,
                "server ended with casts in its mailbox: dropping them; only `stop` lets a server \
                 handle the casts that were queued before it"
            );
        } else {
            report!(
                warn,
                self.node,
                EventKind::CastsUnhandled,
                pid?,
                server?,
                dropped,
                "server ended with casts in its mailbox: dropping them, because it was stopped \
                 before it got to them"
            );
        }
    }

    /// Tells the callers with an id that their calls were not executed. With the exit reason, they
    /// could not tell the panic of another message from their own.
    fn refuse_wrapped_calls(&mut self) {
        let is_wrapped = |item: &_| matches!(item, Incoming::Encoded(inbound) if Envelope::of(inbound).is_some());
        for item in self.remove(is_wrapped) {
            if let Incoming::Encoded(call) = item {
                call.fail(&CallError::NoProcess);
            }
        }
    }

    fn extract(&mut self, is_wanted: fn(&Item) -> bool) -> Vec<Mail> {
        let mut mail = Vec::new();
        for item in self.remove(is_wanted) {
            mail.extend(Mail::of_item(item, self.node()));
        }
        mail
    }

    pub(crate) fn remove(&mut self, is_wanted: fn(&Item) -> bool) -> Vec<Item> {
        self.items.extract_if(.., |item| is_wanted(item)).collect()
    }
}

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        for item in std::mem::take(&mut self.items) {
            if let Incoming::Info(info) = &item
                && let Info::Exit(exit) = &**info
            {
                report_unread_exit(exit);
            }
            drop_contained(item);
        }
    }
}

impl fmt::Debug for Ending<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Ending").field(&self.cause).finish()
    }
}

/// What an [`Ending`] needs of its server, independent of its type.
pub(crate) trait AnyServer {
    fn is_durable(&self) -> bool;
    fn has_progressed(&self) -> bool;
    fn last_message(&self) -> Option<MessageKind>;
    fn activity(&self) -> Activity;
    fn take_seat(&self) -> Option<Seat>;
    fn pid(&self) -> Pid;
    fn inbox(&mut self) -> &mut dyn Any;
    /// Seals the mailbox, and moves all of its items to `items`.
    fn take_all(&mut self, items: &mut Vec<Item>);
}

/// The parts of a server that are left when its state is gone.
pub(crate) struct Stateless<'a, S: GenServer> {
    pub(crate) cx: &'a Context<S>,
    pub(crate) inbox: &'a mut Inbox<Request<S>>,
}

impl<S: GenServer> AnyServer for Stateless<'_, S> {
    fn is_durable(&self) -> bool {
        const { is_durable::<S>() }
    }

    fn has_progressed(&self) -> bool {
        self.cx.process().mailbox().handled() > 0
    }

    fn last_message(&self) -> Option<MessageKind> {
        self.cx.last_message()
    }

    fn activity(&self) -> Activity {
        self.cx.lazy_work().last_activity()
    }

    fn take_seat(&self) -> Option<Seat> {
        self.cx.take_seat()
    }

    fn pid(&self) -> Pid {
        self.cx.pid()
    }

    fn inbox(&mut self) -> &mut dyn Any {
        self.inbox
    }

    fn take_all(&mut self, items: &mut Vec<Item>) {
        self.inbox.take_each(self.cx.process(), |item| {
            items.push(match item {
                Incoming::Message(request) => {
                    Incoming::Message(Unencoded::new(request, size_of::<Request<S>>(), None))
                }
                Incoming::Encoded(inbound) => Incoming::Encoded(inbound),
                Incoming::Info(info) => Incoming::Info(info),
            });
        });
    }
}

pub(crate) const fn is_message(item: &Item) -> bool {
    !matches!(item, Incoming::Info(_))
}

fn is_cast(item: &Item) -> bool {
    match item {
        Incoming::Message(request) => request.guard().is_none(),
        Incoming::Encoded(inbound) => !inbound.is_call() && !is_wake_up(inbound.protocol()),
        Incoming::Info(_) => false,
    }
}

fn is_stop_request(item: &Item) -> bool {
    let Incoming::Info(info) = item else {
        return false;
    };
    matches!(&**info, Info::Other(other) if other.is::<StopRequest>())
}

/// Keeps the mailbox and the state of a distributed child between two of its processes. For a
/// supervised child, it leads to its [`KeptMailbox`], and gets the messages that move with its
/// global name.
#[derive(Debug, Clone, Default)]
pub struct Seat(Arc<Mutex<Remains>>);

/// The contents of a [`Seat`].
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Remains {
    /// The last process that had the seat.
    pub pid: Option<Pid>,
    /// Whether that process has handled a message, and has not failed in one of its events.
    pub has_progressed: bool,
    /// The state for the next process.
    pub state: Option<State>,
    /// The first messages for the next process.
    pub mail: VecDeque<Mail>,
    pub(crate) kept: Option<KeptMailbox>,
}

impl Seat {
    pub(crate) fn of_kept(kept: KeptMailbox) -> Self {
        let seat = Self::default();
        seat.lock().kept = Some(kept);
        seat
    }

    /// Returns the contents. They must not be dropped or encoded under this lock.
    pub fn lock(&self) -> MutexGuard<'_, Remains> {
        self.0.lock()
    }

    /// Gives the seat to a new process, before that has a name.
    pub(crate) fn occupy<S: GenServer>(self, cx: &Context<S>) {
        self.pass_mail_to(cx.node(), cx.pid());
        if self.is_needed() {
            cx.pending_work().set_seat(self);
        }
    }

    pub(crate) fn kept(&self) -> Option<KeptMailbox> {
        self.lock().kept.clone()
    }

    /// Returns `true` if a clone of the seat gets the messages that its process leaves behind.
    fn has_owner(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    /// Returns `false` if the seat has only led the process to its kept mailbox.
    fn is_needed(&self) -> bool {
        self.has_owner() || self.lock().state.is_some()
    }

    fn pass_mail_to(&self, node: &LocalNode, pid: Pid) {
        if self.has_owner() {
            node.mark_mail_inherited(pid);
        }
        let mail = {
            let mut remains = self.lock();
            remains.pid = Some(pid);
            std::mem::take(&mut remains.mail)
        };
        if let Some(kept) = self.kept() {
            kept.occupy(node, pid);
        }
        for mail in mail {
            if let Err((mail, error)) = mail.deliver(node, pid) {
                mail.fail(node, &error);
            }
        }
    }
}

/// The hook of the servers that are not entities.
impl ExitHook for () {
    const HAS_OWNER: bool = false;

    fn ended(&mut self, ending: &mut Ending<'_>) {
        let pid = ending.server.pid();
        hand_over(ending.node, pid, ending.reason, ending.server.inbox());
        let seat = ending.server.take_seat();

        // Without an owner of the seat, the calls fail with the exit reason.
        if let Some(seat) = seat
            && seat.has_owner()
        {
            let has_progressed = ending.has_progressed() && !ending.has_failed_in_event();
            ending.take();
            let mut remains = seat.lock();
            remains.has_progressed = has_progressed;
            remains.mail.extend(ending.mail());
            remains.state = remains.state.take().or_else(|| ending.state.take());
        } else {
            ending.drop_mail();
        }
    }
}

impl Interrupt for () {
    fn interrupts(&self, _phase: Phase) -> bool {
        false
    }
}
