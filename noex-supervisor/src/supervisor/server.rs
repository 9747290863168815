//! `Supervisor`: its builder, its methods, and the server that runs its machine.

use std::future::Future;
use std::time::Duration;

use noex_core::inspect::Role;
use noex_core::mailbox::Info;
use noex_core::{CallError, ExitReason, NodeLocal, Pid, ReplyTo, Wire};
use noex_gen_server::{At, Context, Dest, Flow, GenServer, ServerRef, Start};
use serde::{Deserialize, Serialize};

use super::child_spec::ChildSpec;
use super::children::{ChildCounts, ChildInfo};
use super::error::{DeleteChildError, RestartChildError, StartChildError, TerminateChildError};
use super::machine::{Input, Machine, Rules};
use super::shell::Shell;
use crate::intensity::Intensity;
use crate::{AutoShutdown, RestartDelay, Shutdown, Strategy};

/// A server that keeps its children running, either on the supervisor's own node or [on other
/// nodes](ChildSpec::remote).
///
/// The supervisor starts the children in order, waiting for each child's `init` before it starts
/// the next, and stops them in reverse order. While it starts or stops a child, it handles no other
/// messages, as in Erlang/OTP. It logs a warning if a child takes 5 s or longer to start.
///
/// # Restarts
/// A restarted child keeps its local names and its queued calls and casts, except for the message
/// that it was handling. Temporary and remote children keep no mailbox.
///
/// - After a crash in a call or a cast from another process, the child restarts at once.
/// - Other failures back off from 100 ms to 5 s. Meanwhile casts wait, and calls fail with
///   [`CallError::NoProcess`]. The supervisor gives up after a minute in which each attempt has
///   failed within a second.
/// - A server that has never got through its first continuations, or any other child that has never
///   run for 5 s, restarts at once. The supervisor gives up beyond 3 such restarts in 5 s.
///
/// An [`intensity`](SupervisorBuilder::intensity) or a
/// [`restart_delay`](SupervisorBuilder::restart_delay) replaces these three rules.
///
/// A supervisor that gives up stops all its children, and exits with
/// [`ExitReason::ShutdownWith`]. Under `#[noex::main]`, the program then exits with an error,
/// unless the supervisor was started with a link, for example as the child of another supervisor.
///
/// If a supervisor is killed, its children exit too, because they are linked to it.
///
/// # Details of the backoff
/// The first failure is followed by an immediate restart, and so is an attempt that has lasted for
/// a second. A run of 5 s resets the backoff. Messages from the child's own tasks and linked
/// children count as its own. If a hundred processes in a row each crash on a new message within
/// 10 ms, further restarts wait for 10 ms.
///
/// # Kept mailboxes
/// - The child's old pid becomes invalid. Its `Global` name is released, unless it runs below a
///   distributed supervisor. A local name that the old process has registered at run time is free
///   again once the new process has started.
/// - If a start fails, so do the queued calls. If the child is not restarted, the queued calls
///   fail, and noex logs the number of dropped casts.
/// - A sibling that restarts with the child finishes its current handler, runs `terminate`, and
///   keeps its mailbox too.
/// - A child's queued cast to itself reaches the replacement, whereas the messages of its timers
///   and of `cast_when` don't. While it is starting, a child or an entity can cast to itself even
///   if its mailbox is full.
///
/// A call does not wait for a child that can't start until the caller has returned or stopped. That
/// happens if the child's `init` or first continuation calls a server that is calling the child, or
/// if a sibling calls the child while the supervisor starts or stops that sibling. noex finds such
/// a cycle in about 0.2 s, or within a second across nodes. Until the child has started, calls to
/// it then fail with [`CallError::NoProcess`].
///
/// # A child that calls its supervisor
/// A call from the child's `init` deadlocks, or fails if the supervisor is itself a child that is
/// starting. The call of a local child that is being stopped fails with [`CallError::Deadlock`], so
/// that the stop can go on. noex logs the deadlock, unless the supervisor is stopping a child that
/// runs on another node.
///
/// # Global names
/// If another process holds a child's [`Global`](noex_registry::Global) name, the child does not
/// start until the name is free. This gives you failover when several nodes run the same program:
/// one node runs the child, and another node takes over when that node or the child stops. A
/// takeover that fails is retried with the backoff. Prefer a `DistributedSupervisor`, which never
/// gives up.
///
/// A takeover does not count as a restart, and does not affect other children. The child that takes
/// over also does not wait for the children after it to finish their `init`, because those children
/// may depend on it.
///
/// This waiting only applies to `Global` names. If a child's local name is taken, the child fails
/// to start.
///
/// # Singletons
/// A child with a `Global` name under a local supervisor has these drawbacks, compared with a
/// child of a `DistributedSupervisor`:
///
/// - Casts are rejected while the name passes to another node, and neither the mailbox nor the
///   state moves.
/// - Two copies can run even without a partition, if two nodes start at the same time.
/// - The new copy can start before the old copy's slow `#[terminate]` has finished.
/// - If the server finishes its work and exits normally, it is started again, because the other
///   nodes see that its name is free.
/// - If the server fails to start when it takes over, it is retried with a backoff. The
///   supervisor can give up, and the next node then meets the same failure.
///
/// # Examples
/// After a panic, the child starts again with its initial state and a new pid, under the same name.
/// ```
/// use noex::prelude::*;
///
/// struct Stock(u32);
///
/// #[noex::server]
/// impl Stock {
///     fn init(count: u32) -> Self {
///         Self(count)
///     }
///
///     #[call]
///     fn take(&mut self, count: u32) -> u32 {
///         self.0 = self.0.checked_sub(count).expect("out of stock");
///         self.0
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let supervisor = Supervisor::builder()
///     .strategy(Strategy::OneForOne)
///     .child(ChildSpec::new("tea", || Stock::start(10).name("tea")))
///     .child(ChildSpec::new("cocoa", || Stock::start(5)).restart(Restart::Transient))
///     .start()
///     .await?;
///
/// let tea = Stock::at("tea");
/// assert_eq!(tea.take(3).await?, 7);
/// assert!(matches!(tea.take(99).await, Err(CallError::Exited(_))));
/// assert_eq!(tea.take(1).await?, 9);
///
/// supervisor.stop().await?;
/// assert_eq!(tea.take(1).await, Err(CallError::NoProcess));
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Supervisor {
    shell: Shell,
    /// For the children that set none.
    shutdown: Shutdown,
}

/// The arguments of a [`Supervisor`]. Created by its [builder](Supervisor::builder).
#[derive(Debug, Clone, Default)]
pub struct SupervisorArgs {
    pub(super) rules: Rules,
    pub(super) children: Vec<ChildSpec>,
    shutdown: Shutdown,
}

impl Supervisor {
    /// Returns a builder for a supervisor. By default it has no children, and restarts only the
    /// child that exited.
    pub fn builder() -> SupervisorBuilder {
        SupervisorBuilder::default()
    }
}

impl GenServer for Supervisor {
    type Args = SupervisorArgs;
    type Call = SupervisorCall;
    type Cast = ();

    const __ROLE: Role = Role::Supervisor;

    const __OWNED_STOP_TIMEOUT: Option<Duration> = Some(Duration::MAX);

    async fn init(args: SupervisorArgs, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        let machine = Machine::new(args.rules);
        let shutdown = args.shutdown;
        let children = args.children.into_iter();
        let children = children.map(|spec| spec.or_shutdown(shutdown)).collect();
        let shell = Shell::begin(machine, children, cx).await?;
        Ok(Self { shell, shutdown })
    }

    async fn handle_call(&mut self, call: SupervisorCall, _cx: &mut Context<Self>) -> Flow {
        match call {
            SupervisorCall::WhichChildren(reply) => reply.send(self.shell.children().infos()),
            SupervisorCall::CountChildren(reply) => reply.send(self.shell.children().counts()),
            SupervisorCall::StartChild(spec, reply) => {
                let spec = spec.0.or_shutdown(self.shutdown);
                let answer = self.shell.request(Input::StartChild(spec)).await;
                reply.send(answer.into_started());
            }
            SupervisorCall::TerminateChild(id, reply) => {
                let answer = self.shell.request(Input::TerminateChild(id.into())).await;
                reply.send(answer.into_terminated());
            }
            SupervisorCall::RestartChild(id, reply) => {
                let answer = self.shell.request(Input::RestartChild(id.into())).await;
                reply.send(answer.into_restarted());
            }
            SupervisorCall::DeleteChild(id, reply) => {
                let answer = self.shell.request(Input::DeleteChild(id.into())).await;
                reply.send(answer.into_deleted());
            }
        }
        Flow::Continue
    }

    async fn handle_info(&mut self, info: Info, _cx: &mut Context<Self>) -> Flow {
        self.shell.handle_info(info).await
    }

    async fn terminate(&mut self, _reason: &ExitReason, _cx: &mut Context<Self>) {
        self.shell.shut_down().await;
    }
}

/// Configures and starts a [`Supervisor`]. Created by [`Supervisor::builder`].
///
/// # Examples
/// See [`Supervisor`] and [`SupervisorClient`].
#[derive(Debug, Clone, Default)]
#[must_use = "nothing is started until `start` is called"]
pub struct SupervisorBuilder {
    args: SupervisorArgs,
}

impl SupervisorBuilder {
    /// Sets which children are restarted when one of them exits. The default is
    /// [`Strategy::OneForOne`].
    pub const fn strategy(mut self, strategy: Strategy) -> Self {
        self.args.rules.strategy = strategy;
        self
    }

    /// Sets a restart limit as in Erlang/OTP, instead of [the default rules](Supervisor#restarts).
    /// If more than `restarts` restarts are needed within `period`, the supervisor exits.
    ///
    /// A crash on a message that was already queued at the previous crash does not count.
    pub fn intensity(mut self, restarts: usize, period: Duration) -> Self {
        self.args.rules.intensity = Intensity::new(restarts, period);
        self.args.rules.has_own_limit = true;
        self
    }

    /// Sets a delay before a child is restarted, instead of [the default rules](Supervisor#restarts).
    /// The limit is then 3 restarts in 5 s, unless you set an [`intensity`](Self::intensity).
    ///
    /// If the strategy restarts other children together with this child, they keep running until the
    /// delay is over. Calls fail during the delay, unless it follows a bad message and lasts a
    /// second or less. A crash on a message that was already queued at the previous crash has no
    /// delay.
    ///
    /// # Examples
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::supervisor::{RestartDelay, Supervisor};
    ///
    /// let builder = Supervisor::builder().restart_delay(RestartDelay {
    ///     first: Duration::from_millis(100),
    ///     max: Duration::from_secs(30),
    /// });
    /// # drop(builder);
    /// ```
    pub const fn restart_delay(mut self, delay: RestartDelay) -> Self {
        self.args.rules.restart_delay = delay;
        self.args.rules.has_own_limit = true;
        self
    }

    /// Sets how the supervisor stops children that have no [shutdown setting](ChildSpec::shutdown)
    /// of their own, such as the workers of a [pool](super::PartitionSupervisor). The default is
    /// [`Shutdown::WhileProgressing`].
    pub const fn shutdown(mut self, shutdown: Shutdown) -> Self {
        self.args.shutdown = shutdown;
        self
    }

    /// Sets whether the supervisor exits with
    /// [`ExitReason::Shutdown`](noex_core::ExitReason::Shutdown) when its
    /// [significant](ChildSpec::significant) children have exited. By default it does not.
    ///
    /// Only children that exit on their own count, not children that the supervisor stops.
    ///
    /// If the supervisor is itself a child, its parent restarts it after an automatic shutdown,
    /// unless the supervisor's restart policy is [transient](crate::Restart::Transient) or
    /// temporary.
    ///
    /// # Examples
    /// A cache that is only needed while a job runs:
    /// ```
    /// use noex::prelude::*;
    /// use noex::supervisor::AutoShutdown;
    /// # struct Server;
    /// # #[noex::server]
    /// # impl Server {
    /// #     fn init() -> Self { Self }
    /// # }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let node = Node::start_local().await;
    /// let job = ChildSpec::new("job", || Server::start(()).name("job"));
    /// let supervisor = Supervisor::builder()
    ///     .auto_shutdown(AutoShutdown::AnySignificant)
    ///     .child(ChildSpec::new("cache", || Server::start(())))
    ///     .child(job.restart(Restart::Transient).significant())
    ///     .start()
    ///     .await?;
    ///
    /// let ended = node.local().ended(supervisor.pid());
    /// Server::stop("job").await?;
    /// assert_eq!(ended.await, ExitReason::Shutdown);
    /// # Ok(())
    /// # }
    /// ```
    pub const fn auto_shutdown(mut self, auto_shutdown: AutoShutdown) -> Self {
        self.args.rules.auto_shutdown = auto_shutdown;
        self
    }

    /// Adds a child. Children start in the order in which they were added, and stop in reverse
    /// order.
    pub fn child(mut self, spec: ChildSpec) -> Self {
        self.args.children.push(spec);
        self
    }

    /// Adds several children, in order.
    pub fn children(mut self, specs: impl IntoIterator<Item = ChildSpec>) -> Self {
        self.args.children.extend(specs);
        self
    }

    /// Starts the supervisor. Completes when all its children have started.
    ///
    /// # Errors
    /// Fails with a [`StartError`](noex_gen_server::StartError), like any other server. If a child
    /// fails to start, the children that were started before it are stopped.
    pub fn start(self) -> Start<Supervisor> {
        Supervisor::start(self.args)
    }

    /// Like [`start`](Self::start), but links the supervisor to the calling process.
    ///
    /// # Errors
    /// Same as [`start`](Self::start).
    pub fn start_link(self) -> Start<Supervisor> {
        Supervisor::start_link(self.args)
    }
}

/// The time-out of calls to a supervisor, which may have to wait for the `init` or the shutdown of
/// a child. The time-out is long, because those steps have their own time limits.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3600);

/// The calls of a [`Supervisor`]. [`SupervisorClient`] has a method for each of them.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SupervisorCall {
    /// Returns the children, in order.
    WhichChildren(ReplyTo<Vec<ChildInfo>>),
    /// Returns the number of children, broken down by state and kind.
    CountChildren(ReplyTo<ChildCounts>),
    /// Adds a child and starts it.
    StartChild(NodeLocal<ChildSpec>, ReplyTo<Result<Pid, StartChildError>>),
    /// Stops a child.
    TerminateChild(String, ReplyTo<Result<(), TerminateChildError>>),
    /// Starts a stopped child.
    RestartChild(String, ReplyTo<Result<Pid, RestartChildError>>),
    /// Removes a stopped child.
    DeleteChild(String, ReplyTo<Result<(), DeleteChildError>>),
}

/// Client methods for a [`Supervisor`].
///
/// You can call these methods on a reference to the supervisor, or on an address created from its
/// name, such as `Supervisor::at("pool")`. Except for [`start_child`](Self::start_child), the
/// methods can also be called from other nodes.
///
/// # Examples
/// ```
/// use std::time::Duration;
///
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let _node = Node::start_local().await;
/// let queue = |id: &str| ChildSpec::new(id, || Agent::start(Vec::<String>::new));
/// let supervisor = Supervisor::builder()
///     .children([queue("mail"), queue("fax")])
///     .shutdown(Shutdown::After(Duration::from_secs(1)))
///     .start_link()
///     .await?;
/// supervisor.start_child(queue("chat")).await?;
///
/// // Take a child out of service, and bring it back.
/// supervisor.terminate_child("mail").await?;
/// let counts = supervisor.count_children().await?;
/// assert_eq!((counts.specs, counts.active), (3, 2));
/// let pid = supervisor.restart_child("mail").await?;
/// assert_eq!(supervisor.which_children().await?[0].pid, Some(pid));
///
/// // Only a stopped child can be deleted.
/// assert!(supervisor.delete_child("fax").await.is_err());
/// supervisor.terminate_child("fax").await?;
/// supervisor.delete_child("fax").await?;
/// assert_eq!(supervisor.count_children().await?.specs, 2);
/// # Ok(())
/// # }
/// ```
pub trait SupervisorClient: Dest<Supervisor> + Sync {
    /// Returns the children, in start order.
    ///
    /// # Errors
    /// Returns [`CallError`] if the supervisor did not reply.
    fn which_children(&self) -> impl Future<Output = Result<Vec<ChildInfo>, CallError>> + Send {
        Supervisor::call(self, SupervisorCall::WhichChildren).timeout(TIMEOUT)
    }

    /// Returns the number of children, broken down by state and kind.
    ///
    /// # Errors
    /// Returns [`CallError`] if the supervisor did not reply.
    fn count_children(&self) -> impl Future<Output = Result<ChildCounts, CallError>> + Send {
        Supervisor::call(self, SupervisorCall::CountChildren).timeout(TIMEOUT)
    }

    /// Adds a child to the end of the supervisor's list of children, and starts it.
    ///
    /// # Errors
    /// Fails with a [`StartChildError`]. In most cases, an error means that the child was not
    /// added. However, the child may have been added if it [declined to
    /// start](StartChildError::Ignored), or if the supervisor did not reply.
    fn start_child(
        &self,
        spec: ChildSpec,
    ) -> impl Future<Output = Result<Pid, StartChildError>> + Send {
        let start = |reply| SupervisorCall::StartChild(NodeLocal(spec), reply);
        request::<Supervisor, _, _>(self, start)
    }

    /// Stops a child, which first handles its queued messages. The supervisor does nothing else
    /// meanwhile. If the child is temporary, it is also removed. Otherwise, it can later be
    /// [restarted](Self::restart_child) or [deleted](Self::delete_child).
    ///
    /// # Errors
    /// Fails with a [`TerminateChildError`].
    fn terminate_child(
        &self,
        id: &str,
    ) -> impl Future<Output = Result<(), TerminateChildError>> + Send {
        let id = id.to_owned();
        let terminate = move |reply| SupervisorCall::TerminateChild(id, reply);
        request::<Supervisor, _, _>(self, terminate)
    }

    /// Starts a stopped child.
    ///
    /// # Errors
    /// Fails with a [`RestartChildError`]. If the supervisor did not reply, the outcome is unknown.
    /// Any other error means that this call did not start the child.
    fn restart_child(
        &self,
        id: &str,
    ) -> impl Future<Output = Result<Pid, RestartChildError>> + Send {
        let id = id.to_owned();
        let restart = move |reply| SupervisorCall::RestartChild(id, reply);
        request::<Supervisor, _, _>(self, restart)
    }

    /// Removes a stopped child.
    ///
    /// # Errors
    /// Fails with a [`DeleteChildError`]. If the supervisor did not reply, the outcome is unknown.
    /// Any other error means that nothing was removed.
    fn delete_child(&self, id: &str) -> impl Future<Output = Result<(), DeleteChildError>> + Send {
        let id = id.to_owned();
        let delete = move |reply| SupervisorCall::DeleteChild(id, reply);
        request::<Supervisor, _, _>(self, delete)
    }
}

impl SupervisorClient for ServerRef<Supervisor> {}

impl<D: Dest<Supervisor> + Sync> SupervisorClient for At<Supervisor, D> {}

/// Asks a supervisor of either kind to change a child. The error includes that of the call.
pub(super) fn request<S: GenServer, T: Wire, E: Wire + From<CallError>>(
    to: impl Dest<S> + Send,
    make: impl FnOnce(ReplyTo<Result<T, E>>) -> S::Call + Send,
) -> impl Future<Output = Result<T, E>> + Send {
    let call = S::call(to, make).timeout(TIMEOUT);
    async move { call.await? }
}
