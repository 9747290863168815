//! What a server leaves behind when it ends: its mailbox, and its state if it moves. This is not
//! part of the public API.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use noex_core::mailbox::{Incoming, Info};
use noex_core::process::{Inbox, Process, drop_contained};
use noex_core::{CallError, ExitReason, Pid};
use parking_lot::{Mutex, MutexGuard};

use crate::durable::is_durable;
use crate::mail::Mail;
use crate::moving::{State, StopRequest};
use crate::wrapped::Envelope;
use crate::{Context, GenServer, Request};

/// A hook that is called within the process of a server.
pub trait ExitHook<S: GenServer>: Send + Sync + 'static {
    /// The server stops when it has handled no message for this long.
    const IDLE_TIMEOUT: Option<Duration>;

    /// Called when the server ends, however it does. It is called again when it is dropped, with
    /// [`Cause::Killed`].
    fn ended(&mut self, ending: &mut Ending<'_, S>);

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
    /// It has followed a [`stop_request`](crate::moving::stop_request), or its start was
    /// interrupted.
    Asked,
    /// Its `init` has exceeded its time limit.
    SlowInit,
    /// Its process was killed.
    Killed,
}

/// A server that ends.
pub struct Ending<'a, S: GenServer> {
    /// Why the server ends.
    pub cause: Cause,
    /// The exit reason, if it is known.
    pub reason: Option<&'a ExitReason>,
    /// The state of a movable server that was asked to stop.
    pub state: Option<State>,
    pub(crate) cx: &'a Context<S>,
    pub(crate) inbox: &'a mut Inbox<Request<S>>,
    /// The items that were taken out of the mailbox. Those that stay here are dropped.
    pub(crate) items: Vec<Incoming<Request<S>>>,
}

impl<'a, S: GenServer> Ending<'a, S> {
    /// Returns the process that ends.
    #[must_use]
    pub fn process(&self) -> &'a Process<Request<S>> {
        self.cx.process()
    }

    /// Seals the mailbox, so that it refuses new messages, and takes all items out of it. Returns
    /// the number of calls and casts among them.
    pub fn take(&mut self) -> usize {
        self.items = self.inbox.take_all(self.cx.process());
        let mut count = 0;
        for item in &self.items {
            count += usize::from(is_message(item));
        }
        count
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
    pub fn pass_to(&mut self, next: &Process<Request<S>>) {
        for item in &self.items {
            match item {
                Incoming::Message(request) if let Some(guard) = request.guard() => {
                    guard.note_receiver(next);
                }
                Incoming::Encoded(inbound) => inbound.note_receiver(next),
                Incoming::Message(_) | Incoming::Info(_) => {}
            }
        }
        let passed = self.remove(|item| is_message(item) || is_stop_request(item));
        next.mailbox().force_extend(passed.into_iter());
    }

    /// Returns the calls and casts.
    pub fn mail(&mut self) -> Vec<Mail> {
        self.extract(is_message)
    }

    /// Returns the casts. The calls fail with the exit reason.
    pub fn casts(&mut self) -> Vec<Mail> {
        self.extract(|item| match item {
            Incoming::Message(request) => !request.is_call(),
            Incoming::Encoded(inbound) => !inbound.is_call(),
            Incoming::Info(_) => false,
        })
    }

    /// Tells the callers with an id that their calls were not executed. With the exit reason, they
    /// could not tell the panic of another message from their own.
    fn refuse_wrapped_calls(&mut self) {
        self.take();
        let is_wrapped = |item: &_| matches!(item, Incoming::Encoded(inbound) if Envelope::of(inbound).is_some());
        for item in self.remove(is_wrapped) {
            if let Incoming::Encoded(call) = item {
                call.fail(&CallError::NoProcess);
            }
        }
    }

    fn extract(&mut self, is_wanted: fn(&Incoming<Request<S>>) -> bool) -> Vec<Mail> {
        let mut mail = Vec::new();
        for item in self.remove(is_wanted) {
            mail.extend(Mail::of_item(item, self.cx.node()));
        }
        mail
    }

    fn remove(
        &mut self,
        is_wanted: fn(&Incoming<Request<S>>) -> bool,
    ) -> Vec<Incoming<Request<S>>> {
        let mut removed = Vec::new();
        for item in std::mem::take(&mut self.items) {
            if is_wanted(&item) {
                removed.push(item);
            } else {
                self.items.push(item);
            }
        }
        removed
    }
}

impl<S: GenServer> Drop for Ending<'_, S> {
    fn drop(&mut self) {
        for item in std::mem::take(&mut self.items) {
            drop_contained(item);
        }
    }
}

impl<S: GenServer> fmt::Debug for Ending<'_, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Ending").field(&self.cause).finish()
    }
}

const fn is_message<M>(item: &Incoming<M>) -> bool {
    !matches!(item, Incoming::Info(_))
}

fn is_stop_request<M>(item: &Incoming<M>) -> bool {
    let Incoming::Info(info) = item else {
        return false;
    };
    matches!(&**info, Info::Other(other) if other.is::<StopRequest>())
}

/// Keeps the mailbox and the state of a distributed child between two of its processes.
#[derive(Debug, Clone, Default)]
pub struct Seat(Arc<Mutex<Remains>>);

/// The contents of a [`Seat`].
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Remains {
    /// The last process that had the seat.
    pub pid: Option<Pid>,
    /// Whether that process has handled a message.
    pub has_progressed: bool,
    /// The state for the next process.
    pub state: Option<State>,
    /// The first messages for the next process.
    pub mail: VecDeque<Mail>,
}

impl Seat {
    /// Returns the contents. They must not be dropped or encoded under this lock.
    pub fn lock(&self) -> MutexGuard<'_, Remains> {
        self.0.lock()
    }

    /// Gives the seat to a new process, before that has a name.
    pub(crate) fn occupy<S: GenServer>(self, cx: &Context<S>) {
        let mail = {
            let mut remains = self.lock();
            remains.pid = Some(cx.pid());
            std::mem::take(&mut remains.mail)
        };
        for mail in mail {
            if let Err((mail, error)) = mail.deliver(cx.node(), cx.pid()) {
                mail.fail(cx.node(), &error);
            }
        }
        cx.pending_work().set_seat(self);
    }
}

/// The hook of the servers that are not entities.
impl<S: GenServer> ExitHook<S> for () {
    const IDLE_TIMEOUT: Option<Duration> = None;

    #[inline]
    fn ended(&mut self, ending: &mut Ending<'_, S>) {
        // Without an owner of the seat, the calls fail with the exit reason.
        if let Some(seat) = ending
            .cx
            .take_seat()
            .filter(|seat| Arc::strong_count(&seat.0) > 1)
        {
            let has_progressed = ending.process().mailbox().handled() > 0;
            ending.take();
            let mut remains = seat.lock();
            remains.has_progressed = has_progressed;
            remains.mail.extend(ending.mail());
            remains.state = remains.state.take().or_else(|| ending.state.take());
        } else if const { is_durable::<S>() } {
            ending.refuse_wrapped_calls();
        }
    }

    fn interrupts(&self, _phase: Phase) -> bool {
        false
    }
}
