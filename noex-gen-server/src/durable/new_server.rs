//! `NewServer`: the steps of a durable server's start that depend on its type.

use std::any::Any;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use noex_core::effects::Effects;
use noex_core::explorer::Callback;
use noex_core::process::{Contained, Receiver};
use noex_core::{CallError, ExitReason};

use super::stand_in::refuse_all;
use super::{BoxFuture, Keeper, ServerType, StartingServer, UNCONFIRMED, WaitingCalls, load_state};
use crate::context::pending_work::PendingWork;
use crate::hosting::server_process::ServerProcess;
use crate::hosting::start_watch::NotStarted;
use crate::lifecycle::ending::{ExitHook, Interrupt};
use crate::run::events::Events;
use crate::run::server_loop::{ServerLoop, run_loop};
use crate::run::storage::{Boxed, Handlers, Held, InitArgs, Inline, by_size};
use crate::versions::{EncodedState, Loaded, Storable};
use crate::{Context, GenServer, Request};

/// The message loop of a server, or of its stand-in.
pub(crate) type Running = BoxFuture<'static, ExitReason>;

/// The arguments of `init`, from [`erase_args`].
pub(crate) type AnyArgs = Box<dyn Any + Send>;

/// The future of `init`.
type Init<'a> = BoxFuture<'a, Result<Box<dyn Storable>, ExitReason>>;

/// A durable server whose loop has not begun. Arguments and states must be those of its type.
pub(crate) trait NewServer: Send {
    fn context(&self) -> &dyn StartingServer;

    fn process(&self) -> Arc<dyn ServerProcess>;

    fn pending_work(&self) -> &PendingWork;

    fn hook(&self) -> &dyn Interrupt;

    fn new_effects(&self) -> Arc<Effects>;

    fn set_idle_timeout(&self, after: Option<Duration>);

    /// Returns the future that runs `init`. Also returns the hook, because the future borrows the
    /// server.
    fn init(&mut self, args: AnyArgs) -> (Init<'_>, &dyn Interrupt);

    /// Calls `after_move` on a state that was loaded.
    fn resume(&mut self, state: Box<dyn Storable>) -> Box<dyn Storable>;

    /// Ends a server that did not start. Returns the exit reason.
    fn give_up(&mut self, not_started: NotStarted) -> ExitReason;

    fn run(self: Box<Self>, state: Box<dyn Storable>) -> Running;
}

/// A durable server with a name, whose loop has not begun.
pub(super) trait NewNamedServer: NewServer {
    fn run_stand_in(self: Box<Self>) -> Running;
}

pub(crate) fn erase_args<A: Send + 'static>(args: InitArgs<A>) -> AnyArgs {
    Box::new(Some(Contained::new(args)))
}

fn restore_args<A: 'static>(mut args: AnyArgs) -> A {
    let args: Option<Contained<InitArgs<A>>> = args.downcast_mut().and_then(Option::take);
    args.expect("they are those of this server")
        .into_inner()
        .into_inner()
}

fn restore_state<S: GenServer>(state: Box<dyn Any>) -> Box<S> {
    match state.downcast() {
        Ok(state) => state,
        Err(_) => unreachable!("this server has loaded or created the state"),
    }
}

/// A [`NewServer`] before its message loop starts. `E` selects the events of that loop.
pub(crate) struct BeforeLoop<S: GenServer, O: ExitHook, E> {
    pub(super) server: ServerLoop<S, O>,
    events: PhantomData<fn(E)>,
}

impl<S: GenServer, O: ExitHook, E> BeforeLoop<S, O, E> {
    pub(crate) fn new(receiver: Receiver<Request<S>>, hook: O) -> Self {
        let server = ServerLoop::new(receiver, hook);
        server.cx.announce_start();
        Self {
            server,
            events: PhantomData,
        }
    }
}

impl<S: GenServer, O: ExitHook, E: Events<S>> NewServer for BeforeLoop<S, O, E> {
    fn context(&self) -> &dyn StartingServer {
        &self.server.cx
    }

    fn process(&self) -> Arc<dyn ServerProcess> {
        Arc::clone(self.server.cx.process()) as _
    }

    fn pending_work(&self) -> &PendingWork {
        self.server.cx.pending_work()
    }

    fn hook(&self) -> &dyn Interrupt {
        &self.server.hook
    }

    fn new_effects(&self) -> Arc<Effects> {
        Effects::new(Arc::clone(self.server.cx.process()), UNCONFIRMED)
    }

    fn set_idle_timeout(&self, after: Option<Duration>) {
        self.server.cx.set_idle_timeout(after);
    }

    fn init(&mut self, args: AnyArgs) -> (Init<'_>, &dyn Interrupt) {
        let cx = &mut self.server.cx;
        cx.announce(Callback::Init);
        let init = async move {
            match S::init(restore_args(args), cx).await {
                Ok(state) => Ok(Box::new(state) as Box<dyn Storable>),
                Err(reason) => Err(reason),
            }
        };
        (Box::pin(init), &self.server.hook)
    }

    fn resume(&mut self, state: Box<dyn Storable>) -> Box<dyn Storable> {
        self.server.resume(restore_state(state))
    }

    fn give_up(&mut self, not_started: NotStarted) -> ExitReason {
        self.server.give_up(not_started)
    }

    fn run(self: Box<Self>, state: Box<dyn Storable>) -> Running {
        let run = const {
            by_size::<S, fn(_, _) -> _>(
                run_with::<S, O, S, Inline, E>,
                run_with::<S, O, Box<S>, Inline, E>,
                run_with::<S, O, Box<S>, Boxed, E>,
            )
        };
        run(self.server, restore_state(state))
    }
}

fn run_with<S: GenServer, O: ExitHook, P: Held<S>, H: Handlers<S>, E: Events<S>>(
    server: ServerLoop<S, O>,
    state: Box<S>,
) -> Running {
    Box::pin(run_loop::<S, O, P, H, E>(server, P::from_box(state)))
}

impl<S: GenServer, E: Events<S>> NewNamedServer for BeforeLoop<S, (), E> {
    fn run_stand_in(self: Box<Self>) -> Running {
        Box::pin(refuse_all(self.server))
    }
}

impl<S: GenServer> StartingServer for Context<S> {
    fn server_type(&self) -> ServerType {
        ServerType::of::<S>()
    }

    fn process(&self) -> &dyn ServerProcess {
        &**Self::process(self)
    }

    fn waiting_calls(&self) -> WaitingCalls {
        WaitingCalls(Arc::clone(Self::process(self)) as _)
    }

    fn attach(&self, keeper: Arc<dyn Keeper>) {
        self.pending_work().attach(keeper);
    }

    fn load(&self, stored: &EncodedState) -> Result<Loaded<dyn Storable>, CallError> {
        load_state::<S>(stored)
    }
}
