//! What noex-placement needs to run a server as an entity. This is not part of the public API.

use std::fmt;
use std::future::{Future, ready};
use std::sync::Arc;
use std::time::Duration;

use noex_core::id::EntityId;
use noex_core::mailbox::{Incoming, Info};
use noex_core::process::{Inbox, Process, SpawnOptions, Unstarted, drop_contained};
use noex_core::{CallError, ExitReason, LocalNode, Pid, ReplyTo, Target};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::durable::{self, Place};
use crate::inspect::process_type;
use crate::moving::{FirstState, StopRequest};
pub use crate::request::protocol_of;
use crate::run::{ServerLoop, run_loop};
use crate::{Accepted, Address, Context, Dest, Flow, GenServer, HolderChange, Request};

/// How long a call waits before it is sent again, after another node did not accept it.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// A hook that is called within the process of a server when the server ends. If the process is
/// killed, or panics outside of a handler, the hook is dropped without being called.
pub trait ExitHook<S: GenServer>: Send + 'static {
    /// The server stops when it has handled no message for this long.
    const IDLE_TIMEOUT: Option<Duration>;

    /// Called after the state of the server was dropped.
    fn ended(&self, reason: &ExitReason, unhandled: &mut Unhandled<'_, S>);
}

/// Servers that are not entities have no hook.
impl<S: GenServer> ExitHook<S> for () {
    const IDLE_TIMEOUT: Option<Duration> = None;

    fn ended(&self, _reason: &ExitReason, _unhandled: &mut Unhandled<'_, S>) {}
}

/// The messages that are left when a server ends.
pub struct Unhandled<'a, S: GenServer> {
    pub(crate) process: &'a Process<Request<S>>,
    pub(crate) inbox: &'a mut Inbox<Request<S>>,
    pub(crate) items: Vec<Incoming<Request<S>>>,
}

impl<'a, S: GenServer> Unhandled<'a, S> {
    /// Returns the process that ends.
    #[must_use]
    pub const fn process(&self) -> &'a Process<Request<S>> {
        self.process
    }

    /// Seals the mailbox, so that it refuses new messages, and takes all items out of it. Returns
    /// `true` if they include a call or a cast.
    pub fn take(&mut self) -> bool {
        self.items = self.inbox.take_all(self.process);
        self.items.iter().any(is_message)
    }

    /// Returns `true` if the items include the stop request sent by
    /// [`seal_and_stop`](crate::moving::seal_and_stop).
    #[must_use]
    pub fn has_stop_request(&self) -> bool {
        self.items.iter().any(is_stop_request)
    }

    /// Moves the messages to the mailbox of `next`, together with the stop request if there is one.
    pub fn pass_to(&mut self, next: &Process<Request<S>>) {
        if self.has_stop_request() {
            next.mailbox().seal();
        }
        let is_passed = |item: &mut _| is_message(item) || is_stop_request(item);
        for item in self.items.extract_if(.., is_passed) {
            next.mailbox().force_push(item);
        }
    }
}

impl<S: GenServer> Drop for Unhandled<'_, S> {
    fn drop(&mut self) {
        self.items.drain(..).for_each(drop_contained);
    }
}

impl<S: GenServer> fmt::Debug for Unhandled<'_, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Unhandled").field(&self.process).finish()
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

/// Creates the process of an entity, with `host` as its parent.
pub fn create<S: GenServer>(node: &LocalNode, host: Pid) -> Unstarted<Request<S>> {
    let mut options = SpawnOptions::default().link(host);
    options.process_type = process_type::<S>();
    node.create_leased(options)
}

/// Runs a server in `process`. Messages wait in the mailbox until the server has its state.
pub fn start<S: GenServer, O: ExitHook<S>>(
    process: Unstarted<Request<S>>,
    first: impl Future<Output = Result<FirstState<S, S::Args>, ExitReason>> + Send + 'static,
    hook: O,
) {
    Accepted::<S>::register_all();
    // Boxed, because the process would otherwise keep the space for this future as long as it runs.
    process.start(|receiver| {
        Box::pin(async move {
            let mut server = ServerLoop::new(receiver);
            if O::IDLE_TIMEOUT.is_some() {
                server.cx.set_idle_timeout(O::IDLE_TIMEOUT);
            }
            let state = match first.await {
                Ok(FirstState::New(args)) => S::init(args, &mut server.cx).await,
                Ok(FirstState::Moved(state)) => Ok(server.resume(*state)),
                Err(reason) => Err(reason),
            };
            match state {
                Ok(state) => Ok(run_loop(server, state, hook)),
                Err(reason) => Err(server.end(reason, &hook)),
            }
        })
    });
}

/// Like [`start`], for a durable server. `first` is only used if the store has no state.
pub fn start_durable<S: GenServer, O: ExitHook<S>>(
    process: Unstarted<Request<S>>,
    place: Place,
    first: impl Future<Output = Result<FirstState<S, S::Args>, ExitReason>> + Send + 'static,
    hook: O,
) {
    Accepted::<S>::register_all();
    process.start(|receiver| {
        Box::pin(async move {
            let server = ServerLoop::new(receiver);
            server.cx.set_idle_timeout(O::IDLE_TIMEOUT);
            durable::start(server, place, first.await, hook).await
        })
    });
}

/// Returns an address that sends encoded messages for the entity `id` to the entity table of
/// `node`, which routes them.
#[must_use]
pub fn table_address<S: GenServer>(node: LocalNode, id: &EntityId) -> Address<S> {
    let target = Target::Entity {
        node: node.creation(),
        id: Arc::new(id.clone()),
    };
    Address::Remote { node, target }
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
/// reason, the entity then stops.
///
/// # Errors
/// See [`Call`](crate::Call).
pub async fn locate(
    id: &EntityId,
    stop: Option<ExitReason>,
    timeout: Duration,
) -> Result<Pid, CallError> {
    let call = AnyEntity::call(id, |reply| Locate { stop, reply });
    call.timeout(timeout).await
}

/// A call that asks an entity for its pid, and can also stop it. The message loop answers it
/// without running a handler.
#[derive(Serialize, Deserialize)]
pub(crate) struct Locate {
    pub(crate) stop: Option<ExitReason>,
    pub(crate) reply: ReplyTo<Pid>,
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

impl Dest<AnyEntity> for EntityId {
    fn resolve(&self) -> Result<Address<AnyEntity>, CallError> {
        let node = LocalNode::current().ok_or(CallError::NoNode)?;
        Ok(table_address(node, self))
    }

    fn can_move(&self) -> bool {
        true
    }

    fn holder_change(&self, _error: &CallError, refused_by: Option<Pid>) -> Option<HolderChange> {
        Some(retry(refused_by))
    }
}
