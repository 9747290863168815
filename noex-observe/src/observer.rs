//! `Observer` and `NodeView`: the public API.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;

use axum::{Extension, Router};
use noex_cluster::{Cluster, Snapshot};
use noex_core::runtime;
use noex_core::{CallError, Event, LocalNode, NodeId, Pid, task};
use noex_gen_server::{GenServer, StartError, call_stats};
use noex_placement::DistributedChildInfo;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

use crate::dashboard::{self, Access, DashboardServer, Recording, Token};
use crate::own_server::OwnServer;
use crate::query::{self, Answer, Query, QueryServer};
use crate::state::State;
use crate::witness::{self, Witness};
use crate::{Page, ProcessDetail, ProcessRow, Session, SortBy, TreeRow, http, metrics, watch};

const THREAD_NAME: &str = "noex-observer";

/// Monitors a node, and answers queries about its state. Cheap to clone.
///
/// <span class="stab portability">Requires the `observe` feature</span>
///
/// The observer has its own thread, so it keeps working while the node's runtime is blocked. The
/// thread exits when the last clone is dropped.
///
/// Requires the `observe` feature.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let node = Node::start_local().await;
/// let observer = node.observer().await;
/// let address = observer.listen("127.0.0.1:0".parse()?)?;
/// println!("the metrics are at http://{address}/metrics");
///
/// let words = Agent::start(Vec::<String>::new).await?;
/// assert!(observer.local().process(words.pid()).await?.is_some());
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Observer {
    state: Arc<State>,
    recording: Arc<Recording>,
    runtime: Handle,
    _stop_on_drop: Arc<oneshot::Sender<()>>,
}

impl Observer {
    /// Starts the observer of `node`. Most programs use `Node::observer` instead.
    ///
    /// # Errors
    /// Returns [`StartError::AlreadyStarted`] if the node already has an observer.
    ///
    /// # Panics
    /// Panics if the operating system can't start a thread with a tokio runtime.
    pub async fn start(node: &LocalNode, cluster: Cluster) -> Result<Self, StartError> {
        node.keep_events();
        call_stats::enable();
        let state = Arc::new(State::new(node.clone(), cluster));
        let server = OwnServer::<QueryServer>::start(node, query::NAME, Arc::clone(&state)).await?;
        let witness =
            OwnServer::<Witness>::start(node, Witness::protocol(), Arc::clone(&state)).await?;
        let recording = Arc::new(Recording::new(Arc::clone(&state)));
        let name = DashboardServer::protocol();
        let store_routes = dashboard::store_router(Arc::clone(&recording));
        let args = (Arc::clone(&recording), store_routes);
        let dashboard = OwnServer::<DashboardServer>::start(node, name, args).await?;

        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("the operating system can create a runtime");
        state
            .liveness
            .observer_runtime
            .get_or_init(|| runtime.handle().clone());
        let (stop, stopped) = oneshot::channel();
        let observer = Self {
            state: Arc::clone(&state),
            recording: Arc::clone(&recording),
            runtime: runtime.handle().clone(),
            _stop_on_drop: Arc::new(stop),
        };
        let run = move || {
            let _inside = state.node.enter_block();
            let vitals = state.node.vitals();
            let watched = Arc::clone(&state);
            let watching = vitals.restarting("observer", move || watch::run(Arc::clone(&watched)));
            drop(task::spawn_on(runtime.handle(), watching));
            let record = move || dashboard::record(Arc::clone(&recording));
            drop(task::spawn_on(
                runtime.handle(),
                vitals.restarting("dashboard", record),
            ));
            // All tasks of the observer end with its runtime.
            runtime.block_on(async {
                tokio::select! {
                    biased;
                    _dropped = stopped => {}
                    never = dashboard.keep_running() => match never {},
                    never = witness.keep_running() => match never {},
                    never = server.keep_running() => match never {},
                }
            });
        };
        // The runtime catches the panics of its tasks.
        let thread = std::thread::Builder::new().name(THREAD_NAME.to_owned());
        thread
            .spawn(run)
            .expect("the operating system can start a thread");
        Ok(observer)
    }

    /// Returns a view for querying this node.
    #[must_use]
    pub fn local(&self) -> NodeView {
        self.node(self.state.node.id())
    }

    /// Returns a view for querying the node with the given ID, which can be any node in the
    /// cluster. That node must also be running an observer.
    #[must_use]
    pub fn node(&self, id: &NodeId) -> NodeView {
        NodeView {
            state: Arc::clone(&self.state),
            id: id.clone(),
        }
    }

    /// Returns the metrics of this node in the Prometheus text format.
    pub async fn metrics(&self) -> String {
        runtime::lend_to(&self.state.node, Box::pin(metrics::render(&self.state))).await
    }

    /// Passes the node's recent events to its neighbours, which report them in their metrics. The
    /// node calls this just before it leaves the cluster.
    #[doc(hidden)]
    pub fn pass_on_events(&self) {
        witness::tell_neighbours(&self.state);
    }

    /// Returns a router that serves `/livez`, `/readyz` and `/metrics`. A web service can merge
    /// this router with its own routes. These endpoints have no authentication.
    pub fn router<S>(&self) -> Router<S> {
        // The clone keeps the observer running for as long as the router exists.
        http::router(Arc::clone(&self.state))
            .layer(Extension(self.clone()))
            .with_state(())
    }

    /// Serves the [health check and metrics routes](Self::router) and the dashboard on a separate
    /// port, for as long as the observer runs. Returns the address that was bound.
    ///
    /// The dashboard only shows data to a client with a token. If `address` is a loopback address
    /// and standard error is a terminal, this method generates a [read-only](Token::read_only)
    /// token, and prints a link with it. Otherwise, use
    /// [`listen_with_token`](Self::listen_with_token).
    ///
    /// # Errors
    /// Returns an error if the address can't be bound.
    pub fn listen(&self, address: SocketAddr) -> io::Result<SocketAddr> {
        self.serve(address, None)
    }

    /// Like [`listen`](Self::listen), but with your own access token, which is never printed. A
    /// dashboard client that presents `token` can read all data. Unless the token is
    /// [read-only](Token::read_only), the client can also stop, restart, suspend and trace
    /// processes on any node.
    ///
    /// # Errors
    /// Returns an error if the address can't be bound.
    pub fn listen_with_token(&self, address: SocketAddr, token: Token) -> io::Result<SocketAddr> {
        self.serve(address, Some(token))
    }

    fn serve(&self, address: SocketAddr, token: Option<Token>) -> io::Result<SocketAddr> {
        let listener = std::net::TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        noex_core::info!(%address, "serving the dashboard, /livez, /readyz and /metrics");
        let _inside = self.runtime.enter();
        let token = token.or_else(|| dashboard::print_link(address));
        let access = Access::new(address.ip(), token);
        let dashboard = dashboard::router(Arc::clone(&self.recording), access);
        let router = http::router(Arc::clone(&self.state)).merge(dashboard);
        let serve = http::serve(TcpListener::from_std(listener)?, router);
        // A panic closes the port, which fails the health checks.
        drop(task::spawn_on(&self.runtime, serve));
        Ok(address)
    }
}

/// A handle for querying one node. Created by [`Observer::local`] and [`Observer::node`].
///
/// <span class="stab portability">Requires the `observe` feature</span>
///
/// # Errors
/// A query to another node is sent as a remote call, so it can fail with a [`CallError`] like any
/// other call. The error is [`CallError::NoProcess`] if that node has no observer.
#[derive(Debug, Clone)]
pub struct NodeView {
    state: Arc<State>,
    id: NodeId,
}

#[expect(clippy::missing_errors_doc, reason = "documented once, at the type")]
impl NodeView {
    /// Returns the status of the node, and what it knows about the other nodes.
    pub async fn nodes(&self) -> Result<Snapshot, CallError> {
        match self.ask(Query::Nodes).await? {
            Answer::Nodes(answer) => Ok(answer),
            _ => Err(CallError::WrongServer),
        }
    }

    /// Returns one page of the sorted process list. `rows` selects the range of rows to return,
    /// such as `0..20`. A page contains at most 1,000 processes.
    pub async fn processes(
        &self,
        sort: SortBy,
        rows: Range<usize>,
    ) -> Result<Page<ProcessRow>, CallError> {
        match self.ask(Query::Processes { sort, rows }).await? {
            Answer::Processes(answer) => Ok(answer),
            _ => Err(CallError::WrongServer),
        }
    }

    /// Returns the details of a process, or `None` if it is not running on the node.
    pub async fn process(&self, pid: Pid) -> Result<Option<Box<ProcessDetail>>, CallError> {
        match self.ask(Query::Process(pid)).await? {
            Answer::Process(answer) => Ok(answer),
            _ => Err(CallError::WrongServer),
        }
    }

    /// Returns the node's supervision trees as a flat list of up to 5,000 rows. Each supervisor's
    /// row is followed by the rows of its children. Only the first 100 children of each supervisor
    /// are listed.
    pub async fn supervision_trees(&self) -> Result<Vec<TreeRow>, CallError> {
        match self.ask(Query::SupervisionTrees).await? {
            Answer::SupervisionTrees(answer) => Ok(answer),
            _ => Err(CallError::WrongServer),
        }
    }

    /// Returns one page of the cluster-wide names, sorted by name. Each name is paired with the pid
    /// of the process that is registered under it. A page contains at most 1,000 names.
    pub async fn names(&self, rows: Range<usize>) -> Result<Page<(Arc<str>, Pid)>, CallError> {
        match self.ask(Query::Names(rows)).await? {
            Answer::Names(answer) => Ok(answer),
            _ => Err(CallError::WrongServer),
        }
    }

    /// For each distributed supervisor on the node, returns where its children are running. A
    /// supervisor that does not answer within half a second is left out.
    pub async fn placement(
        &self,
    ) -> Result<BTreeMap<String, Vec<DistributedChildInfo>>, CallError> {
        match self.ask(Query::Placement).await? {
            Answer::Placement(answer) => Ok(answer),
            _ => Err(CallError::WrongServer),
        }
    }

    /// Returns the open sessions with other nodes.
    pub async fn sessions(&self) -> Result<Vec<Session>, CallError> {
        match self.ask(Query::Sessions).await? {
            Answer::Sessions(answer) => Ok(answer),
            _ => Err(CallError::WrongServer),
        }
    }

    /// Returns the 64 most recent events of each kind, ordered from oldest to newest.
    pub async fn events(&self) -> Result<Vec<Event>, CallError> {
        match self.ask(Query::Events).await? {
            Answer::Events(answer) => Ok(answer),
            _ => Err(CallError::WrongServer),
        }
    }

    async fn ask(&self, query: Query) -> Result<Answer, CallError> {
        if self.id == *self.state.node.id() {
            let answer = Box::pin(query::answer(&self.state, query));
            return Ok(runtime::lend_to(&self.state.node, answer).await);
        }
        let call = QueryServer::call((query::NAME, &self.id), |reply| (query, reply));
        task::within(&self.state.node, call).await
    }
}
