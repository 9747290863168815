//! The life cycle of a durable server: names, its state or `init`, the loop, and its last commit.

use std::any::Any;
use std::future::{poll_fn, ready};
use std::sync::Arc;
use std::time::Duration;

use noex_core::effects::Effects;
use noex_core::process::{Contained, DroppedReplies, Receiver};
use noex_core::{CallError, ExitReason, LocalNode, NodeLocal, Pid, effects};
use tokio::time::timeout;

use super::durability::Installed;
use super::location::key_of_name;
use super::stand_in::refuse_all;
use super::wake_up::take_wake_up;
use super::{BoxFuture, Home, Keeper, Opened, Registration, ServerType, StartingServer};
use super::{StateLocation, StoreError};
use crate::ending::{Cause, ExitHook, Phase};
use crate::run::{ServerLoop, StartArgs, run_loop};
use crate::starting::{NotStarted, watch};
use crate::versions::{self, EncodedState, Loaded, Storable};
use crate::wrapped::{self, Absent, Answer, RequestId};
use crate::{Accepted, Context, Flow, GenServer, Name, Request, StartError};

/// The text of the error with which held replies fail if the outcome of their commit is not known.
pub const UNCONFIRMED: &str = "the store has not confirmed the state";

/// How long an ending server waits for its remaining casts to be sent. The wait is limited because
/// their receivers may be moving, and may themselves be waiting for this server to move.
const LAST_CASTS_TIMEOUT: Duration = Duration::from_millis(100);

/// The message loop of a server, or of its stand-in.
type Running = BoxFuture<'static, ExitReason>;

/// Like [`serve`](crate::run::serve), for a durable server. Its first name is the key of its state.
pub(crate) fn serve_named<S: GenServer>(
    receiver: Receiver<Request<S>>,
    StartArgs {
        args,
        seat,
        names,
        ready,
    }: StartArgs<S>,
) -> impl Future<Output = Result<impl Future<Output = ExitReason> + Send, ExitReason>> + Send {
    let args = Contained::new(args);
    Accepted::<S>::register_all();
    let server = ServerLoop::new(receiver, ());
    versions::Catalog::note::<S>(server.cx.node());

    let mut host = None;
    if let Some(seat) = seat {
        host = server.cx.parent();
        seat.occupy(&server.cx);
    }
    let location = locate(&names, host);
    let registration = register(&server.cx, location.as_ref(), names);

    Box::pin(async move {
        let started: Result<Running, ExitReason> = match (registration.await, location) {
            (Registration::Refused(error, name), _) => {
                let refused = (StartError::of_name(&error, server.cx.pid()), Some(name));
                effects::immediately(|| ready.send(Err(NodeLocal(Box::new(refused)))));
                return Err(ExitReason::Normal);
            }
            (Registration::Barred(_), _) if server.cx.parent().is_some() => {
                drop(args);
                Ok(Box::pin(refuse_all(server)))
            }
            (Registration::Barred(reason), _) => {
                drop((server, args));
                Err(reason)
            }
            (Registration::Done, None) => {
                drop((server, args));
                Err(ExitReason::error(
                    "a durable server needs a name as the key of its state: add `.name(…)`",
                ))
            }
            (Registration::Done, Some(location)) => {
                start(server, location, Ok(args.into_inner()), None).await
            }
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
pub(crate) async fn start<S: GenServer, O: ExitHook<S>>(
    mut server: ServerLoop<S, O>,
    location: StateLocation,
    args: Result<S::Args, ExitReason>,
    init_timeout: Option<Duration>,
) -> Result<Running, ExitReason> {
    let process = Arc::clone(server.cx.process());
    let effects = Effects::new(Arc::clone(&process), UNCONFIRMED);

    let first_state = async {
        let args = Contained::new(args?);
        let opening = open(&server.cx, location, &effects);
        let state = match watch(&process, &server.hook, Phase::Load, None, opening).await {
            Ok(Opened::State(state)) => {
                drop(args);
                let state: Box<dyn Any> = state;
                server.resume(*state.downcast().expect("this server has loaded it"))
            }
            Ok(Opened::NoState) => {
                server.cx.announce_callback("init");
                let init = async { S::init(args.into_inner(), &mut server.cx).await };
                let state = watch(&process, &server.hook, Phase::Init, init_timeout, init).await?;
                server.cx.keeper().initialized(&state);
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
        match server.cx.save(&state, Flow::Continue)? {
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
    let keeper = Arc::clone(server.cx.keeper());
    Ok(until_stored(Box::pin(run_loop(server, state)), keeper))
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

impl<S: GenServer> StartingServer for Context<S> {
    fn server_type(&self) -> ServerType {
        ServerType::of::<S>()
    }

    fn node(&self) -> &LocalNode {
        self.process().node()
    }

    fn pid(&self) -> Pid {
        self.process().pid()
    }

    fn has_parent(&self) -> bool {
        self.parent().is_some()
    }

    fn attach(&self, keeper: Arc<dyn Keeper>) {
        let _attached_before = self.pending_work().keeper.set(keeper);
    }

    fn load(&self, stored: &EncodedState) -> Result<Loaded<dyn Storable>, CallError> {
        Ok(versions::load::<S>(stored)?.erase())
    }

    fn first_message(&self, may_have_receipts: bool) -> Absent {
        Absent::of(self.process(), may_have_receipts)
    }

    fn queued_ids(&self) -> Vec<RequestId> {
        wrapped::queued_ids(self.process(), None)
    }

    fn answer_first(&self, answer: Answer) {
        wrapped::answer_first(self.process(), answer);
    }

    fn take_wake_up(&self) -> bool {
        take_wake_up(self.process())
    }
}
