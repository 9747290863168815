//! The life cycle of a durable server: names, its state or `init`, the loop, and its last commit.

use std::future::{poll_fn, ready};
use std::sync::Arc;
use std::task::{self, Poll, Waker};
use std::time::Duration;

use noex_core::effects::Effects;
use noex_core::process::{DroppedReplies, Receiver};
use noex_core::{ExitReason, LocalNode, NameError, NodeLocal, Pid, ReplyTo, effects};
use tokio::time::timeout;

use super::durability::Installed;
use super::location::key_of_name;
use super::new_server::{AnyArgs, BeforeLoop, NewNamedServer, NewServer, Running, erase_args};
use super::{BoxFuture, Demand, Home, Keeper, Opened, Registration, StartingServer};
use super::{StateLocation, StoreError};
use crate::hosting::start_watch::{NotStarted, watch};
use crate::lifecycle::ending::{Cause, Phase};
use crate::lifecycle::start::FailedStart;
use crate::run::events::Events;
use crate::run::server_loop::StartArgs;
use crate::versions::Catalog;
use crate::{Accepted, Flow, GenServer, Name, Request, StartError};

/// The text of the error with which held replies fail if the outcome of their commit is not known.
pub const UNCONFIRMED: &str = "the store has not confirmed the state";

/// How long an ending server waits for its remaining casts to be sent. The wait is limited because
/// their receivers may be moving, and may themselves be waiting for this server to move.
const LAST_CASTS_TIMEOUT: Duration = Duration::from_millis(100);

/// The start of a server. Its output is the message loop. With this type, the tasks of all durable
/// servers share their code.
type Starting = BoxFuture<'static, Result<Running, ExitReason>>;

/// Returns the start of a durable server with names. Its first name is the key of its state.
pub(crate) fn serve_named<S: GenServer, E: Events<S>>(
    receiver: Receiver<Request<S>>,
    StartArgs {
        args,
        seat,
        names,
        ready,
    }: StartArgs<S>,
    is_awaited: bool,
) -> Starting {
    let args = erase_args(args);
    Accepted::<S>::register_all();
    let server = Box::new(BeforeLoop::<S, (), E>::new(receiver, ()));
    let cx = &server.server.cx;
    Catalog::note::<S>(cx.node());

    let mut host = None;
    if let Some(seat) = seat {
        if seat.kept().is_none() {
            host = cx.parent();
        }
        seat.occupy(cx);
    }
    start_named(server, args, names, host, ready, is_awaited)
}

/// Starts an entity. `args` runs in its process.
pub(crate) fn start_entity(
    server: Box<dyn NewServer>,
    location: StateLocation,
    args: Box<dyn FnOnce() -> Result<AnyArgs, ExitReason> + Send>,
    idle_timeout: Option<Duration>,
    init_timeout: Duration,
) -> Starting {
    Box::pin(async move {
        server.set_idle_timeout(idle_timeout);
        start(server, location, args(), Some(init_timeout)).await
    })
}

fn start_named(
    server: Box<dyn NewNamedServer>,
    args: AnyArgs,
    names: Vec<Box<dyn Name>>,
    host: Option<Pid>,
    ready: ReplyTo<Result<(), FailedStart>>,
    is_awaited: bool,
) -> Starting {
    let location = locate(&names, host);
    let mut registration = register(server.context(), location.as_ref(), names);
    if !is_awaited {
        // The starter only sees the errors that are reported before this function returns.
        match poll_once(server.context().node(), &mut registration) {
            Poll::Ready(Registration::Refused(error, name)) => {
                report_refusal(ready, &error, name, server.context().pid());
                return Box::pin(async move {
                    drop((server, args));
                    Err(ExitReason::Normal)
                });
            }
            Poll::Ready(outcome) => registration = Box::pin(std::future::ready(outcome)),
            Poll::Pending => {}
        }
    }

    Box::pin(async move {
        let started: Result<Running, ExitReason> = match (registration.await, location) {
            (Registration::Refused(error, name), _) => {
                let error = report_refusal(ready, &error, name, server.context().pid());
                let reason = if is_awaited {
                    ExitReason::Normal
                } else {
                    error.into()
                };
                return Err(reason);
            }
            (Registration::Barred(_), _) if server.context().has_parent() => {
                drop(args);
                Ok(server.run_stand_in())
            }
            (Registration::Barred(reason) | Registration::Failed(reason), _) => {
                drop((server, args));
                Err(reason)
            }
            (Registration::Done, None) => {
                drop((server, args));
                Err(ExitReason::error(
                    "a durable server needs a name as the key of its state: add `.name(…)`",
                ))
            }
            (Registration::Done, Some(location)) => start(server, location, Ok(args), None).await,
        };

        match &started {
            Ok(_) => ready.send(Ok(())),
            Err(reason) => {
                let error = StartError::Init(reason.clone());
                ready.send(Err(NodeLocal(Box::new((error, None)))));
            }
        }
        started
    })
}

fn poll_once(
    node: &LocalNode,
    registration: &mut BoxFuture<'static, Registration>,
) -> Poll<Registration> {
    let _runtime = node.runtime().enter();
    let _node = node.enter_block();
    // The task of the server polls it again, with its own waker.
    let mut cx = task::Context::from_waker(Waker::noop());
    effects::immediately(|| registration.as_mut().poll(&mut cx))
}

/// Tells the starter that `name` could not be registered, and returns the error.
fn report_refusal(
    ready: ReplyTo<Result<(), FailedStart>>,
    error: &NameError,
    name: Box<dyn Name>,
    pid: Pid,
) -> StartError {
    let error = StartError::of_name(error, pid);
    let refused = NodeLocal(Box::new((error.clone(), Some(name))));
    effects::immediately(|| ready.send(Err(refused)));
    error
}

/// Returns the location of a named server, if one of its names can be the key of its state.
fn locate(names: &[Box<dyn Name>], host: Option<Pid>) -> Option<StateLocation> {
    let name = names.iter().find_map(|name| name.as_key())?;
    Some(StateLocation {
        item: name.into(),
        key: key_of_name(name),
        host,
        home: Home::Named,
    })
}

/// Registers the names of a server.
fn register(
    server: &dyn StartingServer,
    location: Option<&StateLocation>,
    names: Vec<Box<dyn Name>>,
) -> BoxFuture<'static, Registration> {
    if let Some(location) = location
        && let Some(installed) = server.node().extension::<Installed>()
    {
        return installed.durability.register(server, location, names);
    }
    // The server can't start, but a name that is refused is reported first.
    for name in names {
        if let Err(error) = name.register(server.node(), server.pid()) {
            return Box::pin(ready(Registration::Refused(error, name)));
        }
    }
    Box::pin(ready(Registration::Done))
}

/// Loads or creates the state of a server, and returns the future that runs its message loop.
async fn start(
    mut server: Box<dyn NewServer>,
    location: StateLocation,
    args: Result<AnyArgs, ExitReason>,
    init_timeout: Option<Duration>,
) -> Result<Running, ExitReason> {
    let process = server.process();
    let effects = server.new_effects();

    let first_state = async {
        let args = args?;
        let opening = open(server.context(), location, &effects);
        let loading = watch(&*process, server.hook(), Phase::Load, None, opening);
        let opened = loading.await;
        let state = match opened {
            Ok(Opened::State(state)) => {
                drop(args);
                let state = server.resume(state);
                if let Some(clients) = server.pending_work().clients.get() {
                    clients.handle_loaded();
                }
                state
            }
            Ok(Opened::NoState) => {
                let (init, hook) = server.init(args);
                let state = watch(&*process, hook, Phase::Init, init_timeout, init).await?;
                server.pending_work().keeper().initialized(&*state);
                state
            }
            Ok(Opened::NotNeeded) => return Err(NotStarted::NOT_NEEDED),
            Err(mut not_started) => {
                if not_started.reason == ExitReason::Moved {
                    not_started.cause = Cause::Asked;
                }
                return Err(not_started);
            }
        };

        // The state from `init` is stored too, because `init` may return a different state next
        // time.
        let calls = server.context().waiting_calls();
        let deadline = || match calls.demand() {
            Demand::Until(deadline) => Some(deadline.into()),
            Demand::Cancelled | Demand::Always => None,
        };
        match server
            .pending_work()
            .save(process.pid(), &*state, Flow::Continue, &deadline)?
        {
            Flow::Continue => Ok(state),
            Flow::Stop(reason) => Err(NotStarted::from(reason)),
        }
    };

    let state = match effects.holding(Box::pin(first_state)).await {
        Ok(state) => state,
        Err(not_started) => return Err(server.give_up(not_started)),
    };

    // The process has its keeper until it ends, so that it is still terminated if its node may no
    // longer run it.
    let keeper = Arc::clone(server.pending_work().keeper());
    Ok(until_stored(server.run(state), keeper))
}

/// Runs the message loop, and waits for its last commit.
fn until_stored(running: Running, keeper: Arc<dyn Keeper>) -> Running {
    let running = keeper.effects().holding(running);
    Box::pin(async move {
        let reason = running.await;
        keeper.effects().discard();
        let reason = keeper.ended(reason);
        // Like a reply, the end of the process must wait until the state is stored. Keep the
        // unanswered calls until then, so that they fail with the exit reason.
        let _unanswered = DroppedReplies::take();
        poll_fn(|cx| keeper.effects().poll_released(cx)).await;
        let last_casts = poll_fn(|cx| keeper.effects().poll_sent(cx));
        let _sent_later = Box::pin(timeout(LAST_CASTS_TIMEOUT, last_casts)).await;
        reason
    })
}

async fn open(
    server: &dyn StartingServer,
    location: StateLocation,
    effects: &Arc<Effects>,
) -> Result<Opened, ExitReason> {
    match server.node().extension::<Installed>() {
        Some(installed) => installed.durability.open(server, location, effects).await,
        None => Err(ExitReason::error(StoreError::NoStore)),
    }
}
