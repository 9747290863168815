//! `ProtocolRef`: a pid with the protocol that its server accepts.

use std::any::type_name;
use std::convert::Infallible;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::sync::Arc;

use noex_core::process::is_across_test_network;
use noex_core::{
    CallError, Creation, EventKind, ExitReason, LocalNode, NodeLocal, Pid, ReplyTo, effects, report,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::pool::PoolTarget;
use super::protocol_target::{FoundBy, ProtocolTarget};
use super::{Accepts, Protocol, ProtocolCall, ProtocolCastWait, protocol_target};
use crate::calls::stats::count_refused_cast;
use crate::casts::{TIMEOUT_DEFAULT, send_routed};
use crate::remote_watch::RemoteWatch;
use crate::run::request::protocol_id;
use crate::{CastError, Context, Flow, GenServer, ServerRef, Whereis};

/// How many holders of a name a message tries. A custom name could return ended processes forever.
const LOOKUPS_MAX: usize = 16;

/// A reference to a server of any type that accepts the protocol `P`.
///
/// The reference is cheap to clone, and is serialized as the server's pid. A reference created with
/// [`at`](Self::at) holds a name instead of a pid.
///
/// # Examples
/// ```
/// use noex::gen_server::ProtocolRef;
/// use noex::prelude::*;
///
/// #[noex::protocol]
/// trait Countable {
///     #[call]
///     fn count(&self) -> usize;
/// }
///
/// struct Basket(Vec<String>);
///
/// #[noex::server(implements(Countable))]
/// impl Basket {
///     fn init(items: Vec<String>) -> Self {
///         Self(items)
///     }
///
///     #[call]
///     fn count(&self) -> usize {
///         self.0.len()
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let basket = Basket::start(vec!["an egg".into()]).await?;
/// let countable = ProtocolRef::<dyn Countable>::from(&basket);
/// assert_eq!(countable.call(CountableCall::Count).await?, 1);
/// // The macro also generates a reference with a method for each message.
/// assert_eq!(CountableRef::from(&basket).count().await?, 1);
/// # Ok(())
/// # }
/// ```
///
/// # Performance
/// A message to a server on the same node costs one indirect call. The message is queued as the
/// server's own message type, and is neither encoded nor boxed.
///
/// A reference created from a local [`ServerRef`] points directly to the process. A reference that
/// is created from a pid, or received in a message, looks up the process once, when the reference
/// is created. This takes one lookup in the node's process table for each of the program's server
/// types that accept the protocol. The lookup fails if the process has exited, or if there is no
/// [current node](LocalNode::current). In that case, every call repeats the lookup.
pub struct ProtocolRef<P: Protocol + ?Sized> {
    to: Referent,
    /// The server, if it runs on this node.
    target: Option<Arc<dyn ProtocolTarget<P>>>,
}

/// What a reference refers to.
#[derive(Clone)]
enum Referent {
    /// A process. If the reference has no target, the function tells whether the process has ended.
    Process(Pid, Option<Arc<HasEnded>>),
    /// A name, and the private node within which the reference was created.
    Name(Arc<dyn Whereis + Send + Sync>, Option<Creation>),
}

/// A trait object, because with a visible lock, clippy would warn about references as keys of maps.
type HasEnded = dyn Fn(&LocalNode) -> bool + Send + Sync;

impl Referent {
    fn named(name: Arc<dyn Whereis + Send + Sync>) -> Self {
        let private = LocalNode::with_current(|node| node.is_private().then(|| node.creation()));
        Self::Name(name, private)
    }

    fn warn_outside_of_private_node(&self, node: &LocalNode, protocol: &'static str) {
        if matches!(self, Self::Name(_, Some(private)) if *private != node.creation()) {
            report!(
                warn,
                node,
                EventKind::WrongNode,
                protocol,
                "reference from `at` is used outside of its private node, so its name is looked up \
                 on another node: use `node.within`, and `noex::spawn` instead of `tokio::spawn`"
            );
        }
    }
}

/// The place where the server of a reference runs.
pub(super) enum ProtocolAddress<P: Protocol + ?Sized> {
    Local(Arc<dyn ProtocolTarget<P>>),
    /// The server is on another node. Contains the current node, which sends the messages to it.
    Remote(LocalNode, Pid),
}

impl<P: Protocol + ?Sized> ProtocolRef<P> {
    /// Creates a reference to the server `pid`, which can be on any node. The protocol is not
    /// checked: if the server does not accept `P`, calls fail with [`CallError::WrongServer`].
    #[must_use]
    pub fn from_pid(pid: Pid) -> Self {
        let node = LocalNode::current().filter(|node| node.creation() == pid.creation());
        Self::new(pid, node.and_then(|node| protocol_target::find(&node, pid)))
    }

    /// Creates a reference to the server that is currently registered as `name`. Like
    /// [`from_pid`](Self::from_pid), this does not check the protocol. The reference keeps pointing
    /// to the same server, even if another server takes the name later. To follow the name, use
    /// [`at`](Self::at).
    ///
    /// # Errors
    /// Returns [`CallError::NoProcess`] if no process has the name, and [`CallError::NoNode`] if
    /// there is no [current node](LocalNode::current).
    pub fn named(name: impl Whereis) -> Result<Self, CallError> {
        let node = LocalNode::current().ok_or(CallError::NoNode)?;
        let holder = name.whereis(&node).ok_or(CallError::NoProcess)?;
        Ok(Self::from_pid(holder))
    }

    /// Creates a reference that looks up `name` for each message, so it keeps working after the
    /// server restarts. Messages fail with [`CallError::NoProcess`] while no process is registered
    /// under the name, including while the server is moving to another node.
    ///
    /// The name is looked up on the sender's [current node](LocalNode::current). A reference that
    /// was created within a private node logs a warning if it is used on any other node.
    ///
    /// If `name` refers to a `PartitionSupervisor`, each message goes to that supervisor's least
    /// busy worker. A cast that has to wait goes to the first worker that has room. If `name` is
    /// the supervisor's `next_free()`, each message waits in the pool's queue for the next free
    /// worker.
    ///
    /// The returned reference has no [`pid`](Self::pid), and is only equal to its own clones. Like
    /// a [`NodeLocal`] value, it can't be stored or sent to another node. Send the name instead.
    #[must_use]
    pub fn at(name: impl Whereis + Send + Sync + 'static) -> Self {
        let to = Referent::named(Arc::new(name));
        Self { to, target: None }
    }

    /// Returns the pid of the server.
    ///
    /// # Panics
    /// Panics if the reference [follows a name](Self::at). [`current_pid`](Self::current_pid) works
    /// with any reference.
    #[must_use]
    #[expect(clippy::panic, reason = "any pid would be wrong after a restart")]
    pub const fn pid(&self) -> Pid {
        match self.to {
            Referent::Process(pid, _) => pid,
            Referent::Name(..) => panic!("a reference from `at` has no pid: use `current_pid`"),
        }
    }

    /// Returns `true` if the reference leads to one particular process, and that process has
    /// exited. It follows the rules of [`Adapted::has_ended`](crate::Adapted::has_ended), so a
    /// reference from [`at`](Self::at) never ends.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        match (&self.to, &self.target) {
            (Referent::Process(pid, _), Some(target)) => !target.node().is_alive(*pid),
            (Referent::Process(_, Some(has_ended)), None) => {
                LocalNode::current().is_some_and(|node| has_ended(&node))
            }
            (Referent::Process(_, None), None) | (Referent::Name(..), _) => false,
        }
    }

    /// Sends the request that `make` builds and waits for its reply. The call times out after 5 s,
    /// unless you set [`ProtocolCall::timeout`].
    ///
    /// # Delivery
    /// See [`GenServer::call`](crate::GenServer::call).
    ///
    /// # Cancel safety
    /// See [`GenServer::call`](crate::GenServer::call).
    pub fn call<R, F>(&self, make: F) -> ProtocolCall<'_, P, R, F>
    where
        R: Send + 'static,
        F: FnOnce(ReplyTo<R>) -> P::Call,
    {
        ProtocolCall::new(self, make)
    }

    /// Sends `message` without waiting for a reply.
    ///
    /// # Delivery
    /// See [`GenServer::cast`](crate::GenServer::cast).
    ///
    /// # Errors
    /// Returns [`CastError`] if the message was not queued. The error contains the message.
    pub fn cast(&self, message: P::Cast) -> Result<(), CastError<P::Cast>> {
        let found;
        let target = match self.as_local() {
            Some(target) => target,
            None => match self.resolve() {
                Ok(ProtocolAddress::Local(target)) => {
                    found = target;
                    &found
                }
                Ok(ProtocolAddress::Remote(_, pid)) => {
                    return send_routed::<Remote<P>>(&pid, message);
                }
                Err(error) => return Err(CastError::of(message, error)),
            },
        };

        if effects::are_held() {
            return Arc::clone(target).hold_cast(message, self.found_by());
        }
        target.cast(message, self.found_by())
    }

    /// Like [`cast`](Self::cast), but waits while the server's mailbox is full; see
    /// [`GenServer::cast_wait`]. To avoid building the message enum yourself, use
    /// `noex::cast_wait`.
    pub const fn cast_wait(&self, message: P::Cast) -> ProtocolCastWait<'_, P> {
        ProtocolCastWait {
            to: self,
            timeout: TIMEOUT_DEFAULT,
            message: Some(message),
            waiting: None,
        }
    }

    fn new(pid: Pid, target: Option<Arc<dyn ProtocolTarget<P>>>) -> Self {
        let has_ended = target.is_none().then(|| -> Arc<HasEnded> {
            let watch = RemoteWatch::default();
            Arc::new(move |node| watch.has_ended(node, pid))
        });
        let to = Referent::Process(pid, has_ended);
        Self { to, target }
    }

    pub(super) const fn found_by(&self) -> FoundBy {
        match self.to {
            Referent::Process(..) => FoundBy::Pid,
            Referent::Name(..) => FoundBy::Name,
        }
    }

    /// Returns the server's process if it is local and has already been looked up.
    pub(super) fn as_local(&self) -> Option<&Arc<dyn ProtocolTarget<P>>> {
        self.target
            .as_ref()
            .filter(|target| P::IS_LOCAL_PROTOCOL || !is_across_test_network(|| target.node()))
    }

    /// Looks up where the server runs.
    pub(super) fn resolve(&self) -> Result<ProtocolAddress<P>, CallError> {
        if let Some(target) = self.as_local() {
            return Ok(ProtocolAddress::Local(Arc::clone(target)));
        }
        let node = LocalNode::current_sender().ok_or(CallError::NoNode)?;
        self.to.warn_outside_of_private_node(&node, P::NAME);
        if let Referent::Name(name, _) = &self.to
            && let Some(pool) = PoolTarget::choose(&node, name)
        {
            return Ok(ProtocolAddress::Local(Arc::new(pool)));
        }

        let mut pid = Self::current_pid(self).ok_or(CallError::NoProcess)?;
        for _ in 0..LOOKUPS_MAX {
            if pid.creation() != node.creation() {
                return Ok(ProtocolAddress::Remote(node, pid));
            }
            match protocol_target::find(&node, pid) {
                Some(target) => return Ok(ProtocolAddress::Local(target)),
                None if node.is_alive(pid) => return Err(CallError::WrongServer),
                // A name that is kept across a restart may have passed on just now.
                None => match Self::current_pid(self) {
                    Some(next) if next != pid => pid = next,
                    Some(_) | None => break,
                },
            }
        }
        Err(CallError::NoProcess)
    }

    /// Returns the pid of the process that would currently receive a message sent through this
    /// reference. Returns `None` if the reference follows a name and no process is registered under
    /// that name.
    ///
    /// This is an associated function rather than a method, so that it can't shadow a protocol
    /// method with the same name.
    #[must_use]
    pub fn current_pid(this: &Self) -> Option<Pid> {
        match &this.to {
            Referent::Process(pid, _) => Some(*pid),
            Referent::Name(name, _) => name.whereis(&LocalNode::current()?),
        }
    }
}

/// A server of another node, of which only the protocol `P` is known. It is never started: its
/// type lets the messages of `P` take the same path as those of any server.
pub(super) struct Remote<P: ?Sized>(PhantomData<fn(&P)>);

impl<P: Protocol + ?Sized> GenServer for Remote<P> {
    type Args = Infallible;
    type Call = P::Call;
    type Cast = P::Cast;

    const PROTOCOL_ID: Option<u64> = if P::IS_GENERIC {
        None
    } else {
        Some(protocol_id(P::NAME))
    };
    const COUNT_REFUSED_CAST: fn() = count_refused_cast::<P>;

    async fn init(never: Infallible, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        match never {}
    }

    async fn handle_call(&mut self, _call: P::Call, _cx: &mut Context<Self>) -> Flow {
        unreachable!("it is never started")
    }

    fn protocol() -> &'static str {
        if P::IS_GENERIC {
            type_name::<P>()
        } else {
            P::NAME
        }
    }
}

impl<P: Protocol + ?Sized, S: Accepts<P>> From<&ServerRef<S>> for ProtocolRef<P> {
    fn from(server: &ServerRef<S>) -> Self {
        let process = server.known_process().cloned();
        Self::new(server.pid(), process.map(|process| process as _))
    }
}

impl<P: Protocol + ?Sized, S: Accepts<P>> From<ServerRef<S>> for ProtocolRef<P> {
    fn from(server: ServerRef<S>) -> Self {
        Self::from(&server)
    }
}

impl<P: Protocol + ?Sized> Clone for ProtocolRef<P> {
    fn clone(&self) -> Self {
        Self {
            to: self.to.clone(),
            target: self.target.clone(),
        }
    }
}

impl<P: Protocol + ?Sized> PartialEq for ProtocolRef<P> {
    fn eq(&self, other: &Self) -> bool {
        match (&self.to, &other.to) {
            (Referent::Process(one, _), Referent::Process(other, _)) => one == other,
            (Referent::Name(one, _), Referent::Name(other, _)) => Arc::ptr_eq(one, other),
            (Referent::Process(..) | Referent::Name(..), _) => false,
        }
    }
}

impl<P: Protocol + ?Sized> Eq for ProtocolRef<P> {}

impl<P: Protocol + ?Sized> Hash for ProtocolRef<P> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match &self.to {
            Referent::Process(pid, _) => pid.hash(state),
            Referent::Name(name, _) => Arc::as_ptr(name).cast::<()>().hash(state),
        }
    }
}

impl<P: Protocol + ?Sized> fmt::Debug for ProtocolRef<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.to {
            Referent::Process(pid, _) => write!(f, "ProtocolRef({pid})"),
            Referent::Name(..) => f.write_str("ProtocolRef(a name)"),
        }
    }
}

impl<P: Protocol + ?Sized> Serialize for ProtocolRef<P> {
    fn serialize<Z: Serializer>(&self, serializer: Z) -> Result<Z::Ok, Z::Error> {
        match self.to {
            Referent::Process(pid, _) => pid.serialize(serializer),
            Referent::Name(..) => NodeLocal(()).serialize(serializer),
        }
    }
}

impl<'de, P: Protocol + ?Sized> Deserialize<'de> for ProtocolRef<P> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Pid::deserialize(deserializer).map(Self::from_pid)
    }
}
