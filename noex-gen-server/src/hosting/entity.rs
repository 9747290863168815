//! What noex-placement needs to run a server as an entity. This is not part of the public API.

use std::any::Any;
use std::future::ready;
use std::num::NonZeroUsize;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use noex_core::call::Inbound;
use noex_core::id::{EncodedKey, KeyedId};
use noex_core::process::{SpawnOptions, Unstarted};
use noex_core::runtime::sleep;
use noex_core::{CallError, ExitReason, LocalNode, Pid, ReplyTo, Target};
use serde::{Deserialize, Serialize};

use crate::calls::enveloped::answer_absent;
use crate::durable::{self, BeforeLoop, StateLocation, erase_args};
use crate::hosting::any_hook::AnyHook;
use crate::hosting::moving::State;
pub use crate::hosting::server_process::{Queued, ServerProcess};
use crate::hosting::start_watch::{NotStarted, watch};
use crate::inspect::process_type;
use crate::lifecycle::ending::{ExitHook, Phase};
use crate::run::events::{Events, NoEvents};
pub use crate::run::request::{protocol_id, protocol_of};
use crate::run::server_loop::{ServerLoop, run_loop};
use crate::run::storage::{Boxed, Handlers, Held, InitArgs, Inline, by_size};
use crate::{Accepted, Address, Context, Dest, Flow, GenServer, HolderChange, Request};

/// How long a call waits before it is sent again, after another node did not accept it.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// The address of an entity.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not the address of an entity",
    note = "`if_exists` is for entities, as in `Wallet::of(key).balance().if_exists()`"
)]
pub trait EntityDest {}

impl<D: EntityDest + ?Sized> EntityDest for &D {}

/// Creates the process of an entity, with `host` as its parent.
pub fn create<S: GenServer>(
    node: &LocalNode,
    host: Pid,
    key: EncodedKey,
    mailbox_capacity: NonZeroUsize,
) -> Unstarted<Request<S>> {
    let mut options = SpawnOptions::default()
        .link(host)
        .capacity(mailbox_capacity);
    options.process_type = process_type::<S>();
    node.create_keyed(options, Some(key))
}

/// Runs a server in `process`. Messages wait in the mailbox until the server has its state. Without
/// a `state`, `init` runs with the result of `args`, for at most `limit`.
pub fn start<S, O, A>(
    process: Unstarted<Request<S>>,
    state: Option<State>,
    args: A,
    limit: Duration,
    hook: O,
) where
    S: GenServer,
    O: ExitHook,
    A: FnOnce() -> Result<S::Args, ExitReason> + Send + 'static,
{
    let start: Start<S, O, A> = const {
        if S::OWN_EVENTS.is_some() {
            |process, state, args, limit, hook| {
                let StartWithEvents::Plain(start) = start_with_events::<S>() else {
                    unreachable!("the entity is not durable")
                };
                start(process, state, Box::new(args), limit, AnyHook::new(hook));
            }
        } else {
            start_for::<S, O, A, NoEvents>()
        }
    };
    start(process, state, args, limit, hook);
}

type Start<S, O, A> = fn(Unstarted<Request<S>>, Option<State>, A, Duration, O);
type StartDurable<S, O> = fn(Unstarted<Request<S>>, StateLocation, DurableArgs, Duration, O);

/// The function that makes the arguments of `init`.
type MakeArgs<A> = Box<dyn FnOnce() -> Result<A, ExitReason> + Send>;
type DurableArgs = MakeArgs<Box<dyn Any + Send>>;

/// The function that starts a server with events as an entity.
pub(crate) enum StartWithEvents<S: GenServer> {
    Plain(Start<S, AnyHook, MakeArgs<S::Args>>),
    Durable(StartDurable<S, AnyHook>),
}

impl<S: GenServer> StartWithEvents<S> {
    pub(crate) const fn of<E: Events<S>>() -> Self {
        if durable::is_durable::<S>() {
            Self::Durable(start_durable_with::<S, AnyHook, E>)
        } else {
            Self::Plain(start_for::<S, AnyHook, MakeArgs<S::Args>, E>())
        }
    }
}

fn start_with_events<S: GenServer>() -> StartWithEvents<S> {
    let start = const {
        match S::OWN_EVENTS {
            Some(events) => Some(events.start_entity),
            None => None,
        }
    };
    start.expect("the server has events")
}

/// Selects the function that starts an entity that is not durable. Call it in a `const` block.
const fn start_for<S, O, A, E>() -> Start<S, O, A>
where
    S: GenServer,
    O: ExitHook,
    A: FnOnce() -> Result<S::Args, ExitReason> + Send + 'static,
    E: Events<S>,
{
    by_size::<S, Start<S, O, A>>(
        start_with::<S, O, A, S, Inline, E>,
        start_with::<S, O, A, Box<S>, Inline, E>,
        start_with::<S, O, A, Box<S>, Boxed, E>,
    )
}

fn start_with<S, O, A, P, H, E>(
    process: Unstarted<Request<S>>,
    state: Option<State>,
    args: A,
    limit: Duration,
    hook: O,
) where
    S: GenServer,
    O: ExitHook,
    A: FnOnce() -> Result<S::Args, ExitReason> + Send + 'static,
    P: Held<S>,
    H: Handlers<S>,
    E: Events<S>,
{
    Accepted::<S>::register_all();
    process.start(|receiver| {
        let mut server = ServerLoop::new(receiver, hook);
        server.cx.announce_start();
        // Boxed, because the process would otherwise keep this space for as long as it runs.
        Box::pin(async move {
            if let Some(after) = server.hook.idle_timeout() {
                server.cx.set_idle_timeout(Some(after));
            }

            let state = match state.and_then(|state| state.into_value(&server.cx)) {
                Some(state) => Ok(P::from_box(server.resume(state))),
                None if answer_absent(&**server.cx.process()) => Err(NotStarted::NOT_NEEDED),
                None => {
                    let process = Arc::clone(server.cx.process());
                    let mut state = None;
                    let outcome = {
                        let init: Init<'_> = pin!(async {
                            let args = InitArgs::new(args()?);
                            state = Some(P::create(args, &mut server.cx).await?);
                            Ok(())
                        });
                        watch(&*process, &server.hook, Phase::Init, Some(limit), init).await
                    };
                    match outcome {
                        Ok(()) => Ok(state.expect("`init` has returned it")),
                        Err(not_started) => Err(not_started),
                    }
                }
            };

            match state {
                Ok(state) => Ok(run_loop::<S, O, P, H, E>(server, state)),
                Err(not_started) => Err(server.give_up(not_started)),
            }
        })
    });
}

/// A future that runs `init` and keeps its result, independent of the type of the server.
type Init<'a> = Pin<&'a mut (dyn Future<Output = Result<(), ExitReason>> + Send + 'a)>;

/// Like [`start`], for a durable server. `init` only runs if the store has no state.
pub fn start_durable<S: GenServer, O: ExitHook>(
    process: Unstarted<Request<S>>,
    location: StateLocation,
    args: impl FnOnce() -> Result<S::Args, ExitReason> + Send + 'static,
    limit: Duration,
    hook: O,
) {
    let start: StartDurable<S, O> = const {
        if S::OWN_EVENTS.is_some() {
            |process, location, args, limit, hook| {
                let StartWithEvents::Durable(start) = start_with_events::<S>() else {
                    unreachable!("the entity is durable")
                };
                start(process, location, args, limit, AnyHook::new(hook));
            }
        } else {
            start_durable_with::<S, O, NoEvents>
        }
    };
    let args = Box::new(move || args().map(InitArgs::new).map(erase_args));
    start(process, location, args, limit, hook);
}

fn start_durable_with<S: GenServer, O: ExitHook, E: Events<S>>(
    process: Unstarted<Request<S>>,
    location: StateLocation,
    args: DurableArgs,
    limit: Duration,
    hook: O,
) {
    Accepted::<S>::register_all();
    process.start(|receiver| {
        let idle_timeout = hook.idle_timeout();
        let server = Box::new(BeforeLoop::<S, O, E>::new(receiver, hook));
        durable::start_entity(server, location, args, idle_timeout, limit)
    });
}

/// Returns the target that sends encoded messages for the entity `id` to the entity table of
/// `node`, which routes them.
#[must_use]
#[inline]
pub fn table_target(node: &LocalNode, id: &KeyedId) -> Target {
    Target::Keyed {
        node: node.creation(),
        id: Arc::new(id.clone()),
    }
}

/// Implements [`Dest::holder_change`] for entities. A call that a process of this node has refused
/// is retried at once, because the entity table already knows the new destination. Other calls are
/// retried after a delay.
#[must_use]
pub fn retry(refused_by: Option<Pid>) -> HolderChange {
    match refused_by {
        Some(_) => Box::pin(ready(())),
        None => Box::pin(sleep(RETRY_DELAY)),
    }
}

/// Returns the pid of an entity, after it has handled all earlier messages. If there is a `stop`
/// reason, the entity then stops, and only answers once it has run `terminate`.
///
/// # Errors
/// See [`Call`](crate::Call).
pub async fn locate(
    id: &KeyedId,
    stop: Option<ExitReason>,
    timeout: Duration,
) -> Result<Pid, CallError> {
    AnyEntity::call(id, |reply| Locate { stop, reply })
        .timeout(timeout)
        .await
}

/// A call that asks an entity for its pid, and can also stop it. The message loop answers it
/// without running a handler.
#[derive(Serialize, Deserialize)]
pub(crate) struct Locate {
    pub(crate) stop: Option<ExitReason>,
    pub(crate) reply: ReplyTo<Pid>,
}

/// Answers a [`Locate`] for the entity `pid`, unless it asks for a stop. Such a request is returned
/// with its reason.
pub(crate) fn answer_locate(inbound: Inbound, pid: Pid) -> Option<(ExitReason, ReplyTo<Pid>)> {
    // If decoding fails, the caller receives the error.
    let Locate { stop, reply } = inbound.decode().ok()?;
    let Some(reason) = stop else {
        reply.send(pid);
        return None;
    };
    Some((reason, reply))
}

/// A placeholder server type for sending [`Locate`] to an entity of any type. There are no servers
/// of this type.
pub(crate) enum AnyEntity {}

impl GenServer for AnyEntity {
    type Args = Self;
    type Call = Locate;
    type Cast = ();

    async fn init(never: Self, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        match never {}
    }

    async fn handle_call(&mut self, _call: Locate, _cx: &mut Context<Self>) -> Flow {
        match *self {}
    }

    fn protocol() -> &'static str {
        "noex.entity"
    }
}

impl Dest<AnyEntity> for KeyedId {
    fn resolve(&self) -> Result<Address<AnyEntity>, CallError> {
        let node = LocalNode::current().ok_or(CallError::NoNode)?;
        let target = table_target(&node, self);
        Ok(Address::Remote { node, target })
    }

    fn can_move(&self) -> bool {
        true
    }

    fn holder_change(&self, _error: &CallError, refused_by: Option<Pid>) -> Option<HolderChange> {
        Some(retry(refused_by))
    }
}
