//! The life cycle of a server: names, `init`, the message loop, `terminate`.

use std::any::type_name;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll};
use std::{mem, thread};

use noex_core::call::{Inbound, ReplyTo};
use noex_core::explorer::{self, Callback};
use noex_core::inspect::MessageKind;
use noex_core::mailbox::Incoming;
use noex_core::process::{
    Contained, DroppedReplies, Inbox, Launch, Process, Receiver, SpawnOptions, catch, catch_future,
    note_failed_init, note_stop,
};
use noex_core::{ExitReason, LocalNode, NodeLocal, Panic, Pid, effects};
use pin_project_lite::pin_project;
use tokio::task::coop::poll_proceed;

use crate::calls::enveloped;
use crate::context::mailbox_scan::QueuedItem;
use crate::context::server_context::Deadline;
use crate::durable::{is_durable, is_wake_up, serve_named};
use crate::hosting::moving::State;
use crate::hosting::start_watch::NotStarted;
use crate::lifecycle::default_terminate::is_overridden;
use crate::lifecycle::ending::{Cause, Ending, ExitHook, Seat, Stateless};
use crate::lifecycle::start::FailedStart;
use crate::run::action::{Action, admit, into_action};
use crate::run::admission::{Admission, refuse_local};
use crate::run::events::{Events, NoEvents};
use crate::run::explorer_hooks::announce_refused_start;
use crate::run::storage::{Boxed, Handlers, Held, InitArgs, Inline, by_size};
use crate::run::traced::Work;
use crate::{Accepted, Context, Flow, GenServer, Name, Request, StartError};

/// The arguments of [`spawn_server`].
pub(crate) struct StartArgs<S: GenServer> {
    pub(crate) args: InitArgs<S::Args>,
    pub(crate) seat: Option<Seat>,
    pub(crate) names: Vec<Box<dyn Name>>,
    pub(crate) ready: ReplyTo<Result<(), FailedStart>>,
}

/// Spawns the process of a server, which reports the result of `init` to its starter.
#[cfg_attr(not(debug_assertions), inline(always))]
pub(crate) fn spawn_server<S: GenServer>(
    node: &LocalNode,
    options: SpawnOptions,
    launch: Option<&mut Launch>,
    args: StartArgs<S>,
) -> Arc<Process<Request<S>>> {
    let spawn: Spawn<S> = const {
        if let Some(events) = S::OWN_EVENTS {
            events.spawn
        } else if S::__HAS_THREAD {
            spawn_shared::<S>
        } else {
            spawn_for::<S, NoEvents>()
        }
    };
    spawn(node, options, launch, args)
}

pub(crate) type Spawn<S> =
    fn(&LocalNode, SpawnOptions, Option<&mut Launch>, StartArgs<S>) -> Arc<Process<Request<S>>>;

/// Selects the function that spawns a server. Call it in a `const` block.
pub(crate) const fn spawn_for<S: GenServer, E: Events<S>>() -> Spawn<S> {
    if is_durable::<S>() {
        return spawn_durable::<S, E>;
    }
    by_size::<S, Spawn<S>>(
        spawn_plain::<S, S, Inline, E>,
        spawn_plain::<S, Box<S>, Inline, E>,
        spawn_plain::<S, Box<S>, Boxed, E>,
    )
}

/// Spawns a blocking server, whose thread polls the message loop too.
fn spawn_shared<S: GenServer>(
    node: &LocalNode,
    options: SpawnOptions,
    launch: Option<&mut Launch>,
    args: StartArgs<S>,
) -> Arc<Process<Request<S>>> {
    let mut default = Launch::default();
    let launch = launch.unwrap_or(&mut default);
    launch.share();
    let spawn = const { spawn_for::<S, NoEvents>() };
    spawn(node, options, Some(launch), args)
}

fn spawn_durable<S: GenServer, E: Events<S>>(
    node: &LocalNode,
    options: SpawnOptions,
    launch: Option<&mut Launch>,
    args: StartArgs<S>,
) -> Arc<Process<Request<S>>> {
    let is_awaited = !matches!(&launch, Some(launch) if launch.is_deferred());
    node.spawn_with_launch(options, launch, |receiver| {
        serve_named::<S, E>(receiver, args, is_awaited)
    })
}

#[cfg_attr(not(debug_assertions), inline(always))]
fn spawn_plain<S: GenServer, P: Held<S>, H: Handlers<S>, E: Events<S>>(
    node: &LocalNode,
    options: SpawnOptions,
    launch: Option<&mut Launch>,
    args: StartArgs<S>,
) -> Arc<Process<Request<S>>> {
    node.spawn_with_launch(options, launch, |receiver| {
        serve::<S, P, H, E>(receiver, args)
    })
}

/// Registers the names of a server, and returns the future that runs `init`. The output of this
/// future is another future, which runs the message loop. They are separate, so that the memory for
/// `init` can be freed when it has finished.
fn serve<S: GenServer, P: Held<S>, H: Handlers<S>, E: Events<S>>(
    receiver: Receiver<Request<S>>,
    start_args: StartArgs<S>,
) -> impl Future<Output = Result<impl Future<Output = ExitReason> + Send, ExitReason>> + Send {
    let StartArgs {
        args,
        seat,
        names,
        ready,
    } = start_args;

    let args = Contained::new(args);
    Accepted::<S>::register_all();
    let mut server = ServerLoop::new(receiver, ());
    if const { S::STATE_CODEC.is_some() } {
        crate::versions::Catalog::note::<S>(server.cx.node());
    }
    if let Some(seat) = seat {
        seat.occupy(&server.cx);
    }

    // Register the names outside of the future, which would otherwise need space for the
    // registration error.
    let ready = register(
        names,
        server.cx.node(),
        server.cx.pid(),
        type_name::<S>,
        ready,
    );
    if ready.is_some() {
        server.cx.announce_start();
    }

    async move {
        let Some(ready) = ready else {
            return Err(ExitReason::Normal);
        };
        let state = if const { S::STATE_CODEC.is_some() }
            && let Some(state) = server.resume_from_seat()
        {
            Ok(state)
        } else {
            P::create(args.into_inner(), &mut server.cx).await
        };
        match state {
            Ok(state) => {
                ready.send(Ok(()));
                Ok(run_loop::<S, (), P, H, E>(server, state))
            }
            Err(reason) => Err(report_failed_init(ready, reason)),
        }
    }
}

/// Everything that the message loop needs, except for the server's state.
pub(crate) struct ServerLoop<S: GenServer, O: ExitHook = ()> {
    pub(crate) cx: Context<S>,
    pub(super) inbox: Inbox<Request<S>>,
    pub(crate) hook: O,
}

/// Tells the hook of a server that is killed, or that panics outside of a handler.
impl<S: GenServer, O: ExitHook> Drop for ServerLoop<S, O> {
    fn drop(&mut self) {
        if self.has_only_mail() && self.inbox.seal(self.cx.process()) == 0 {
            return self.cx.announce_end();
        }
        let cause = if thread::panicking() {
            Cause::Itself
        } else {
            Cause::Killed
        };
        self.end(cause, None, None);
    }
}

impl<S: GenServer, O: ExitHook> ServerLoop<S, O> {
    pub(crate) fn new(receiver: Receiver<Request<S>>, hook: O) -> Self {
        let (process, inbox) = receiver.into_parts();
        let cx = Context::new(process);
        Self { cx, inbox, hook }
    }

    /// Returns the state that the previous process of a distributed child has left, if any.
    fn resume_from_seat<P: Held<S>>(&mut self) -> Option<P> {
        let state = self.cx.seat()?.lock().state.take();
        Some(P::from_box(self.resume(state?.into_value(&self.cx)?)))
    }

    /// Calls `after_move` on a state that has moved here or was loaded from the store.
    pub(crate) fn resume(&mut self, state: Box<S>) -> Box<S> {
        let mut state = Contained::new(state);
        self.cx.announce(Callback::Resume);
        state.after_move(&mut self.cx);
        state.into_inner()
    }

    /// Ends a server that has failed, or did not start. Returns the exit reason.
    pub(crate) fn give_up(&mut self, NotStarted { cause, reason }: NotStarted) -> ExitReason {
        self.end(cause, Some(&reason), None);
        reason
    }

    /// Returns `true` if nothing but the mailbox needs attention at the end, as for most servers.
    fn has_only_mail(&self) -> bool {
        (const { !O::HAS_OWNER && !is_durable::<S>() })
            && !self.cx.has_created_work()
            && !self.cx.process().has_mail_to_hand_over()
    }

    fn end(&mut self, cause: Cause, reason: Option<&ExitReason>, state: Option<State>) {
        self.cx.announce_end();
        if const { is_durable::<S>() }
            && let Some(keeper) = self.cx.pending_work().keeper.get()
        {
            keeper.refuse_kept_call();
            self.cx
                .pending_work()
                .note_end(self.cx.node(), self.cx.pid(), cause);
        }
        self.cx.end_tasks();
        let mut server = Stateless {
            cx: &self.cx,
            inbox: &mut self.inbox,
        };
        let mut ending = Ending::new(cause, reason, state, self.cx.node(), &mut server);
        self.hook.ended(&mut ending);
    }

    /// Waits for the next message, for a process that runs no server.
    pub(crate) fn poll_inbox(
        &mut self,
        place: &mut Option<Incoming<Request<S>>>,
        waker: &mut task::Context<'_>,
    ) -> Poll<()> {
        self.inbox.poll_next(self.cx.process(), place, waker)
    }

    /// Ends the server after `terminate`.
    fn finish<P: Held<S>>(&mut self, mut state: Contained<P>, reason: ExitReason) -> ExitReason {
        if const { is_durable::<S>() } {
            self.cx.pending_work().announce_deletion();
            match self.cx.save(P::state(&mut state), Flow::Continue) {
                Ok(Flow::Continue) => self.leave_timers(&reason),
                // The state is deleted.
                Ok(Flow::Stop(_)) => {}
                Err(reason) => return self.fail(state, reason),
            }
        }

        let is_asked = self.cx.lazy_work().is_asked_to_stop();
        if const { S::STATE_CODEC.is_some() && !is_durable::<S>() } && is_asked {
            self.leave_timers(&reason);
            self.cx.lazy_work().confirm_stop(self.cx.pid());
            let state = State::new(P::into_box(state.into_inner()));
            self.end(Cause::Asked, Some(&reason), Some(state));
            return reason;
        }

        if let Err(panic) = state.try_drop() {
            return self.give_up(ExitReason::Panic(panic).into());
        }
        self.cx.lazy_work().confirm_stop(self.cx.pid());
        if const { is_durable::<S>() } {
            self.cx.keeper().dropped_state();
        }
        if self.has_only_mail() {
            // `drop` looks at the mailbox.
            return reason;
        }

        let cause = if is_asked {
            Cause::Asked
        } else {
            Cause::Itself
        };
        self.end(cause, Some(&reason), None);
        reason
    }

    /// Puts the timers into the mailbox, if that goes to the next process with the state.
    fn leave_timers(&mut self, reason: &ExitReason) {
        let work = self.cx.lazy_work();
        if work.is_asked_to_stop()
            && let Some(timers) =
                work.get_or_create()
                    .pack_timers(self.cx.node(), self.cx.pid(), reason)
        {
            self.inbox.leave_first(Incoming::Encoded(timers));
        }
    }

    /// Ends the server without `terminate`.
    #[cold]
    fn fail<P>(&mut self, state: Contained<P>, reason: ExitReason) -> ExitReason {
        // The exit reason is the first failure, even if the state's destructor panics too.
        state.drop_failed();
        if const { is_durable::<S>() } {
            self.cx.fail_unstorable_call();
        }
        self.give_up(reason.into())
    }

    /// Does the work that is due between two messages. Returns `true` if a continuation is queued,
    /// or the server waits before a move.
    #[cold]
    fn do_pending_work(&mut self) -> bool {
        let node = self.cx.node();
        let pid = self.cx.pid();
        let is_quiet = self.inbox.is_quiet(self.cx.process());
        if self.cx.pending_work().before_receive(node, pid, is_quiet) {
            self.inbox.shrink(self.cx.process());
        }
        if self.cx.pending_work().has_continuation() {
            return true;
        }
        let overload = self.cx.process().overload();
        if overload.is_behind() && overload.end_message() {
            self.cx.pending_work().set_pending();
        }
        self.cx.pending_work().is_waiting_to_move()
    }

    /// Yields, because a server that calls `continue_with` in each `handle_continue` would block
    /// other tasks, and could not be killed. Before a move, also waits until the next item of the
    /// mailbox is one that the server may take.
    pub(super) fn poll_turn(&mut self, waker: &mut task::Context<'_>) -> Poll<()> {
        let Poll::Ready(budget) = poll_proceed(waker) else {
            return Poll::Pending;
        };
        if let Some(work) = self.cx.lazy_work().waiting_to_move() {
            let is_urgent = self.inbox.gather(self.cx.process(), waker);
            let item_at = |index| QueuedItem::of(self.inbox.peek(index));
            match work.choose_item(self.cx.node(), self.cx.pid(), &item_at) {
                Some(index) => self.inbox.prefer(index),
                None if is_urgent => {}
                None => return Poll::Pending,
            }
        }
        budget.made_progress();
        Poll::Ready(())
    }

    /// Makes a durable server wait while too many of its effects (such as replies and casts) have
    /// not been sent yet.
    #[expect(
        clippy::needless_pass_by_ref_mut,
        reason = "a shared reference would not be `Send`"
    )]
    fn poll_room(&mut self, waker: &task::Context<'_>) -> Poll<()> {
        self.cx.keeper().poll_room(waker)
    }

    /// Waits until a durable server may take its next message or event. Returns the call that its
    /// keeper has kept, if any, which comes first.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn poll_keeper(
        &mut self,
        waker: &mut task::Context<'_>,
    ) -> Poll<Option<Box<Inbound>>> {
        task::ready!(self.poll_room(waker));
        let queued_ids = || enveloped::queued_ids(self.cx.process(), &self.inbox);
        self.cx.keeper().poll_kept_call(&queued_ids, waker)
    }

    /// Tells the keeper of a durable server what has come out of the mailbox.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn note_taken(&self, taken: Option<&Incoming<Request<S>>>) {
        match taken {
            Some(Incoming::Message(request)) => {
                self.cx.keeper().took_request(!request.is_call());
            }
            Some(Incoming::Encoded(inbound)) if !is_wake_up(inbound.protocol()) => {
                self.cx.keeper().took_request(!inbound.is_call());
            }
            Some(Incoming::Encoded(_) | Incoming::Info(_)) | None => {}
        }
    }

    // This is a method so that the closure of `NoEvents` captures one reference and no message.
    // The closure is stored for as long as the server waits.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn poll_next(
        &mut self,
        waker: &mut task::Context<'_>,
    ) -> Poll<Option<Incoming<Request<S>>>> {
        if const { is_durable::<S>() }
            && let Some(call) = task::ready!(self.poll_keeper(waker))
        {
            return Poll::Ready(Some(Incoming::Encoded(call)));
        }
        let mut next = None;
        task::ready!(self.inbox.poll_next(self.cx.process(), &mut next, waker));
        if const { is_durable::<S>() && S::HAS_CASTS } {
            self.note_taken(next.as_ref());
        }
        Poll::Ready(next)
    }
}

/// Returns the future that runs a server after `init`: it handles one message after the other, then
/// runs `terminate`. This is not an async function, which would store its arguments twice.
pub(crate) fn run_loop<S: GenServer, O: ExitHook, P: Held<S>, H: Handlers<S>, E: Events<S>>(
    mut server: ServerLoop<S, O>,
    state: P,
) -> impl Future<Output = ExitReason> + Send {
    let mut held = Contained::new(state);
    async move {
        let mut events = E::new();
        let reason = loop {
            if const { !is_durable::<S>() } {
                server.cx.announce_end();
            }
            // A server with events also needs its state to wait for a move, so `events` does that.
            let continues = server.cx.lazy_work().is_pending()
                && server.do_pending_work()
                && (const { !E::EXIST } || server.cx.pending_work().has_continuation());
            if continues {
                poll_fn(|waker| server.poll_turn(waker)).await;
                if const { is_durable::<S>() } {
                    poll_fn(|waker| server.poll_room(waker)).await;
                }
            }

            // The handler is awaited after the `match`. Awaiting it in the arms would keep the
            // message in this future for as long as the handler runs.
            let handler = if continues && let Some(next) = server.cx.next_continuation() {
                let cx = &mut server.cx;
                let state = P::state(&mut held);
                cx.announce(Callback::Continue);
                match next.traced {
                    Some(traced) => HandlerFuture::Traced {
                        handler: traced.run::<S, H>(Work::Continue(next.value), state, cx),
                    },
                    None => HandlerFuture::Continue {
                        value: H::continuation(state, next.value, cx),
                    },
                }
            } else {
                let next = events.next_message(P::state(&mut held), &mut server).await;
                if const { E::EXIST } && next.is_none() {
                    match events.take_end() {
                        None => continue,
                        Some(Ok(reason)) => break Box::new(reason),
                        Some(Err(reason)) => return server.fail(held, reason),
                    }
                }

                // Plain calls and casts don't pass through `into_action`, which would double the cost
                // of their dispatch.
                let cx = &mut server.cx;
                match next {
                    Some(Incoming::Message(Request::Cast(cast))) => {
                        cx.process().note_kind(MessageKind::Cast);
                        cx.announce_cast(&cast);
                        HandlerFuture::Cast {
                            cast: H::cast(P::state(&mut held), cast, cx),
                        }
                    }
                    Some(Incoming::Message(Request::Call(call, guard))) => {
                        match admit(&call, guard, cx) {
                            Admission::Handle => {
                                cx.announce_call(&call);
                                HandlerFuture::Call {
                                    call: H::call(P::state(&mut held), call, cx),
                                }
                            }
                            Admission::Skip => HandlerFuture::NOTHING,
                            Admission::Refuse => {
                                refuse_local(call);
                                HandlerFuture::NOTHING
                            }
                        }
                    }
                    None => HandlerFuture::NOTHING,
                    Some(other) => {
                        match into_action(other, cx, server.hook.idle_timeout().is_some()) {
                            Action::Call(call) => {
                                cx.announce_call(&call);
                                HandlerFuture::Call {
                                    call: H::call(P::state(&mut held), call, cx),
                                }
                            }
                            Action::Cast(cast) => {
                                cx.announce_cast(&cast);
                                HandlerFuture::Cast {
                                    cast: H::cast(P::state(&mut held), cast, cx),
                                }
                            }
                            Action::Traced(work, traced) => HandlerFuture::Traced {
                                handler: traced.run::<S, H>(work, P::state(&mut held), cx),
                            },
                            Action::Info(info) => {
                                cx.announce(Callback::Info(&info));
                                HandlerFuture::Info {
                                    info: H::info(P::state(&mut held), info, cx),
                                }
                            }
                            Action::Describe(reply) => HandlerFuture::Describe {
                                state: P::state(&mut held).handle_describe(reply),
                            },
                            Action::Done(flow) => HandlerFuture::Done { flow },
                        }
                    }
                }
            };

            let flow = match handler.await {
                Ok(flow) if const { !is_durable::<S>() } => flow,
                Ok(flow) => match server.cx.save(P::state(&mut held), flow) {
                    Ok(flow) => flow,
                    Err(reason) => return server.fail(held, reason),
                },
                Err(panic) => return server.fail(held, ExitReason::Panic(panic)),
            };

            server.cx.set_deadline(Deadline::NONE);
            if let Flow::Stop(reason) = flow {
                // Boxed, because each idle server would otherwise have room for it.
                break Box::new(reason);
            }
        };

        // Keep the reply handles that the last handler has dropped without a reply until
        // `terminate` has run. Their calls then fail with the exit reason of the server.
        let _unanswered = DroppedReplies::take();
        note_stop(&reason, const { is_overridden(S::terminate) });
        if const { is_durable::<S>() } {
            let cx = &server.cx;
            cx.pending_work().note_stop(cx.node(), &reason);
        }
        if const { S::IMPLEMENTS_TERMINATE && !is_durable::<S>() } {
            server.cx.announce(Callback::Terminate);
        }
        match catch_future(H::terminate(P::state(&mut held), &reason, &mut server.cx)).await {
            Ok(()) => server.finish(held, *reason),
            Err(panic) => server.fail(held, ExitReason::Panic(panic)),
        }
    }
}

/// Registers the server under its names, or reports the error to the starter.
#[inline]
fn register(
    names: Vec<Box<dyn Name>>,
    node: &LocalNode,
    pid: Pid,
    server: fn() -> &'static str,
    ready: ReplyTo<Result<(), FailedStart>>,
) -> Option<ReplyTo<Result<(), FailedStart>>> {
    for name in names {
        if let Err(error) = name.register(node, pid) {
            let error = StartError::of_name(&error, pid);
            announce_refused_start(server(), &error);
            // This code runs in the starting process. If that is a durable server, the reply must
            // not be held until its state is stored.
            effects::immediately(|| ready.send(Err(NodeLocal(Box::new((error, Some(name)))))));
            return None;
        }
    }
    Some(ready)
}

/// Tells the starter that `init` has failed, and returns the `reason`.
#[cold]
fn report_failed_init(ready: ReplyTo<Result<(), FailedStart>>, reason: ExitReason) -> ExitReason {
    note_failed_init(&reason);
    let error = StartError::Init(reason.clone());
    ready.send(Err(NodeLocal(Box::new((error, None)))));
    reason
}

pin_project! {
    /// The future of the current handler. It is one enum for all kinds of handlers, so that their
    /// futures share the same memory.
    ///
    /// Panics are caught here, close to their source, because unwinding takes time for each function
    /// that it passes through.
    #[project = Running]
    enum HandlerFuture<C, T, I, V, D, X> {
        Call { #[pin] call: C },
        Cast { #[pin] cast: T },
        Traced { #[pin] handler: X },
        Info { #[pin] info: I },
        Continue { #[pin] value: V },
        Describe { #[pin] state: D },
        Done { flow: Flow },
    }
}

impl<C, T, I, V, D, X> HandlerFuture<C, T, I, V, D, X> {
    const NOTHING: Self = Self::Done {
        flow: Flow::Continue,
    };
}

impl<C, T, I, V, D, X> Future for HandlerFuture<C, T, I, V, D, X>
where
    C: Future<Output = Flow>,
    T: Future<Output = Flow>,
    I: Future<Output = Flow>,
    V: Future<Output = Flow>,
    D: Future<Output = Flow>,
    X: Future<Output = Flow>,
{
    type Output = Result<Flow, Panic>;

    #[inline]
    fn poll(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Self::Output> {
        if explorer::is_paused(cx) {
            return Poll::Pending;
        }
        let polled = catch(|| match self.project() {
            Running::Call { call } => call.poll(cx),
            Running::Cast { cast } => cast.poll(cx),
            Running::Traced { handler } => handler.poll(cx),
            Running::Info { info } => info.poll(cx),
            Running::Continue { value } => value.poll(cx),
            Running::Describe { state } => state.poll(cx),
            Running::Done { flow } => Poll::Ready(mem::replace(flow, Flow::Continue)),
        });
        match polled {
            Ok(Poll::Ready(flow)) => Poll::Ready(Ok(flow)),
            Ok(Poll::Pending) => Poll::Pending,
            Err(panic) => Poll::Ready(Err(panic)),
        }
    }
}
