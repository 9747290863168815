//! `Presence`: a member of a group that has a value.

use std::marker::PhantomData;
use std::sync::Arc;

use bytes::Bytes;
use noex_core::codec::{encode_to_store, text_of};
use noex_core::explorer::tell_of_group;
use noex_core::inspect::Role;
use noex_core::mailbox::Info;
use noex_core::{CallError, ExitReason, LocalNode, Pid, Wire, effects};
use noex_gen_server::{Context, Flow, GenServer};

use super::PresenceError;
use crate::global::current_registry;
use crate::proto::{Input, is_valid_name};
use crate::server::Never;
use crate::{Group, Registry};

/// Every node stores every value.
const VALUE_SIZE_MAX: usize = 1 << 10;

impl<N: AsRef<str>> Group<N> {
    /// Adds a new member to the group, and associates `value` with it. The member leaves when the
    /// returned handle is dropped.
    ///
    /// All nodes can [list](Self::values) and [watch](Self::watch) the values. The member receives
    /// no messages.
    ///
    /// # Delivery
    /// The member is added immediately, even in a durable server's handler. `enter` then waits up
    /// to 0.5 s for the connected nodes to learn of the member. If a node does not respond in time,
    /// subsequent calls stop waiting for that node until it responds.
    ///
    /// If this node is shutting down and is already handing its cluster-wide names over to other
    /// nodes, `enter` succeeds but adds no member.
    ///
    /// # Errors
    /// Returns [`PresenceError`], for example if the encoded value is larger than 1 KiB.
    ///
    /// # Cancel safety
    /// If the future is dropped, the member leaves.
    ///
    /// # Examples
    /// See [`Presence`].
    pub async fn enter<T: Wire>(&self, value: &T) -> Result<Presence<T>, PresenceError> {
        let (node, registry) = registry_for(self.0.as_ref())?;
        tell_of_group(self.0.as_ref(), "enters", &|| text_of(value));
        let value = encode(value)?;
        let Ok(member) = Member::start(()).on(&node).await else {
            return Err(PresenceError::NoNode);
        };

        let pid = member.pid();
        let group: Arc<str> = self.0.as_ref().into();
        let presence = Presence {
            registry: Arc::clone(&registry),
            group: Arc::clone(&group),
            pid,
            value: PhantomData,
        };
        registry.handle(&node, Input::Enter { group, pid, value });
        registry.announce_members().await;
        Ok(presence)
    }
}

impl Registry {
    /// Makes the calling process, `pid`, a member with a value, or replaces its value.
    ///
    /// # Panics
    /// Panics if [`Group::enter`] would refuse the value.
    #[doc(hidden)]
    pub fn join_with<T: Wire>(&self, group: &str, pid: Pid, value: &T) {
        let value = encode(value).expect("the values of noex are small and plain");
        let group: Arc<str> = group.into();
        if self.published().is_member(&group, pid) {
            self.handle_now(Input::SetValue { group, pid, value });
        } else {
            self.handle_now(Input::Enter { group, pid, value });
        }
    }
}

/// A handle to a group member that has an associated value. Created by [`Group::enter`]. Dropping
/// the handle removes the member from the group.
///
/// # Examples
/// Show who is online, and what they are doing:
/// ```
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let _node = Node::start_local().await;
/// let lobby = Group("lobby");
/// let ann = lobby.enter(&"idle".to_owned()).await?;
/// let pid = ann.pid();
/// let mut changes = lobby.watch::<String>()?;
/// assert_eq!(changes.recv().await, Some(vec![(pid, Some("idle".into()))]));
///
/// ann.set(&"typing".to_owned())?;
/// assert_eq!(lobby.values::<String>(), [(pid, "typing".into())]);
///
/// drop(ann);
/// assert_eq!(changes.recv().await, Some(vec![(pid, None)]));
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "the member leaves when this is dropped, even by `let _ =`: keep it in a variable"]
pub struct Presence<T> {
    registry: Arc<Registry>,
    group: Arc<str>,
    pid: Pid,
    value: PhantomData<fn(T)>,
}

impl<T: Wire> Presence<T> {
    /// Replaces the member's value. Does nothing if the member has left because its node is
    /// stopping.
    ///
    /// # Delivery
    /// The value changes immediately on this node, and on other nodes when they receive the update.
    /// If you call this method from a durable server's handler, the change takes effect after the
    /// commit, at the same time as the handler's casts are sent.
    ///
    /// # Errors
    /// Returns [`PresenceError::TooLarge`] or [`PresenceError::Codec`]. In either case, the member
    /// keeps its previous value.
    pub fn set(&self, value: &T) -> Result<(), PresenceError> {
        let input = Input::SetValue {
            group: Arc::clone(&self.group),
            pid: self.pid,
            value: encode(value)?,
        };
        tell_of_group(&self.group, "sets its value in", &|| text_of(value));
        if effects::are_held() {
            let registry = Arc::clone(&self.registry);
            effects::hold(Box::new(move || registry.handle_now(input)));
        } else {
            self.registry.handle_now(input);
        }
        Ok(())
    }

    /// Returns the pid under which the member is listed.
    #[must_use]
    pub const fn pid(&self) -> Pid {
        self.pid
    }
}

impl<T> Drop for Presence<T> {
    fn drop(&mut self) {
        tell_of_group(&self.group, "leaves", &String::new);
        self.registry.leave(&self.group, self.pid);
        if let Some(node) = self.registry.node() {
            node.post(self.pid, Info::Stop(ExitReason::Normal));
        }
    }
}

/// Checks the name of a group, and returns the current node with its registry.
pub(super) fn registry_for(group: &str) -> Result<(LocalNode, Arc<Registry>), PresenceError> {
    if !is_valid_name(group) {
        return Err(PresenceError::InvalidName);
    }
    current_registry().or(Err(PresenceError::NoNode))
}

fn encode<T: Wire>(value: &T) -> Result<Bytes, PresenceError> {
    let encoded = encode_to_store(value, VALUE_SIZE_MAX, None).map_err(|error| match error {
        CallError::TooLarge { size, limit } => PresenceError::TooLarge { size, limit },
        other => PresenceError::Codec(other),
    })?;
    let bytes = encoded.check().map_err(PresenceError::Codec)?;
    // The copy has no spare capacity.
    Ok(Bytes::copy_from_slice(&bytes))
}

/// The process of a [`Presence`], so that its pid can be monitored like that of any member.
struct Member;

impl GenServer for Member {
    type Args = ();
    type Call = Never;
    type Cast = Never;

    const __ROLE: Role = Role::Service;

    async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn handle_call(&mut self, call: Never, _cx: &mut Context<Self>) -> Flow {
        match call {}
    }

    async fn handle_cast(&mut self, cast: Never, _cx: &mut Context<Self>) -> Flow {
        match cast {}
    }

    fn protocol() -> &'static str {
        "noex.presence"
    }
}
