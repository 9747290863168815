//! `Spawner`: starts servers on its own node at the request of other nodes.

use std::sync::Arc;
use std::time::Duration;

use noex_core::inspect::Role;
use noex_core::runtime::sleep;
use noex_core::sorted::SortedMap;
use noex_core::{
    CallError, Creation, ExitReason, LocalNode, NodeId, Pid, ReplyTo, Target, Wire, report, task,
};
use noex_gen_server::{Address, Context, Dest, Flow, GenServer, ServerRef, Start, StartError};
use noex_registry::Registry;
use serde::{Deserialize, Serialize};

use super::child_request::{ChildReply, ChildRequest, group_of};
use super::hosted_child::{HostedChild, HostedChildren};
use super::server_type::{INIT_TIMEOUT, ServerType, encode_args};
use crate::tasks::Tasks;

/// The local name of a node's spawner.
const NAME: &str = "noex.spawner";

/// How long a caller waits for the reply of a spawner. This is longer than [`INIT_TIMEOUT`], after
/// which the spawner replies at the latest.
const REPLY_TIMEOUT: Duration = INIT_TIMEOUT.saturating_add(Duration::from_secs(5));

/// The pause before a request is repeated because a queue was full.
const FULL_DELAY: Duration = Duration::from_millis(100);

/// Starts servers on other nodes. Each node has one spawner.
///
/// The spawner can start any server types that are registered with
/// [`register_server!`](crate::register_server). Servers start concurrently, so a slow `init` does
/// not delay others. If the spawner exits, any servers that it is still starting exit too.
///
/// # Examples
/// ```
/// use noex::prelude::*;
/// use noex::supervisor::{Spawner, register_server};
/// # struct Worker(u32);
/// # #[noex::server]
/// # impl Worker {
/// #     fn init(id: u32) -> Self { Self(id) }
/// #     #[call] fn number(&self) -> u32 { self.0 }
/// # }
///
/// register_server!(Worker);
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let node = Node::start_local().await;
/// // This can be the id of any node that runs this program.
/// let worker = Spawner::start_server::<Worker>(node.id(), 7).await?;
/// assert_eq!(worker.number().await?, 7);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Spawner {
    server_types: SortedMap<&'static str, &'static ServerType>,
    starts: Tasks,
    children: Arc<HostedChildren>,
}

/// The calls of a [`Spawner`].
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SpawnerCall {
    /// Starts a server.
    Start {
        /// The [`protocol`](GenServer::protocol) name of the server type.
        protocol: String,
        /// The encoded `Args`.
        args: Vec<u8>,
        /// Receives the pid of the new server, or the reason why it did not start.
        reply: ReplyTo<Result<Pid, StartError>>,
    },
    /// Starts the remote child of a supervisor.
    #[doc(hidden)]
    StartChild {
        request: ChildRequest,
        reply: ReplyTo<ChildReply>,
    },
}

impl Spawner {
    /// Starts the spawner of `node`.
    ///
    /// # Errors
    /// Returns [`StartError::AlreadyStarted`] if the node already has one.
    #[doc(hidden)]
    pub fn start(node: &LocalNode) -> Start<Self> {
        <Self as GenServer>::start(()).on(node).name(NAME)
    }

    /// Takes `node` off the candidates for remote children. A stopping node does that before it
    /// hands over its supervisors, which would otherwise send their children back to it.
    #[doc(hidden)]
    pub fn withdraw(node: &LocalNode) {
        if let Some(registry) = Registry::of(node)
            && let Some(spawner) = node.whereis(NAME)
        {
            for server_type in inventory::iter::<ServerType> {
                registry.leave(&group_of((server_type.protocol)()), spawner);
            }
        }
    }

    /// Starts a server on the node `on`, and waits for the server's `init` to return. `init` times
    /// out after 30 s.
    ///
    /// The server is not linked to the caller, and has no supervisor. To keep a server running
    /// somewhere in the cluster, use a `DistributedSupervisor`, or a
    /// [remote child](crate::ChildSpec::remote).
    ///
    /// # Errors
    /// Returns [`StartError::UnknownType`] if the node's program has not registered the server
    /// type, and [`StartError::Node`] if the node is not up or did not answer. If the connection
    /// was lost while the server was starting, the server may be running anyway. All other errors
    /// are the same as for a local server.
    pub async fn start_server<S>(on: &NodeId, args: S::Args) -> Result<ServerRef<S>, StartError>
    where
        S: GenServer<Args: Wire>,
    {
        let node = LocalNode::current().ok_or(StartError::NoNode)?;
        let creation = match node.peers().into_iter().find(|peer| peer.id == *on) {
            Some(peer) => peer.creation,
            None if on == node.id() => node.creation(),
            None => return Err(StartError::Node(CallError::NoConnection { sent: false })),
        };
        let protocol = S::protocol().to_owned();
        let args = encode_args(&args, node.message_size_max(creation)).map_err(StartError::Node)?;
        let started = Self::call(SpawnerOf { node, creation }, |reply| SpawnerCall::Start {
            protocol,
            args,
            reply,
        })
        .timeout(REPLY_TIMEOUT)
        .await;
        Ok(ServerRef::from_pid(started.map_err(StartError::Node)??))
    }

    /// Asks the spawner of the node `creation` to start a child. As for a local child, its `init`
    /// has no time limit.
    pub(crate) async fn start_child(
        node: &LocalNode,
        creation: Creation,
        request: &ChildRequest,
    ) -> Result<ChildReply, CallError> {
        // The child may call its earlier siblings by their names.
        if let Some(registry) = Registry::of(node) {
            registry.announce_briefly(Some(creation)).await;
        }
        loop {
            let node = node.clone();
            let request = request.clone();
            let make = |reply| SpawnerCall::StartChild { request, reply };
            let call = Self::call(SpawnerOf { node, creation }, make);
            match call.timeout(Duration::MAX).await {
                // If only the reply was lost, the next request stops the child that has started.
                Err(CallError::Full | CallError::ReplyQueueFull) => sleep(FULL_DELAY).await,
                reply => return reply,
            }
        }
    }

    fn find_type(&self, protocol: &str) -> Result<&'static ServerType, StartError> {
        match self.server_types.get(protocol) {
            Some(server_type) => Ok(server_type),
            None => Err(StartError::UnknownType(protocol.into())),
        }
    }
}

impl GenServer for Spawner {
    type Args = ();
    type Call = SpawnerCall;
    type Cast = ();

    const __ROLE: Role = Role::Supervisor;

    const __OWNED_STOP_TIMEOUT: Option<Duration> = Some(Duration::MAX);

    async fn init(_args: (), cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        cx.node().vitals().guard_process("spawner", cx.pid());
        let mut server_types = SortedMap::new();
        for server_type in inventory::iter::<ServerType> {
            let protocol = (server_type.protocol)();
            if server_types.insert(protocol, server_type).is_some() {
                report!(
                    error,
                    EventKind::ProgrammingError,
                    protocol,
                    "two server types share a protocol name: other nodes can start only one"
                );
            }
        }

        if let Some(registry) = Registry::of(cx.node()) {
            for protocol in server_types.keys() {
                registry
                    .join(&group_of(protocol), cx.pid())
                    .map_err(ExitReason::error)?;
            }
        }
        Ok(Self {
            server_types,
            starts: Tasks::default(),
            children: Arc::default(),
        })
    }

    async fn handle_call(&mut self, call: SpawnerCall, cx: &mut Context<Self>) -> Flow {
        let node = cx.node().clone();
        match call {
            SpawnerCall::Start {
                protocol,
                args,
                reply,
            } => match self.find_type(&protocol) {
                // The arguments are decoded in the new task, because decoding runs user code, which
                // can panic.
                Ok(server_type) => self.starts.spawn_unlinked(async move {
                    reply.send((server_type.start)(&node, &args).await);
                }),
                Err(error) => reply.send(Err(error)),
            },
            SpawnerCall::StartChild { request, reply } => match self.find_type(&request.protocol) {
                Ok(server_type) => {
                    let all = Arc::clone(&self.children);
                    let child = HostedChild {
                        node,
                        server_type,
                        request,
                        all,
                    };
                    self.starts
                        .spawn_unlinked(task::within(cx.node(), child.run(reply)));
                }
                Err(error) => reply.send(ChildReply::Failed(error)),
            },
        }
        Flow::Continue
    }

    /// Returns a fixed protocol name. The default is the path of the type, which would change if
    /// the type moved to another module.
    fn protocol() -> &'static str {
        "noex.spawner.2"
    }
}

/// The address of the spawner of the node `creation`, for calls from `node`.
#[derive(Debug)]
struct SpawnerOf {
    node: LocalNode,
    creation: Creation,
}

impl Dest<Spawner> for SpawnerOf {
    /// Always returns a remote address. Calls to a remote address also work if `creation` is the
    /// caller's own node.
    fn resolve(&self) -> Result<Address<Spawner>, CallError> {
        Ok(Address::Remote {
            node: self.node.clone(),
            target: Target::Named {
                node: self.creation,
                name: NAME.into(),
            },
        })
    }
}
