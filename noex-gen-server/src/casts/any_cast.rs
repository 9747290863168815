//! `AnyCast`: a cast and its address, for code that does not know the type of its server.

use std::any::type_name;
use std::sync::Arc;
use std::task::{Context, Poll};

use noex_core::inspect::MessageKind;
use noex_core::mailbox::{PushError, RoomClaim};
use noex_core::process::Process;
use noex_core::{CallError, Encoded, LocalNode, Target, TraceContext, codec};

use super::Queueing;
use crate::calls::any_dest::{AnyDest, Erased};
use crate::calls::stats::variant_name;
use crate::durable::is_durable;
use crate::hosting::entity::table_target;
use crate::hosting::holding_address::Unplaced;
use crate::run::explorer_hooks::announce_refused_cast;
use crate::run::request::{Plain, protocol_of};
use crate::{Address, CastError, Dest, GenServer, Request};

/// The steps of a cast that need the type of its server. If a step fails, the cast keeps its message.
pub(crate) trait AnyCast {
    fn to(&self) -> &dyn AnyDest;

    /// Finds the server. If it is a process of this node, the cast remembers it.
    fn route(&mut self) -> Result<Place, CallError>;

    /// Returns the process that [`route`](Self::route) has found.
    fn process(&self) -> &dyn AnyProcess;

    /// Replaces that process with the one that has taken over its mailbox. Returns `false` if there
    /// is none.
    fn turn_to_successor(&mut self) -> bool;

    /// Queues the message for that process.
    fn push(&mut self, how: Push<'_, '_>) -> Result<(), PushError<()>>;

    /// Leaves the message with a table. No limit refuses a cast that `is_accepted`.
    fn leave_with(&mut self, entity: &Unplaced, is_accepted: bool) -> Result<(), CallError>;

    /// Returns the id of the server's protocol.
    fn protocol_id(&self) -> u64;

    fn encode(&self, into: &mut Encoded, node: &LocalNode, to: &Target) -> Result<(), CallError>;

    /// Takes the message, together with an address that can be used later: the name, if it can move,
    /// and otherwise `place`.
    fn take_owned(
        &mut self,
        place: Result<Place, CallError>,
    ) -> Result<Box<dyn OwnedCast>, CallError>;

    fn count_refused(&self);

    /// Returns the name of the server's protocol.
    fn protocol(&self) -> &'static str;

    /// If the server is durable, returns the names of the message and of the server's type.
    fn durable_names(&self) -> Option<(&'static str, &'static str)>;
}

impl dyn AnyCast + '_ {
    /// Like [`route`](AnyCast::route). A cast with `if_exists` goes to the table of its entity, which
    /// starts no process before the message is in the mailbox.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn place(&mut self, if_exists: bool) -> Result<Place, CallError> {
        if if_exists && let Some(id) = self.to().as_entity() {
            let node = self.to().route_encoded()?.node;
            let target = table_target(&node, id);
            return Ok(Place::Remote { node, target });
        }
        self.route()
    }

    /// Returns the message for another node, without its payload.
    // Inlined, the message is built in place. A copy of it would wait for the writes to its fields.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn empty_message(&self) -> Encoded {
        let order = self.to().order();
        let mut encoded = Encoded::empty(self.protocol_id(), None);
        encoded.flow.order = order;
        encoded
    }

    /// Called if the mailbox is sealed. Returns `true` if the cast has found the process that has
    /// kept the mailbox and the name.
    #[cold]
    pub(crate) fn follow_name(&mut self) -> bool {
        self.to().follows_kept_mailbox() && self.turn_to_successor()
    }
}

/// Like [`Address`], without the process.
pub(crate) enum Place {
    Local,
    Remote { node: LocalNode, target: Target },
    Unplaced(Unplaced),
}

/// What happens if the mailbox is full.
pub(crate) enum Push<'a, 'b> {
    /// The message is refused.
    Now,
    /// The message is refused, and this task is woken at the turn of its claim.
    OrWait(&'a mut Option<RoomClaim>, &'a Context<'b>),
    /// The message is queued all the same.
    Accepted,
}

/// The receiver of a cast on this node.
pub(crate) trait AnyProcess {
    fn node(&self) -> &LocalNode;
    fn is_current(&self) -> bool;
    /// Whether the server is stopping or has ended, and takes no cast of the running code.
    fn refuses_cast(&self) -> bool;
    fn is_refusing(&self) -> bool;
    fn is_last_place_claimed(&self) -> bool;
    fn claim_room(&self) -> RoomClaim;
}

impl<M: Send + 'static> AnyProcess for Process<M> {
    fn node(&self) -> &LocalNode {
        self.node()
    }

    fn is_current(&self) -> bool {
        self.is_current()
    }

    fn refuses_cast(&self) -> bool {
        self.mailbox().refuses_cast()
    }

    fn is_refusing(&self) -> bool {
        self.mailbox().is_refusing()
    }

    fn is_last_place_claimed(&self) -> bool {
        self.mailbox().is_last_place_claimed()
    }

    fn claim_room(&self) -> RoomClaim {
        self.mailbox().claim_room()
    }
}

/// A cast that owns its address.
pub(crate) trait OwnedCast: Send {
    /// See [`Queueing::poll`].
    fn poll(&mut self, state: &mut Queueing, cx: &mut Context<'_>) -> Poll<Result<(), CallError>>;
}

/// A cast that is not queued yet.
pub(super) struct Outgoing<S: GenServer> {
    /// `None` after it was moved to a mailbox or a table, or held by a durable server.
    message: Option<S::Cast>,
    /// The process of this node that was found last.
    process: Option<Arc<Process<Request<S>>>>,
}

impl<S: GenServer> Outgoing<S> {
    pub(super) const fn new(message: S::Cast) -> Self {
        Self {
            message: Some(message),
            process: None,
        }
    }

    #[inline]
    pub(super) fn to<'a>(&'a mut self, to: &'a dyn Dest<S>) -> impl AnyCast {
        Addressed {
            to: Erased::new(to),
            outgoing: self,
        }
    }

    /// Converts an address. If it is a process of this node, remembers that.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn place_of(
        &mut self,
        address: Result<Address<S>, CallError>,
    ) -> Result<Place, CallError> {
        match address {
            Ok(Address::Local(process)) => {
                self.process = Some(process);
                Ok(Place::Local)
            }
            Ok(Address::Remote { node, target }) => Ok(Place::Remote { node, target }),
            Ok(Address::Unplaced(entity)) => Ok(Place::Unplaced(entity)),
            Err(error) => Err(error),
        }
    }

    /// Returns `true` if `process` has taken the message at once.
    #[inline]
    pub(super) fn try_push(&mut self, process: &Process<Request<S>>) -> bool {
        let pushed = push_in_turn(process, self.take());
        self.keep_refused(pushed).is_ok()
    }

    /// Returns the message to its sender.
    pub(super) fn refused(&mut self, error: CallError) -> CastError<S::Cast> {
        announce_refused_cast(type_name::<S>, &error);
        CastError::of(self.take(), error)
    }

    #[inline]
    fn take(&mut self) -> S::Cast {
        self.message.take().expect("the cast is not finished")
    }

    #[inline]
    fn keep_refused(
        &mut self,
        pushed: Result<(), PushError<Request<S>>>,
    ) -> Result<(), PushError<()>> {
        let (request, error) = match pushed {
            Ok(()) => return Ok(()),
            Err(PushError::Full(request)) => (request, PushError::Full(())),
            Err(PushError::Closed(request)) => (request, PushError::Closed(())),
        };
        self.message = Some(into_cast(request));
        Err(error)
    }

    #[inline]
    pub(super) fn message(&self) -> &S::Cast {
        match &self.message {
            Some(message) => message,
            None => unreachable!("the cast is not finished"),
        }
    }

    #[inline]
    fn process(&self) -> &Arc<Process<Request<S>>> {
        match &self.process {
            Some(process) => process,
            None => unreachable!("the cast has found a process"),
        }
    }
}

struct Addressed<'a, S: GenServer> {
    to: Erased<'a, S>,
    outgoing: &'a mut Outgoing<S>,
}

impl<S: GenServer> AnyCast for Addressed<'_, S> {
    #[inline]
    fn to(&self) -> &dyn AnyDest {
        &self.to
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn route(&mut self) -> Result<Place, CallError> {
        self.outgoing.place_of(self.to.0.route())
    }

    fn process(&self) -> &dyn AnyProcess {
        &**self.outgoing.process()
    }

    fn turn_to_successor(&mut self) -> bool {
        let Some(successor) = self.outgoing.process().successor() else {
            return false;
        };
        self.outgoing.process = Some(successor);
        true
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn push(&mut self, how: Push<'_, '_>) -> Result<(), PushError<()>> {
        let message = self.outgoing.take();
        let process = self.outgoing.process();
        let pushed = match how {
            Push::Now => push_request(process, message),
            Push::OrWait(claim, cx) => {
                process.poll_push(MessageKind::Cast, request_of(message), claim, cx)
            }
            Push::Accepted => process.mailbox().push_accepted(request_of(message)),
        };
        self.outgoing.keep_refused(pushed)
    }

    fn leave_with(&mut self, entity: &Unplaced, is_accepted: bool) -> Result<(), CallError> {
        let Err((message, error)) = entity.hold_cast::<S>(self.outgoing.take(), is_accepted) else {
            return Ok(());
        };
        self.outgoing.message = Some(message);
        Err(error)
    }

    #[inline]
    fn protocol_id(&self) -> u64 {
        protocol_of::<S>()
    }

    #[inline]
    fn encode(&self, into: &mut Encoded, node: &LocalNode, to: &Target) -> Result<(), CallError> {
        codec::encode_into(into, node, to, self.outgoing.message())
    }

    fn take_owned(
        &mut self,
        place: Result<Place, CallError>,
    ) -> Result<Box<dyn OwnedCast>, CallError> {
        let to = match self.to.0.to_boxed() {
            Some(name) => name,
            None => Box::new(Resolved {
                place: place?,
                process: self.outgoing.process.take(),
            }),
        };
        let outgoing = Outgoing::new(self.outgoing.take());
        Ok(Box::new(Owned { to, outgoing }))
    }

    fn count_refused(&self) {
        S::COUNT_REFUSED_CAST();
    }

    fn protocol(&self) -> &'static str {
        S::protocol()
    }

    fn durable_names(&self) -> Option<(&'static str, &'static str)> {
        if const { is_durable::<S>() } {
            return Some((variant_name(self.outgoing.message()), type_name::<S>()));
        }
        None
    }
}

struct Owned<S: GenServer> {
    to: Box<dyn Dest<S> + Send + Sync>,
    outgoing: Outgoing<S>,
}

impl<S: GenServer> OwnedCast for Owned<S> {
    fn poll(&mut self, state: &mut Queueing, cx: &mut Context<'_>) -> Poll<Result<(), CallError>> {
        state.poll(&mut self.outgoing.to(&*self.to), cx)
    }
}

/// An address that stays where it was found.
struct Resolved<S: GenServer> {
    place: Place,
    process: Option<Arc<Process<Request<S>>>>,
}

impl<S: GenServer> Dest<S> for Resolved<S> {
    fn resolve(&self) -> Result<Address<S>, CallError> {
        Ok(match (&self.place, &self.process) {
            (Place::Local, Some(process)) => Address::Local(Arc::clone(process)),
            (Place::Local, None) => unreachable!("the cast has found a process"),
            (Place::Unplaced(entity), _) => Address::Unplaced(entity.clone()),
            (Place::Remote { node, target }, _) => Address::Remote {
                node: node.clone(),
                target: target.clone(),
            },
        })
    }
}

#[cfg_attr(not(debug_assertions), inline(always))]
pub(super) fn push_request<S: GenServer>(
    process: &Process<Request<S>>,
    message: S::Cast,
) -> Result<(), PushError<Request<S>>> {
    let mailbox = process.mailbox();
    match TraceContext::current() {
        None => mailbox.push_with(MessageKind::Cast, || Request::Cast(message)),
        trace => Request::cast(message, trace).push_traced(MessageKind::Cast, mailbox),
    }
}

/// Like [`push_request`], for a cast that can wait, and so overtakes no waiting sender.
#[cfg_attr(not(debug_assertions), inline(always))]
pub(super) fn push_in_turn<S: GenServer>(
    process: &Process<Request<S>>,
    message: S::Cast,
) -> Result<(), PushError<Request<S>>> {
    let mailbox = process.mailbox();
    if mailbox.may_be_claimed() {
        mailbox.push_in_turn(MessageKind::Cast, request_of(message), None)
    } else {
        push_request(process, message)
    }
}

pub(super) fn request_of<S: GenServer>(message: S::Cast) -> Request<S> {
    Request::cast(message, TraceContext::current())
}

pub(crate) fn into_cast<S: GenServer>(request: Request<S>) -> S::Cast {
    match request.into_plain() {
        Plain::Cast(message) => message,
        Plain::Call(..) => {
            unreachable!("a mailbox returns the request that it refused")
        }
    }
}
