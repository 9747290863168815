//! The calls of a distributed supervisor, and the methods that make them.

use std::future::Future;
use std::sync::Arc;

use bytes::Bytes;
use noex_core::{CallError, NodeId, Pid, ReplyTo};
use noex_gen_server::{At, Dest, GenServer, ServerRef};
use serde::{Deserialize, Serialize};

use super::later_arguments::ArgumentQuestion;
use super::server::DistributedSupervisor;
use super::transfers::StateChunk;

/// A child of a distributed supervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DistributedChildInfo {
    /// The name of the child within its supervisor.
    pub id: Arc<str>,
    /// The node that runs the child, or `None` if no node currently runs it.
    pub node: Option<NodeId>,
    /// The child's process. `None` while the child is starting, restarting or moving to another
    /// node.
    pub pid: Option<Pid>,
}

/// The calls of a [`DistributedSupervisor`].
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DistributedSupervisorCall {
    /// Returns the children.
    WhichChildren(ReplyTo<Vec<DistributedChildInfo>>),
    /// Hands over the children of this node to other nodes, and replies when this is done.
    HandOver(ReplyTo<()>),
    /// Delivers a chunk of a child's state from the supervisor on another node. The reply says
    /// whether the chunk was accepted.
    State(StateChunk, ReplyTo<bool>),
    /// Asks whether this node can load a stored state, which has this format number and this data.
    CanLoad(u32, Bytes, ReplyTo<bool>),
    /// Asks whether this node takes a child that has a stored message for a later release.
    TakesArgument(ArgumentQuestion, ReplyTo<bool>),
}

/// Client methods for calling a distributed supervisor.
pub trait DistributedSupervisorClient: Dest<DistributedSupervisor> + Sync {
    /// Returns the children of this supervisor, sorted by ID. The list includes children on all
    /// nodes.
    ///
    /// # Errors
    /// Returns [`CallError`] if the supervisor did not reply.
    ///
    /// # Examples
    /// See [`DistributedSupervisorBuilder`](crate::DistributedSupervisorBuilder).
    fn which_children(
        &self,
    ) -> impl Future<Output = Result<Vec<DistributedChildInfo>, CallError>> + Send {
        DistributedSupervisor::call(self, DistributedSupervisorCall::WhichChildren)
    }
}

impl DistributedSupervisorClient for ServerRef<DistributedSupervisor> {}

impl<D: Dest<DistributedSupervisor> + Sync> DistributedSupervisorClient
    for At<DistributedSupervisor, D>
{
}
