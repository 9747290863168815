//! `DynamicSupervisor`: children that are started at run time, such as one for each connection.

use std::future::Future;
use std::time::Duration;

use noex_core::inspect::Role;
use noex_core::mailbox::Info;
use noex_core::{CallError, ExitReason, NodeLocal, Pid, ReplyTo};
use noex_gen_server::{At, Context, Dest, Flow, GenServer, ServerRef, Start};
use serde::{Deserialize, Serialize};

use crate::RestartDelay;
use crate::intensity::Intensity;
use crate::supervisor::machine::{Input, Machine, Rules, SupervisorKind};
use crate::supervisor::server::{TIMEOUT, request};
use crate::supervisor::shell::Shell;
use crate::supervisor::{ChildCounts, ChildInfo, ChildSpec, StartChildError, TerminateChildError};

/// A supervisor for children that are started at runtime, for example a process for each
/// connection, job or player.
///
/// Any number of children can be started from the same specification. Children that exit are
/// restarted according to their [`Restart`](crate::Restart) policy.
///
/// Children are identified by their pids. To distinguish them in logs and in
/// [`ChildInfo`](crate::ChildInfo), the supervisor appends a number to the ID from each child's
/// specification, as in `worker.17`. When a child exits and is not restarted, the supervisor
/// removes it.
///
/// When the supervisor exits, it stops all children concurrently, so the shutdown takes only as
/// long as the slowest child needs to stop. In other respects, it works like a
/// [`Supervisor`](crate::Supervisor): it handles no other messages while it starts a child,
/// and a restarted child keeps its mailbox.
///
/// `terminate_child` stops a child gracefully, and the supervisor serves other requests meanwhile.
/// If the child takes too long, the supervisor kills it and logs a warning. Its queued messages are
/// then lost, but `terminate_child` still returns `Ok`.
///
/// A child that keeps failing restarts with a backoff of up to 5 s. The supervisor never gives up,
/// unless you set a [limit](DynamicSupervisorBuilder::intensity).
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let _node = Node::start_local().await;
/// let games = DynamicSupervisor::builder().max_children(2).start().await?;
/// let game = ChildSpec::new("game", || Agent::start(|| 0_u32)).restart(Restart::Transient);
///
/// let first = games.start_child(game.clone()).await?;
/// games.start_child(game.clone()).await?;
/// assert!(games.start_child(game).await.is_err());
/// games.terminate_child(first).await?;
/// assert_eq!(&*games.which_children().await?[0].id, "game.1");
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct DynamicSupervisor(Shell);

/// The arguments of a [`DynamicSupervisor`]. Created by its [builder](DynamicSupervisor::builder).
#[derive(Debug, Clone)]
pub struct DynamicSupervisorArgs {
    pub(super) rules: Rules,
}

impl Default for DynamicSupervisorArgs {
    fn default() -> Self {
        let children_max = usize::MAX;
        let rules = Rules {
            kind: SupervisorKind::Dynamic { children_max },
            ..Rules::default()
        };
        Self { rules }
    }
}

impl DynamicSupervisor {
    /// Returns a builder for a supervisor. By default it accepts any number of children.
    pub fn builder() -> DynamicSupervisorBuilder {
        DynamicSupervisorBuilder::default()
    }
}

impl GenServer for DynamicSupervisor {
    type Args = DynamicSupervisorArgs;
    type Call = DynamicSupervisorCall;
    type Cast = ();

    const __ROLE: Role = Role::Supervisor;

    const __OWNED_STOP_TIMEOUT: Option<Duration> = Some(Duration::MAX);

    async fn init(args: DynamicSupervisorArgs, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        let machine = Machine::new(args.rules);
        Shell::begin(machine, Vec::new(), cx).await.map(Self)
    }

    async fn handle_call(&mut self, call: DynamicSupervisorCall, _cx: &mut Context<Self>) -> Flow {
        match call {
            DynamicSupervisorCall::WhichChildren(reply) => reply.send(self.0.children().infos()),
            DynamicSupervisorCall::CountChildren(reply) => reply.send(self.0.children().counts()),
            DynamicSupervisorCall::StartChild(spec, reply) => {
                let answer = self.0.request(Input::StartChild(spec.0)).await;
                reply.send(answer.into_started());
            }
            DynamicSupervisorCall::TerminateChild(pid, reply) => self.0.terminate(pid, reply).await,
        }
        Flow::Continue
    }

    async fn handle_info(&mut self, info: Info, _cx: &mut Context<Self>) -> Flow {
        self.0.handle_info(info).await
    }

    async fn terminate(&mut self, _reason: &ExitReason, _cx: &mut Context<Self>) {
        self.0.shut_down().await;
    }
}

/// Configures and starts a [`DynamicSupervisor`]. Created by [`DynamicSupervisor::builder`].
///
/// # Examples
/// A player's illegal moves cost only themselves:
/// ```
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let _node = Node::start_local().await;
/// let players = DynamicSupervisor::builder().max_children(10_000).start_link().await?;
/// players.start_child(ChildSpec::new("player", || Agent::start(|| 0_u32).name("ann"))).await?;
///
/// for _ in 0..5 {
///     Agent::cast("ann", |_: &mut u32| panic!("illegal move"))?;
/// }
/// assert_eq!(Agent::get("ann", |score: &u32| *score).await?, 0);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, Default)]
#[must_use = "nothing is started until `start` is called"]
pub struct DynamicSupervisorBuilder {
    args: DynamicSupervisorArgs,
}

impl DynamicSupervisorBuilder {
    /// Sets a restart limit that all children share; see
    /// [`SupervisorBuilder::intensity`](super::SupervisorBuilder::intensity). Beyond it, the
    /// supervisor exits, and its parent restarts it without any children.
    pub fn intensity(mut self, restarts: usize, period: Duration) -> Self {
        self.args.rules.intensity = Intensity::new(restarts, period);
        self.args.rules.has_own_limit = true;
        self
    }

    /// Sets a delay before a child is restarted, and with it a limit; see
    /// [`SupervisorBuilder::restart_delay`](super::SupervisorBuilder::restart_delay).
    pub const fn restart_delay(mut self, delay: RestartDelay) -> Self {
        self.args.rules.restart_delay = delay;
        self.args.rules.has_own_limit = true;
        self
    }

    /// Limits the number of children, including children that are waiting for a restart. There is
    /// no limit by default.
    pub const fn max_children(mut self, children: usize) -> Self {
        self.args.rules.kind = SupervisorKind::Dynamic {
            children_max: children,
        };
        self
    }

    /// Starts the supervisor.
    ///
    /// # Errors
    /// Fails with a [`StartError`](noex_gen_server::StartError), like any other server.
    ///
    /// # Examples
    /// See [`DynamicSupervisor`].
    pub fn start(self) -> Start<DynamicSupervisor> {
        DynamicSupervisor::start(self.args)
    }

    /// Like [`start`](Self::start), but links the supervisor to the calling process.
    ///
    /// # Errors
    /// Same as [`start`](Self::start).
    pub fn start_link(self) -> Start<DynamicSupervisor> {
        DynamicSupervisor::start_link(self.args)
    }
}

/// The calls of a [`DynamicSupervisor`]. [`DynamicSupervisorClient`] has a method for each of them.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DynamicSupervisorCall {
    /// Returns the children, in the order in which they were started.
    WhichChildren(ReplyTo<Vec<ChildInfo>>),
    /// Returns the number of children, broken down by state and kind.
    CountChildren(ReplyTo<ChildCounts>),
    /// Adds a child and starts it.
    StartChild(NodeLocal<ChildSpec>, ReplyTo<Result<Pid, StartChildError>>),
    /// Stops a child.
    TerminateChild(Pid, ReplyTo<Result<(), TerminateChildError>>),
}

/// Client methods for a [`DynamicSupervisor`].
///
/// You can call these methods on a reference to the supervisor, on an address created from its
/// name, such as `DynamicSupervisor::at("pool")`, or on its [`Partition`](crate::Partition). Except
/// for [`start_child`](Self::start_child), the methods can also be called from other nodes.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let _node = Node::start_local().await;
/// DynamicSupervisor::builder().start().name("games").await?;
///
/// let games = DynamicSupervisor::at("games");
/// let pid = games.start_child(ChildSpec::new("game", || Agent::start(|| 0_u32))).await?;
/// assert_eq!(games.which_children().await?[0].pid, Some(pid));
/// games.terminate_child(pid).await?;
/// assert_eq!(games.count_children().await?.active, 0);
/// # Ok(())
/// # }
/// ```
pub trait DynamicSupervisorClient: Dest<DynamicSupervisor> + Sync {
    /// Returns the children, in the order in which they were started.
    ///
    /// # Errors
    /// Returns [`CallError`] if the supervisor did not reply.
    fn which_children(&self) -> impl Future<Output = Result<Vec<ChildInfo>, CallError>> + Send {
        DynamicSupervisor::call(self, DynamicSupervisorCall::WhichChildren).timeout(TIMEOUT)
    }

    /// Returns the number of children, broken down by state and kind.
    ///
    /// # Errors
    /// Returns [`CallError`] if the supervisor did not reply.
    fn count_children(&self) -> impl Future<Output = Result<ChildCounts, CallError>> + Send {
        DynamicSupervisor::call(self, DynamicSupervisorCall::CountChildren).timeout(TIMEOUT)
    }

    /// Starts a child. The ID in the child's specification does not have to be unique.
    ///
    /// # Errors
    /// Fails with a [`StartChildError`]. If the supervisor did not reply, the outcome is unknown.
    /// Any other error means that the child was not added.
    fn start_child(
        &self,
        spec: ChildSpec,
    ) -> impl Future<Output = Result<Pid, StartChildError>> + Send {
        let start = |reply| DynamicSupervisorCall::StartChild(NodeLocal(spec), reply);
        request::<DynamicSupervisor, _, _>(self, start)
    }

    /// Stops and removes the child with the given `pid`. If the child is waiting to be restarted,
    /// pass the pid that it had before it exited.
    ///
    /// The child first handles its queued messages. Until it has exited, it is listed as running,
    /// and counts towards `max_children`. The supervisor serves other requests meanwhile. A child
    /// that terminates itself gets the reply at once. A child that exceeds its
    /// [`Shutdown`](crate::Shutdown) limit is killed, and the result is still `Ok`.
    ///
    /// # Errors
    /// Fails with a [`TerminateChildError`].
    fn terminate_child(
        &self,
        pid: Pid,
    ) -> impl Future<Output = Result<(), TerminateChildError>> + Send {
        let terminate = move |reply| DynamicSupervisorCall::TerminateChild(pid, reply);
        request::<DynamicSupervisor, _, _>(self, terminate)
    }
}

impl DynamicSupervisorClient for ServerRef<DynamicSupervisor> {}

impl<D: Dest<DynamicSupervisor> + Sync> DynamicSupervisorClient for At<DynamicSupervisor, D> {}
