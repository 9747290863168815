//! `Dest`: the addresses of calls and casts.

use std::any::type_name;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use noex_core::flow::Order;
use noex_core::id::KeyedId;
use noex_core::process::{FindError, Process};
use noex_core::{CallError, LocalNode, NodeId, Pid, Target};

use crate::detailed::Addressee;
use crate::hosting::holding_address::Unplaced;
use crate::hosting::placed_types::missing_name;
use crate::{GenServer, Request, ServerRef};

/// An address for calls and casts to a server of type `S`: a [`ServerRef`], a [`Pid`], a local
/// name, a local name on another node, or a cluster-wide name.
///
/// # Examples
/// This example defines a custom name type that contains a number. To start a server under a custom
/// name, also implement [`Name`](crate::Name).
/// ```
/// use noex::gen_server::{Address, Dest};
/// use noex::prelude::*;
/// use noex::process::LocalNode;
///
/// struct Shard(u32);
///
/// impl<S: GenServer> Dest<S> for Shard {
///     fn resolve(&self) -> Result<Address<S>, CallError> {
///         let node = LocalNode::current().ok_or(CallError::NoNode)?;
///         let pid = node.whereis(&format!("shard-{}", self.0));
///         Address::of_pid(node, pid.ok_or(CallError::NoProcess)?)
///     }
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not address a server of type `{S}`",
    note = "use `&ServerRef<{S}>`, a `Pid`, a name such as \"counter\", or `Global(\"counter\")`"
)]
pub trait Dest<S: GenServer> {
    /// Finds the server.
    ///
    /// # Errors
    /// Returns [`CallError::NoProcess`] if there is no such process, [`CallError::WrongServer`] if
    /// the process is a server of another type, and [`CallError::NoNode`] if there is no
    /// [current node](LocalNode::current).
    fn resolve(&self) -> Result<Address<S>, CallError>;

    /// Like [`resolve`](Self::resolve), for a call or a cast. The result can be a table, which keeps
    /// the messages in order while the server moves or restarts.
    #[doc(hidden)]
    fn route(&self) -> Result<Address<S>, CallError> {
        self.resolve()
    }

    /// Like [`route`](Self::route), for a message that is always encoded. An entity is not started
    /// before the message is in its mailbox.
    #[doc(hidden)]
    fn route_encoded(&self) -> Result<Address<S>, CallError> {
        self.route()
    }

    /// Returns `true` if the address always leads to the same process.
    #[doc(hidden)]
    fn is_process(&self) -> bool {
        false
    }

    /// Returns the local process if this address already holds a reference to it. This avoids a
    /// lookup and a clone of the `Arc`.
    fn as_local(&self) -> Option<&Arc<Process<Request<S>>>> {
        None
    }

    /// Returns the entity, if the address is that of an entity.
    #[doc(hidden)]
    fn as_entity(&self) -> Option<&KeyedId> {
        None
    }

    /// Describes the address for a [`CallFailure`](crate::CallFailure).
    #[doc(hidden)]
    fn addressee(&self) -> Addressee {
        Addressee::default()
    }

    /// Returns `true` if the address is a name that can move to another process. If a call to such
    /// a name is not handled, the call waits for another process to [take over the
    /// name](Self::holder_change).
    fn can_move(&self) -> bool {
        false
    }

    /// Returns an owned copy of the address if it is a name that can move, so that a cast can be
    /// sent to it later.
    #[doc(hidden)]
    fn to_boxed(&self) -> Option<Box<dyn Dest<S> + Send + Sync>> {
        None
    }

    /// Returns how messages to this address are ordered in the queue to another node.
    #[doc(hidden)]
    fn order(&self) -> Order {
        if self.can_move() {
            Order::ToMovable
        } else {
            Order::Plain
        }
    }

    /// Called when a call to this address was not handled. Returns a future that waits until the
    /// call can be sent again, usually to another process. Returns `None` if the call should fail
    /// with `error`.
    ///
    /// `refused_by` is the process that did not handle the call, if its pid is known. `error` is
    /// [`CallError::Draining`] if that process's node is stopping, [`CallError::NoProcess`] if the
    /// process has exited, or [`CallError::NoConnection`] if its node can't be reached.
    fn holder_change(&self, _error: &CallError, _refused_by: Option<Pid>) -> Option<HolderChange> {
        None
    }
}

/// A future that completes when a name has passed to another process, or has been released.
pub type HolderChange = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The resolved location of a server.
#[non_exhaustive]
pub enum Address<S: GenServer> {
    /// On this node.
    Local(Arc<Process<Request<S>>>),
    /// On another node.
    Remote {
        /// This node, which sends the messages.
        node: LocalNode,
        /// The server on the other node.
        target: Target,
    },
    /// The server is an entity or a distributed child, and its messages have to wait.
    #[doc(hidden)]
    Unplaced(Unplaced),
}

impl<S: GenServer> Address<S> {
    /// Returns the address of the process `pid`, as seen from `node`.
    ///
    /// # Errors
    /// See [`Dest::resolve`].
    pub fn of_pid(node: LocalNode, pid: Pid) -> Result<Self, CallError> {
        if pid.creation() != node.creation() {
            return Ok(Self::Remote {
                node,
                target: Target::Process(pid),
            });
        }
        node.find(pid)
            .map(Self::Local)
            .map_err(|error| match error {
                FindError::OtherMessages => CallError::WrongServer,
                _no_process => CallError::NoProcess,
            })
    }
}

impl<S: GenServer> fmt::Debug for Address<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Local(process) => write!(f, "Local({})", process.pid()),
            Self::Remote { target, .. } => write!(f, "Remote({target:?})"),
            Self::Unplaced(entity) => entity.fmt(f),
        }
    }
}

impl<S: GenServer> Dest<S> for ServerRef<S> {
    fn resolve(&self) -> Result<Address<S>, CallError> {
        match self.process() {
            Some(process) => Ok(Address::Local(Arc::clone(process))),
            None => self.pid().resolve(),
        }
    }

    fn as_local(&self) -> Option<&Arc<Process<Request<S>>>> {
        self.process()
    }

    fn addressee(&self) -> Addressee {
        Addressee::of_pid(self.pid())
    }

    fn is_process(&self) -> bool {
        true
    }
}

impl<S: GenServer, D: Dest<S> + ?Sized> Dest<S> for &D {
    fn resolve(&self) -> Result<Address<S>, CallError> {
        (**self).resolve()
    }

    fn route(&self) -> Result<Address<S>, CallError> {
        (**self).route()
    }

    fn route_encoded(&self) -> Result<Address<S>, CallError> {
        (**self).route_encoded()
    }

    fn is_process(&self) -> bool {
        (**self).is_process()
    }

    fn as_local(&self) -> Option<&Arc<Process<Request<S>>>> {
        (**self).as_local()
    }

    fn as_entity(&self) -> Option<&KeyedId> {
        (**self).as_entity()
    }

    fn addressee(&self) -> Addressee {
        (**self).addressee()
    }

    fn can_move(&self) -> bool {
        (**self).can_move()
    }

    fn order(&self) -> Order {
        (**self).order()
    }

    fn to_boxed(&self) -> Option<Box<dyn Dest<S> + Send + Sync>> {
        (**self).to_boxed()
    }

    fn holder_change(&self, error: &CallError, refused_by: Option<Pid>) -> Option<HolderChange> {
        (**self).holder_change(error, refused_by)
    }
}

impl<S: GenServer> Dest<S> for Pid {
    fn resolve(&self) -> Result<Address<S>, CallError> {
        Address::of_pid(LocalNode::current_sender().ok_or(CallError::NoNode)?, *self)
    }

    fn addressee(&self) -> Addressee {
        Addressee::of_pid(*self)
    }

    fn is_process(&self) -> bool {
        true
    }
}

impl<S: GenServer> Dest<S> for str {
    fn resolve(&self) -> Result<Address<S>, CallError> {
        let node = LocalNode::current_sender().ok_or(CallError::NoNode)?;
        let Some(mut pid) = node.whereis(self) else {
            return Err(missing_name(&node, self, type_name::<S>()));
        };
        loop {
            match node.find(pid) {
                Ok(process) => return Ok(Address::Local(process)),
                Err(FindError::OtherMessages) => return Err(CallError::WrongServer),
                Err(_ended) => match node.next_holder(self, pid) {
                    Some(next) => pid = next,
                    None => return Err(CallError::NoProcess),
                },
            }
        }
    }

    fn addressee(&self) -> Addressee {
        Addressee::new(self, LocalNode::current().map(|node| node.id().clone()))
    }
}

impl<S: GenServer> Dest<S> for String {
    fn resolve(&self) -> Result<Address<S>, CallError> {
        self.as_str().resolve()
    }

    fn addressee(&self) -> Addressee {
        Dest::<S>::addressee(self.as_str())
    }
}

/// A local name on another node, like `{Name, Node}` in Erlang.
impl<S: GenServer> Dest<S> for (&str, &NodeId) {
    fn resolve(&self) -> Result<Address<S>, CallError> {
        let (name, id) = *self;
        let node = LocalNode::current_sender().ok_or(CallError::NoNode)?;
        if id == node.id() {
            return name.resolve();
        }
        let peer = node
            .peers()
            .into_iter()
            .find(|peer| peer.id == *id)
            .ok_or(CallError::NoConnection { sent: false })?;
        let target = Target::Named {
            node: peer.creation,
            name: name.into(),
        };
        Ok(Address::Remote { node, target })
    }

    fn addressee(&self) -> Addressee {
        Addressee::new(self.0, Some(self.1.clone()))
    }
}

/// A name that can be looked up without knowing the server's type: a local name such as `"store"`,
/// a cluster-wide name, a worker pool, or a custom name.
///
/// # Examples
/// ```
/// use noex::gen_server::Whereis;
/// use noex::process::{LocalNode, Pid};
///
/// struct Shard(u32);
///
/// impl Whereis for Shard {
///     fn whereis(&self, node: &LocalNode) -> Option<Pid> {
///         format!("shard-{}", self.0).whereis(node)
///     }
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a name",
    note = "use a local name such as \"store\", or `Global(\"store\")`; for a pid, use `from_pid`"
)]
pub trait Whereis {
    /// Returns the process that is currently registered under this name, as far as `node` knows.
    fn whereis(&self, node: &LocalNode) -> Option<Pid>;

    /// Returns the local names of the workers, if this is a pool.
    #[doc(hidden)]
    fn __workers(&self) -> Option<&[Arc<str>]> {
        None
    }

    /// Like [`whereis`](Self::whereis), for a message that is sent now. The workers of a pool take
    /// turns.
    #[doc(hidden)]
    fn __take_turn(&self, node: &LocalNode) -> Option<Pid> {
        self.whereis(node)
    }
}

impl Whereis for str {
    fn whereis(&self, node: &LocalNode) -> Option<Pid> {
        node.whereis(self)
    }
}

impl Whereis for String {
    fn whereis(&self, node: &LocalNode) -> Option<Pid> {
        node.whereis(self)
    }
}

impl<N: Whereis + ?Sized> Whereis for &N {
    fn whereis(&self, node: &LocalNode) -> Option<Pid> {
        (**self).whereis(node)
    }

    fn __workers(&self) -> Option<&[Arc<str>]> {
        (**self).__workers()
    }

    fn __take_turn(&self, node: &LocalNode) -> Option<Pid> {
        (**self).__take_turn(node)
    }
}
