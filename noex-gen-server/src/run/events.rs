//! `Events`: what a server waits for between two messages, besides its mailbox.
//!
//! A call that the `#[next]` future polls does not block the server, so it is part of no deadlock.
//! A pool's worker counts as free while it handles an event, or workers with busy sources would
//! never get a message.
//!
//! In a durable server, an event waits for room in the commit queue, so that a store outage can't
//! fill the memory, and its handler ends with a commit. noex can't see whether the future waits for
//! anything, so from its first wait on, the server counts as having a stream that never ends. It
//! therefore starts again after a move.
//!
//! Events don't count as handled messages, or each restart would reset the backoff. A request to
//! move counts as a queued stop, so that slow events don't delay the backlog before it.

use std::future::poll_fn;
use std::marker::PhantomData;
use std::mem;
use std::pin::pin;
use std::task::{self, Poll};
use std::time::Duration;

use noex_core::ExitReason;
use noex_core::explorer::{self, Callback};
use noex_core::inspect::MessageKind;
use noex_core::mailbox::Incoming;
use noex_core::process::{Turns, catch_future};
use tokio::time::Instant;

use crate::durable::is_durable;
use crate::lifecycle::ending::ExitHook;
use crate::run::server_loop::ServerLoop;
use crate::run::storage::Handlers;
use crate::{Flow, GenServer, HasEvents, Request};

/// The part of the message loop that waits.
pub(crate) trait Events<S: GenServer>: Send + 'static {
    const EXIST: bool;

    fn new() -> Self;

    /// Handles events until a message arrives. Returns `None` if the loop has other work, such as a
    /// continuation or the [end](Self::take_end) of the server.
    fn next_message<O: ExitHook>(
        &mut self,
        state: &mut S,
        server: &mut ServerLoop<S, O>,
    ) -> impl Future<Output = Option<Incoming<Request<S>>>> + Send;

    /// Returns the exit reason if an event has ended the server. After an error, `terminate` must
    /// not run.
    fn take_end(&mut self) -> Option<Result<ExitReason, ExitReason>>;
}

/// A server that only waits for its mailbox.
pub(crate) struct NoEvents;

impl<S: GenServer> Events<S> for NoEvents {
    const EXIST: bool = false;

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn new() -> Self {
        Self
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn next_message<O: ExitHook>(
        &mut self,
        _state: &mut S,
        server: &mut ServerLoop<S, O>,
    ) -> impl Future<Output = Option<Incoming<Request<S>>>> + Send {
        poll_fn(move |waker| server.poll_next(waker))
    }

    fn take_end(&mut self) -> Option<Result<ExitReason, ExitReason>> {
        None
    }
}

/// A server with events of type `E`. `H` decides whether their futures are boxed.
pub(crate) struct Own<E, H> {
    turns: Turns,
    stage: Stage,
    end: Option<Box<Result<ExitReason, ExitReason>>>,
    types: PhantomData<fn(E, H)>,
}

/// How far a server has come. Only entities and servers with a kept state go through these stages,
/// from top to bottom.
#[derive(Clone, Copy)]
enum Stage {
    /// It has not waited yet.
    Starting,
    /// It takes this many messages before its first event.
    Backlog(u32),
    /// It has had an event.
    Ticking,
}

/// What has ended a wait.
enum Input<S: GenServer, E> {
    Event(E),
    Break(Break<S>),
}

/// Why a server leaves its events for the message loop.
enum Break<S: GenServer> {
    Message(Option<Incoming<Request<S>>>),
    /// The first item of the mailbox is next.
    Mailbox,
    Stop(ExitReason),
    /// The state can't be stored.
    Failure(ExitReason),
}

impl<S: HasEvents<E>, E: Send + 'static, H: Handlers<S>> Events<S> for Own<E, H> {
    const EXIST: bool = true;

    fn new() -> Self {
        Self {
            turns: Turns::new(<S as HasEvents<E>>::MAILBOX_FIRST),
            stage: Stage::Starting,
            end: None,
            types: PhantomData,
        }
    }

    async fn next_message<O: ExitHook>(
        &mut self,
        state: &mut S,
        server: &mut ServerLoop<S, O>,
    ) -> Option<Incoming<Request<S>>> {
        let has_backlog = const { O::HAS_OWNER || S::STATE_CODEC.is_some() }
            && poll_fn(|waker| Poll::Ready(self.stage.takes_backlog(server, waker))).await;
        if !has_backlog {
            let events =
                handle_events::<S, O, E, H>(state, server, &mut self.turns, &mut self.stage);
            self.end = match catch_future(events).await {
                Ok(Break::Message(message)) => return message,
                Ok(Break::Mailbox) => None,
                Ok(Break::Stop(reason)) => Some(Box::new(Ok(reason))),
                Ok(Break::Failure(reason)) => Some(Box::new(Err(reason))),
                Err(panic) => Some(Box::new(Err(ExitReason::Panic(panic)))),
            };
        }

        if self.end.is_some() {
            // If the wait has failed, the backoff must not blame the message before it.
            server.cx.process().note_kind(MessageKind::Event);
            return None;
        }
        poll_fn(|waker| server.poll_next(waker)).await
    }

    fn take_end(&mut self) -> Option<Result<ExitReason, ExitReason>> {
        self.end.take().map(|end| *end)
    }
}

impl Stage {
    /// Returns `true` if the next message was queued during the start. These messages come before
    /// the first event, or an event that always fails would keep them from ever being handled.
    fn takes_backlog<S: GenServer, O: ExitHook>(
        &mut self,
        server: &mut ServerLoop<S, O>,
        waker: &task::Context<'_>,
    ) -> bool {
        if let Self::Starting = self {
            if const { is_durable::<S>() } {
                server.cx.active_work().tasks.add_events();
            }
            server.inbox.gather(server.cx.process(), waker);
            let mut count = 0;
            while server.inbox.peek(count as usize).is_some() {
                count += 1;
            }
            *self = Self::Backlog(count);
        }

        let Self::Backlog(left @ 1..) = self else {
            return false;
        };
        *left -= 1;
        server.inbox.peek(0).is_some() && server.cx.lazy_work().waiting_to_move().is_none()
    }
}

async fn handle_events<S: HasEvents<E>, O: ExitHook, E: Send, H: Handlers<S>>(
    state: &mut S,
    server: &mut ServerLoop<S, O>,
    turns: &mut Turns,
    stage: &mut Stage,
) -> Break<S> {
    loop {
        if const { is_durable::<S>() } {
            let (kept, waited) = timed(|waker| server.poll_keeper(waker)).await;
            if let Some(call) = kept {
                return Break::Message(Some(Incoming::Encoded(call)));
            }
            if let Some(waited) = waited {
                turns.handle_full_queue(waited);
            }
        }

        let is_moving = server.cx.lazy_work().waiting_to_move().is_some();
        let input = {
            let mut next_event = pin!(H::place(|| <S as HasEvents<E>>::next_event(state)));
            poll_fn(|waker| {
                let poll_event = |waker: &mut task::Context<'_>| next_event.as_mut().poll(waker);
                if is_moving {
                    poll_before_move(server, poll_event, waker)
                } else {
                    poll_input(server, turns, poll_event, waker)
                }
            })
            .await
        };
        let event = match input {
            Input::Event(event) => event,
            Input::Break(cause) if const { is_durable::<S>() } => {
                return save_wait(state, server, cause);
            }
            Input::Break(cause) => return cause,
        };

        if const { is_durable::<S>() }
            && !matches!(mem::replace(stage, Stage::Ticking), Stage::Ticking)
        {
            server.cx.pending_work().note_own_message();
        }
        server.cx.announce(Callback::Event);
        let (mut flow, waited) = {
            let cx = &mut server.cx;
            let mut handler = pin!(H::place(|| S::handle_event(state, event, cx)));
            timed(|waker| {
                if explorer::is_paused(waker) {
                    return Poll::Pending;
                }
                handler.as_mut().poll(waker)
            })
            .await
        };
        if let Some(waited) = waited {
            turns.handle_slow_event(waited);
        }
        if const { is_durable::<S>() } {
            flow = match server.cx.save(state, flow) {
                Ok(flow) => flow,
                Err(reason) => return Break::Failure(reason),
            };
        }

        if let Flow::Stop(reason) = flow {
            return Break::Stop(reason);
        }
        if server.cx.lazy_work().is_pending() {
            // An overloaded server counts the time of its events towards its next message.
            server.cx.process().overload().pass_message();
            return Break::Message(None);
        }
        if const { !is_durable::<S>() } {
            server.cx.announce_end();
        }
    }
}

/// Like [`poll_fn`], and also returns the time since the first wait, if there was one.
#[inline]
fn timed<T>(
    mut poll: impl FnMut(&mut task::Context<'_>) -> Poll<T>,
) -> impl Future<Output = (T, Option<Duration>)> {
    let mut waits_since = None;
    poll_fn(move |waker| {
        let Poll::Ready(value) = poll(waker) else {
            waits_since.get_or_insert_with(Instant::now);
            return Poll::Pending;
        };
        Poll::Ready((value, waits_since.as_ref().map(Instant::elapsed)))
    })
}

#[inline]
fn poll_input<S: GenServer, O: ExitHook, E>(
    server: &mut ServerLoop<S, O>,
    turns: &mut Turns,
    poll_event: impl FnOnce(&mut task::Context<'_>) -> Poll<E>,
    waker: &mut task::Context<'_>,
) -> Poll<Input<S, E>> {
    let process = server.cx.process();
    let inbox = &mut server.inbox;
    let mut message = None;
    let polled = inbox.poll_beside_events(process, turns, &mut message, poll_event, waker);
    match task::ready!(polled) {
        Some(event) => Poll::Ready(Input::Event(event)),
        None => Poll::Ready(Input::Break(Break::Message(message))),
    }
}

/// Like [`poll_input`], while the server waits to move. Its calls stay in the mailbox, and it only
/// gets events while it owes replies, because an event may bring the answer.
#[cold]
fn poll_before_move<S: GenServer, O: ExitHook, E>(
    server: &mut ServerLoop<S, O>,
    poll_event: impl FnOnce(&mut task::Context<'_>) -> Poll<E>,
    waker: &mut task::Context<'_>,
) -> Poll<Input<S, E>> {
    if server.poll_turn(waker).is_ready() {
        return Poll::Ready(Input::Break(Break::Mailbox));
    }
    // The timer of the wait wakes the server in any case.
    if !server.cx.pending_work().owes_replies(server.cx.node()) {
        return Poll::Pending;
    }

    let process = server.cx.process();
    let inbox = &mut server.inbox;
    let mut urgent = None;
    match task::ready!(inbox.poll_only_events(process, &mut urgent, poll_event, waker)) {
        Some(event) => Poll::Ready(Input::Event(event)),
        None => Poll::Ready(Input::Break(Break::Message(urgent))),
    }
}

/// Commits what an interrupted wait has changed or sent. The next handler can't be left to do that,
/// because it may be read-only.
fn save_wait<S: GenServer, O: ExitHook>(
    state: &S,
    server: &mut ServerLoop<S, O>,
    cause: Break<S>,
) -> Break<S> {
    if let Err(reason) = server.cx.save(state, Flow::Continue) {
        if let Break::Message(Some(unhandled)) = cause {
            server.inbox.leave_first(unhandled);
        }
        return Break::Failure(reason);
    }
    if S::HAS_CASTS
        && let Break::Message(taken) = &cause
    {
        server.note_taken(taken.as_ref());
    }
    cause
}
