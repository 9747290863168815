//! `Spawner`: starts servers on its own node at the request of other nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use noex_core::{
    CallError, Creation, ExitReason, LocalNode, NodeId, Pid, ReplyTo, Target, Wire, report,
};
use noex_gen_server::{Address, Context, Dest, Flow, GenServer, ServerRef, Start, StartError};
use serde::{Deserialize, Serialize};

use super::server_type::{INIT_TIMEOUT, ServerType, encode_args};
use crate::tasks::Tasks;

/// The local name of a node's spawner.
const NAME: &str = "noex.spawner";

/// How long a caller waits for the reply of a spawner. This is longer than [`INIT_TIMEOUT`], after
/// which the spawner replies at the latest.
const REPLY_TIMEOUT: Duration = INIT_TIMEOUT.saturating_add(Duration::from_secs(5));

/// Starts servers on other nodes. Each node has one spawner.
///
/// It can start the types that are registered with [`register_server!`](crate::register_server).
/// Servers start concurrently, so a slow `init` does not delay others. If the spawner ends, the
/// servers that it is starting end too.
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
    server_types: BTreeMap<&'static str, &'static ServerType>,
    starts: Tasks,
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
}

impl Spawner {
    /// Starts the spawner of `node`.
    ///
    /// # Errors
    /// [`StartError::AlreadyStarted`] if the node already has one.
    #[doc(hidden)]
    pub fn start(node: &LocalNode) -> Start<Self> {
        <Self as GenServer>::start(()).on(node).name(NAME)
    }

    /// Starts a server on the node `on`, and waits for its `init`, which has a time limit of 30 s.
    ///
    /// The server is not linked to the caller, and has no supervisor. To keep a server running
    /// somewhere in the cluster, use a `DistributedSupervisor`.
    ///
    /// # Errors
    /// [`StartError::UnknownType`] if the program of the node has not registered the server type.
    /// [`StartError::Node`] if the node is not up or did not answer. If the connection was lost
    /// while the server was starting, the server may run nevertheless. All other errors are the
    /// same as for a local server.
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
        let args = encode_args(&args).map_err(StartError::Node)?;
        let started = Self::call(SpawnerOf { node, creation }, |reply| SpawnerCall::Start {
            protocol,
            args,
            reply,
        })
        .timeout(REPLY_TIMEOUT)
        .await;
        Ok(ServerRef::from_pid(started.map_err(StartError::Node)??))
    }
}

impl GenServer for Spawner {
    type Args = ();
    type Call = SpawnerCall;
    type Cast = ();

    async fn init(_args: (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        let mut server_types = BTreeMap::new();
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
        Ok(Self {
            server_types,
            starts: Tasks::default(),
        })
    }

    async fn handle_call(&mut self, call: SpawnerCall, cx: &mut Context<Self>) -> Flow {
        let SpawnerCall::Start {
            protocol,
            args,
            reply,
        } = call;
        let Some(server_type) = self.server_types.get(protocol.as_str()) else {
            reply.send(Err(StartError::UnknownType(protocol.into())));
            return Flow::Continue;
        };
        let node = cx.node().clone();
        let start = server_type.start;
        // The arguments are decoded in the new task, because decoding runs user code, which can
        // panic.
        self.starts
            .spawn(async move { reply.send(start(&node, &args).await) });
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
