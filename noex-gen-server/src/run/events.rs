//! `Events`: what a server waits for between two messages, besides its mailbox.

use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use noex_core::explorer::{self, Callback};
use noex_core::mailbox::Incoming;
use noex_core::process::{Launch, Process, SpawnOptions, Turns, catch_future};
use noex_core::{ExitReason, LocalNode, Panic};

use crate::lifecycle::ending::ExitHook;
use crate::run::server_loop::{ServerLoop, Spawn, StartArgs, plain_spawn};
use crate::run::storage::{Boxed, Handlers, Inline, has_large_events};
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

    /// Returns the reason if an event has stopped the server, or the panic if there was one.
    fn take_end(&mut self) -> Option<Result<ExitReason, Panic>>;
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

    fn take_end(&mut self) -> Option<Result<ExitReason, Panic>> {
        None
    }
}

/// A server with events of type `E`. `H` decides whether their futures are boxed.
struct Own<E, H> {
    turns: Turns,
    end: Option<Box<Result<ExitReason, Panic>>>,
    types: PhantomData<fn(E, H)>,
}

/// What has ended a wait.
enum Input<S: GenServer, E> {
    Message(Option<Incoming<Request<S>>>),
    Event(E),
}

/// Why a server leaves its events for the message loop.
enum Break<S: GenServer> {
    Message(Option<Incoming<Request<S>>>),
    Stop(ExitReason),
}

pub(crate) fn spawn_with_events<S: HasEvents<E>, E: Send + 'static>(
    node: &LocalNode,
    options: SpawnOptions,
    launch: Option<&mut Launch>,
    args: StartArgs<S>,
) -> Arc<Process<Request<S>>> {
    let spawn: Spawn<S> = const {
        if has_large_events::<S, E>() {
            plain_spawn::<S, Own<E, Boxed>>()
        } else {
            plain_spawn::<S, Own<E, Inline>>()
        }
    };
    spawn(node, options, launch, args)
}

impl<S: HasEvents<E>, E: Send + 'static, H: Handlers<S>> Events<S> for Own<E, H> {
    const EXIST: bool = true;

    fn new() -> Self {
        Self {
            turns: Turns::default(),
            end: None,
            types: PhantomData,
        }
    }

    async fn next_message<O: ExitHook>(
        &mut self,
        state: &mut S,
        server: &mut ServerLoop<S, O>,
    ) -> Option<Incoming<Request<S>>> {
        let events = handle_events::<S, O, E, H>(state, server, &mut self.turns);
        let end = match catch_future(events).await {
            Ok(Break::Message(message)) => return message,
            Ok(Break::Stop(reason)) => Ok(reason),
            Err(panic) => Err(panic),
        };
        self.end = Some(Box::new(end));
        None
    }

    fn take_end(&mut self) -> Option<Result<ExitReason, Panic>> {
        self.end.take().map(|end| *end)
    }
}

async fn handle_events<S: HasEvents<E>, O: ExitHook, E: Send, H: Handlers<S>>(
    state: &mut S,
    server: &mut ServerLoop<S, O>,
    turns: &mut Turns,
) -> Break<S> {
    loop {
        let input = {
            let mut next_event = pin!(H::place(|| <S as HasEvents<E>>::next_event(state)));
            poll_fn(|waker| {
                let mut message = None;
                let polled = server.inbox.poll_beside_events(
                    server.cx.process(),
                    turns,
                    &mut message,
                    |waker| next_event.as_mut().poll(waker),
                    waker,
                );
                match polled {
                    Poll::Ready(Some(event)) => Poll::Ready(Input::Event(event)),
                    Poll::Ready(None) => Poll::Ready(Input::Message(message)),
                    Poll::Pending => Poll::Pending,
                }
            })
            .await
        };
        let event = match input {
            Input::Event(event) => event,
            Input::Message(message) => return Break::Message(message),
        };

        server.cx.announce(Callback::Event);
        let flow = {
            let cx = &mut server.cx;
            let mut handler = pin!(H::place(|| S::handle_event(state, event, cx)));
            poll_fn(|waker| {
                if !explorer::is_paused(waker)
                    && let Poll::Ready(flow) = handler.as_mut().poll(waker)
                {
                    return Poll::Ready(flow);
                }
                turns.handle_pause();
                Poll::Pending
            })
            .await
        };

        if let Flow::Stop(reason) = flow {
            return Break::Stop(reason);
        }
        if server.cx.lazy_work().is_pending() {
            // An overloaded server counts the time of its events towards its next message.
            server.cx.process().overload().pass_message();
            return Break::Message(None);
        }
        server.cx.announce_end();
    }
}
