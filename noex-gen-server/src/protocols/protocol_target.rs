//! `ProtocolTarget`: a server of this node that accepts a protocol, independent of its type.

use std::any::{Any, TypeId};
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;

use noex_core::call::{CallEdge, CallGuard};
use noex_core::mailbox::RoomClaim;
use noex_core::process::Process;
use noex_core::sorted::SortedMap;
use noex_core::{CallError, LocalNode, Pid};
use parking_lot::RwLock;

use super::{Accepts, Protocol};
use crate::calls::{self, AnyUnqueued, Unqueued};
use crate::durable::BoxFuture;
use crate::run::explorer_hooks::announce_sent_cast;
use crate::{Address, CastError, Dest, GenServer, Request, ServerRef, casts};

/// How a target was found. Only a message to a name follows a mailbox that its supervisor keeps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FoundBy {
    Pid,
    Name,
}

/// A cast of the type `C` that waits for room.
pub(super) type WaitingCast<C> = BoxFuture<'static, Result<(), CastError<C>>>;

/// A server of this node that accepts the protocol `P`, independent of its type. Messages are
/// queued as messages of the server's own type, without encoding or boxing them.
pub(super) trait ProtocolTarget<P: Protocol + ?Sized>: Send + Sync {
    fn node(&self) -> &LocalNode;
    /// Returns the caller (the current process) and the callee (this server) of a call, for
    /// deadlock detection.
    fn edge(&self) -> CallEdge;
    /// Queues a call. Returns the request if it has to wait for room in the mailbox.
    fn call(
        &self,
        call: P::Call,
        guard: CallGuard,
        by: FoundBy,
        can_wait: bool,
    ) -> Result<Option<Box<dyn AnyUnqueued>>, CallError>;
    fn cast(&self, cast: P::Cast, by: FoundBy) -> Result<(), CastError<P::Cast>>;
    /// Like [`cast`](Self::cast), for one of several attempts, so it is neither counted nor
    /// announced. With a `cx`, a cast that finds no room gets a `claim`, and is woken at its turn.
    fn try_cast(
        &self,
        cast: P::Cast,
        claim: &mut Option<RoomClaim>,
        cx: Option<&Context<'_>>,
    ) -> Result<(), CastError<P::Cast>>;
    /// Holds a cast sent by a durable server until the sender's state is stored.
    fn hold_cast(self: Arc<Self>, cast: P::Cast, by: FoundBy) -> Result<(), CastError<P::Cast>>;
    fn cast_wait(
        self: Arc<Self>,
        cast: P::Cast,
        timeout: Duration,
        by: FoundBy,
    ) -> WaitingCast<P::Cast>;
}

impl<P: Protocol + ?Sized, S: Accepts<P>> ProtocolTarget<P> for Process<Request<S>> {
    fn node(&self) -> &LocalNode {
        self.node()
    }

    fn edge(&self) -> CallEdge {
        CallEdge::to(self)
    }

    fn call(
        &self,
        call: P::Call,
        guard: CallGuard,
        by: FoundBy,
        can_wait: bool,
    ) -> Result<Option<Box<dyn AnyUnqueued>>, CallError> {
        let Some(request) = calls::push(self, S::wrap_call(call), guard, can_wait) else {
            return Ok(None);
        };
        let process = match self.node().find(self.pid()) {
            Ok(process) => process,
            Err(_ended) => successor(self, by).ok_or(CallError::NoProcess)?,
        };
        let mut unqueued = Unqueued::boxed(process, request);
        if by == FoundBy::Name {
            unqueued.follow_name();
        }
        Ok(Some(unqueued))
    }

    fn cast(&self, cast: P::Cast, by: FoundBy) -> Result<(), CastError<P::Cast>> {
        let cast = S::wrap_cast(cast);
        announce_sent_cast::<S>(&cast);
        match casts::push(self, cast) {
            Ok(()) => Ok(()),
            Err(error) => cast_again(self, error, by).map_err(unwrap_error::<P, S>),
        }
    }

    fn try_cast(
        &self,
        cast: P::Cast,
        claim: &mut Option<RoomClaim>,
        cx: Option<&Context<'_>>,
    ) -> Result<(), CastError<P::Cast>> {
        let pushed = casts::try_push(self, S::wrap_cast(cast), claim, cx);
        match pushed.map_err(unwrap_error::<P, S>) {
            // Only a pool makes attempts, and it finds its workers by their names.
            Err(CastError::NoProcess(cast)) => match self.successor() {
                Some(next) => ProtocolTarget::<P>::try_cast(&*next, cast, claim, cx),
                None => Err(CastError::NoProcess(cast)),
            },
            outcome => outcome,
        }
    }

    fn hold_cast(self: Arc<Self>, cast: P::Cast, by: FoundBy) -> Result<(), CastError<P::Cast>> {
        S::cast(Found(ServerRef::local(self), by), S::wrap_cast(cast)).map_err(unwrap_error::<P, S>)
    }

    fn cast_wait(
        self: Arc<Self>,
        cast: P::Cast,
        timeout: Duration,
        by: FoundBy,
    ) -> WaitingCast<P::Cast> {
        let to = Found(ServerRef::local(self), by);
        let waiting = S::cast_wait(to, S::wrap_cast(cast)).timeout(timeout);
        Box::pin(async move { waiting.await.map_err(unwrap_error::<P, S>) })
    }
}

/// The address of a target.
struct Found<S: GenServer>(ServerRef<S>, FoundBy);

impl<S: GenServer> Dest<S> for Found<S> {
    fn resolve(&self) -> Result<Address<S>, CallError> {
        self.0.resolve()
    }

    fn as_local(&self) -> Option<&Arc<Process<Request<S>>>> {
        self.0.as_local()
    }

    fn is_process(&self) -> bool {
        self.1 == FoundBy::Pid
    }
}

fn successor<M: Send + 'static>(process: &Process<M>, by: FoundBy) -> Option<Arc<Process<M>>> {
    match by {
        FoundBy::Name => process.successor(),
        FoundBy::Pid => None,
    }
}

/// Sends a cast that `process` has refused to its successor, if it has one.
#[cold]
fn cast_again<S: GenServer>(
    process: &Process<Request<S>>,
    error: CastError<S::Cast>,
    by: FoundBy,
) -> Result<(), CastError<S::Cast>> {
    if matches!(error, CastError::NoProcess(_))
        && let Some(next) = successor(process, by)
    {
        return casts::send_routed(&Found(ServerRef::local(next), by), error.into_message());
    }
    Err(error)
}

fn unwrap_error<P: Protocol + ?Sized, S: Accepts<P>>(
    error: CastError<S::Cast>,
) -> CastError<P::Cast> {
    let cause = error.cause();
    let cast = S::unwrap_cast(error.into_message());
    CastError::of(cast.expect("unwrap_cast reverses wrap_cast"), cause)
}

/// The [`Finders`] of each protocol, by the type of the protocol. They depend only on the types in
/// the program, so all nodes of the program share them, and none is ever removed.
static PROTOCOLS: RwLock<SortedMap<TypeId, Arc<dyn Any + Send + Sync>>> =
    RwLock::new(SortedMap::new());

/// Functions that find a server by its pid: one for each server type that accepts the protocol and
/// was started.
type Finders<P> = Vec<(TypeId, Finder<P>)>;
type Finder<P> = fn(&LocalNode, Pid) -> Option<Arc<dyn ProtocolTarget<P>>>;

/// Registers `S` as a server type that accepts `P`.
pub(super) fn register<P: Protocol + ?Sized, S: Accepts<P>>() {
    let server = TypeId::of::<S>();
    let is_registered = |finders: &Finders<P>| finders.iter().any(|(known, _)| *known == server);
    if finders::<P>().is_some_and(|finders| is_registered(&finders)) {
        return;
    }
    let mut protocols = PROTOCOLS.write();
    let mut finders = protocols
        .remove(&TypeId::of::<P>())
        .and_then(|finders| finders.downcast::<Finders<P>>().ok())
        .map(Arc::unwrap_or_clone)
        .unwrap_or_default();
    if !is_registered(&finders) {
        finders.push((server, find_as::<P, S>));
    }
    protocols.insert(TypeId::of::<P>(), Arc::new(finders));
}

/// Returns the process `pid` of `node`, if its server type accepts `P`.
pub(super) fn find<P: Protocol + ?Sized>(
    node: &LocalNode,
    pid: Pid,
) -> Option<Arc<dyn ProtocolTarget<P>>> {
    let finders = finders::<P>()?;
    finders.iter().find_map(|(_, finder)| finder(node, pid))
}

/// Returns the finders of the protocol `P`. The caller runs them without the lock of [`PROTOCOLS`],
/// because a finder may drop the last reference to a process.
fn finders<P: Protocol + ?Sized>() -> Option<Arc<Finders<P>>> {
    let finders = PROTOCOLS.read().get(&TypeId::of::<P>()).cloned();
    finders?.downcast().ok()
}

fn find_as<P: Protocol + ?Sized, S: Accepts<P>>(
    node: &LocalNode,
    pid: Pid,
) -> Option<Arc<dyn ProtocolTarget<P>>> {
    let process = node.find::<Request<S>>(pid).ok()?;
    Some(process)
}
