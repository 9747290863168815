//! `RemoteChild`: chooses the node of a child, and asks that node's spawner to start it.
//!
//! If a node is unreachable or rejects the request, another one is chosen within the same attempt.
//! A child's exit can arrive before its node is declared down, so separate attempts would exhaust
//! the restart limit.
//!
//! The child is linked before `init`, and the request has no timeout. Otherwise the supervisor
//! could give up on a slow `init`, which then succeeds as a second copy.
//!
//! The child has no local proxy, because `which_children` would return the proxy's pid, and killing
//! the proxy would not wait for the child. A child without a node does not hold back later ones,
//! because a node's boot would then depend on another node.

use std::any::TypeId;
use std::fmt;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use noex_core::log::Escaped;
use noex_core::process::{Contained, catch};
use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{CallError, EventKind, ExitReason, LocalNode, NodeId, Pid, report, task};
use noex_gen_server::{HolderChange, StartError};
use noex_registry::{Global, Registry};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::child_spec::{ChildId, ChildSpec};
use super::failed_nodes::FailedNodes;
use super::taken_name::FailedStart;
use super::{DynamicSupervisor, Supervisor};
use crate::Shutdown;
use crate::exit_causes::ExitCauses;
use crate::spawner::{ChildReply, ChildRequest, RemoteStart, Spawner, encode_args, group_of};

/// How often a child without a node repeats its choice.
const CHOICE_INTERVAL: Duration = Duration::from_millis(200);

/// The pause before a node that was unreachable is tried again.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// How long a child waits for a node before a warning. A shorter wait is normal while a
/// cluster boots.
const WARNING_DELAY: Duration = Duration::from_secs(10);

/// How often a taken name is tried again while its holder runs, which may have unregistered it.
const NAME_INTERVAL: Duration = Duration::from_mins(1);

/// How long one attempt goes on to further nodes, unless the child avoids failed nodes. The
/// supervisor waits for the attempt, and an outage makes `init` fail on all nodes.
const ATTEMPT_TIME_MAX: Duration = Duration::from_secs(1);

type Choose = dyn Fn(&[NodeId]) -> Option<NodeId> + Send + Sync;

impl ChildSpec {
    /// Describes a child that can run on another node. Each time the child starts or restarts, the
    /// `choose` closure picks the node. The supervisor's strategy and its start and stop order
    /// apply as they do to a local child.
    ///
    /// `choose` receives the nodes that have registered `S` with
    /// [`register_server!`](crate::register_server) and are not stopping, including the
    /// supervisor's own node. The list is sorted and never empty.
    ///
    /// If the chosen node can't be reached, `choose` is called again without that node. Until
    /// `choose` returns a node from the list, the child waits on
    /// [standby](crate::ChildState::Standby), and `choose` is called periodically.
    ///
    /// - Where a restart limit applies, losing a node counts as one restart, regardless of how many
    ///   children ran on it. So does losing several nodes together, as in a network partition. A
    ///   graceful node shutdown does not count as a restart.
    /// - If `init` fails within a second, `choose` is called again without that node. The next
    ///   start is offered all nodes, unless you use [`avoid_failed_nodes`](Self::avoid_failed_nodes).
    /// - The child is stopped if its supervisor exits or becomes unreachable. During a network
    ///   partition, the replacement can start before the old child has stopped.
    /// - The child's mailbox is lost on restart.
    ///
    /// To run a supervisor as the remote child, or to set start options, implement [`RemoteStart`].
    /// A `DistributedSupervisor` chooses nodes itself, and can't start a remote child.
    ///
    /// # Failures
    /// | event | result |
    /// |---|---|
    /// | The child crashes, or its `init` fails. | The strategy and the backoff apply. The supervisor can't tell a bad message from another failure. |
    /// | The child's `init` hangs. | The supervisor waits, and reports how long the child has been starting. To limit the wait, set a timeout in `RemoteStart`. |
    /// | The child's node crashes, or the connection to it is lost. | The children restart on newly chosen nodes. Where a restart limit applies, this counts as one restart, however many children ran there. So does the loss of several nodes within one detection time, unless a further loss only affects children that were started since. |
    /// | The child's node stops gracefully. | The child handles its queued messages, and runs `terminate`. Permanent and transient children then restart elsewhere, which does not count towards the limit. |
    /// | The supervisor is killed, or its node is lost. | Each node stops that supervisor's children concurrently, and kills any that exceed their `shutdown` time. A child that is still in `init` is killed immediately. |
    ///
    /// While a child is on standby, `start_child` and `restart_child` return an error. A
    /// `DynamicSupervisor` accepts remote children too.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    /// # struct Encoder;
    /// # #[noex::server]
    /// # impl Encoder {
    /// #     fn init(_quality: u8) -> Self { Self }
    /// # }
    ///
    /// noex::supervisor::register_server!(Encoder);
    ///
    /// # fn main() {
    /// let encoder = ChildSpec::remote::<Encoder>("encoder", 80, |nodes| {
    ///     nodes.iter().find(|node| node.name().starts_with("gpu")).cloned()
    /// });
    /// let encoder = encoder.avoid_failed_nodes(std::time::Duration::from_secs(60));
    ///
    /// // Callers reach this child as `Global("preview")`, wherever it runs.
    /// let name = Global("preview");
    /// let preview = ChildSpec::remote_named::<Encoder>("preview", name, 20, |nodes| {
    ///     nodes.first().cloned()
    /// });
    /// let builder = Supervisor::builder().strategy(Strategy::OneForAll);
    /// let builder = builder.child(encoder).child(preview);
    /// # drop(builder);
    /// # }
    /// ```
    pub fn remote<S: RemoteStart>(
        id: impl Into<Arc<str>>,
        args: S::Input,
        choose: impl Fn(&[NodeId]) -> Option<NodeId> + Send + Sync + 'static,
    ) -> Self {
        Self::of_remote::<S>(id.into(), None, args, Box::new(choose))
    }

    /// Like [`remote`](Self::remote), but registers the child under `name` before its `init` runs.
    /// While another process holds the name, the child waits on standby.
    ///
    /// # Examples
    /// See [`remote`](Self::remote).
    pub fn remote_named<S: RemoteStart>(
        id: impl Into<Arc<str>>,
        name: Global<impl AsRef<str>>,
        args: S::Input,
        choose: impl Fn(&[NodeId]) -> Option<NodeId> + Send + Sync + 'static,
    ) -> Self {
        let Global(name) = name;
        let name = name.as_ref().to_owned();
        Self::of_remote::<S>(id.into(), Some(name), args, Box::new(choose))
    }

    /// Excludes a node for `period` after a [remote](Self::remote) child fails to start on it. Use it
    /// if `init` can take more than a second to fail. By default, such a slow failure ends the
    /// attempt, and the next attempt is offered the same node.
    ///
    /// With this setting, the closure is called again after any failure, with the failed node removed
    /// from the list. The start only counts as failed if the closure then picks no node, or if the
    /// child fails to start on every node that the closure picks.
    ///
    /// If the closure picks none of the remaining nodes on a later attempt, the child waits on
    /// [standby](crate::ChildState::Standby). Meanwhile, the excluded nodes are retried after 1 s,
    /// and then with a delay that doubles up to `period`. These retries don't count as restarts.
    ///
    /// An excluded node becomes eligible again as soon as it restarts. A node is not excluded if
    /// the child crashes after `init`. This setting has no effect on a local child.
    pub fn avoid_failed_nodes(mut self, period: Duration) -> Self {
        if let Some(remote) = &mut self.remote {
            let failed_nodes = Arc::new(Mutex::new(FailedNodes::new(period)));
            Arc::make_mut(remote).failed_nodes = Some(failed_nodes);
        }
        self
    }

    fn of_remote<S: RemoteStart>(
        id: ChildId,
        name: Option<String>,
        args: S::Input,
        choose: Box<Choose>,
    ) -> Self {
        const PLACED: &str = "a distributed supervisor chooses the nodes of its children: use \
                              `ChildSpec::new`, or put the remote child under a `Supervisor`";
        // The child may run on this node, where its arguments have no limit.
        let encoded = encode_args(&args, usize::MAX);
        drop(args);

        // Only a distributed supervisor calls this closure.
        let mut spec = Self::with_start(id, |_, _| Box::pin(ready(Err(failure(PLACED)))));
        spec.remote = Some(Arc::new(RemoteChild {
            protocol: S::type_name(),
            args: encoded,
            name,
            choose: Arc::new(Contained::new(choose)),
            failed_nodes: None,
        }));

        let supervisors = [
            TypeId::of::<Supervisor>(),
            TypeId::of::<DynamicSupervisor>(),
        ];
        if supervisors.contains(&TypeId::of::<S::Server>()) {
            spec.of_supervisor()
        } else {
            spec
        }
    }
}

/// Why a remote child can't start yet. It has not failed, so it stands by.
pub struct Blocked {
    /// What the caller of `start_child` or `restart_child` gets instead.
    pub(crate) error: StartError,
    /// The cause, for the log.
    pub(super) cause: String,
    /// Completes when another attempt may succeed.
    pub(super) retry: HolderChange,
}

impl fmt::Debug for Blocked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.cause)
    }
}

#[derive(Clone)]
pub(super) struct RemoteChild {
    protocol: &'static str,
    args: Result<Vec<u8>, CallError>,
    name: Option<String>,
    choose: Arc<Contained<Box<Choose>>>,
    /// `None` unless the child avoids them. Clones of its specification share them.
    failed_nodes: Option<Arc<Mutex<FailedNodes>>>,
}

/// Which nodes one attempt to start a child chooses from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Turn {
    /// The nodes that are not avoided, or else those whose retry is due.
    First,
    /// Only the nodes that are not avoided, because one of them has just failed.
    Others,
    /// All nodes, because the retry of the avoided ones is due.
    Retry,
}

impl RemoteChild {
    /// Starts the child on the first chosen node that accepts it.
    pub(super) async fn start(
        self: Arc<Self>,
        parent: Pid,
        id: ChildId,
        shutdown: Shutdown,
    ) -> Result<Pid, FailedStart> {
        let not_started = |error| FailedStart::Other(StartError::Node(error));
        let node = LocalNode::current().ok_or(FailedStart::Other(StartError::NoNode))?;
        let request = ChildRequest {
            protocol: self.protocol.to_owned(),
            args: self.args.clone().map_err(not_started)?,
            parent,
            id,
            name: self.name.clone(),
            shutdown: shutdown.on_the_wire(),
        };

        let mut excluded = SortedSet::new();
        let mut failures = Vec::new();
        let mut turn = Turn::First;
        let began = Instant::now();
        while let Some(spawner) = self.choose_spawner(&node, &excluded, &mut turn)? {
            match Spawner::start_child(&node, spawner.creation(), &request).await {
                Ok(ChildReply::Started(pid)) => {
                    ensure_link(&node, parent, pid);
                    if let Some(failed_nodes) = &self.failed_nodes {
                        failed_nodes.lock().started(spawner);
                    }
                    self.report_avoided(&node, &request, &failures);
                    return Ok(pid);
                }
                Ok(ChildReply::NameTaken(holder)) => {
                    return Err(FailedStart::Blocked(Blocked {
                        error: StartError::AlreadyStarted(holder),
                        cause: "its name is held".to_owned(),
                        retry: Box::pin(wait_for_exit(node, holder)),
                    }));
                }
                Ok(ChildReply::Failed(error)) => {
                    let has_time =
                        self.failed_nodes.is_some() || began.elapsed() < ATTEMPT_TIME_MAX;
                    if !has_time || !self.avoid(&node, &request, spawner, &error) {
                        return Err(FailedStart::Other(error));
                    }
                    // The period can be shorter than this attempt.
                    excluded.insert(spawner);
                    failures.push((spawner, error));
                    if turn == Turn::First {
                        turn = Turn::Others;
                    }
                }
                Ok(ChildReply::Stopping)
                | Err(
                    CallError::NoConnection { .. }
                    | CallError::Draining
                    | CallError::NoProcess
                    | CallError::Exited(_)
                    | CallError::ReplyDropped,
                ) => {
                    excluded.insert(spawner);
                }
                Err(error) => return Err(not_started(error)),
            }
        }

        // From here on, `failed_nodes` decides when these nodes are tried again.
        for (spawner, _) in &failures {
            excluded.remove(spawner);
        }
        let cause = self.why_no_node(&node);
        let error = match (failures.pop(), &self.failed_nodes) {
            (Some((_, error)), Some(failed_nodes)) => {
                if !failed_nodes.lock().failed_everywhere() {
                    return Err(FailedStart::Other(error));
                }
                error
            }
            (Some((_, error)), None) => return Err(FailedStart::Other(error)),
            (None, _) => StartError::Init(ExitReason::error(&cause)),
        };
        let chosen = self.wait_for_node(node.clone(), parent, request.id, excluded);
        Err(FailedStart::Blocked(Blocked {
            error,
            cause,
            retry: Box::pin(task::within(&node, chosen)),
        }))
    }

    /// Remembers that the child has failed to start on the node of `spawner`. Returns `false` if
    /// the error says nothing about that node.
    fn avoid(
        &self,
        node: &LocalNode,
        request: &ChildRequest,
        spawner: Pid,
        error: &StartError,
    ) -> bool {
        if let StartError::Init(reason) = error
            && !node
                .extension_or_default::<ExitCauses>()
                .is_own_fault(reason)
        {
            return false;
        }

        let error = error.to_string();
        let host = node.last_id_of(spawner.creation());
        let host = host.as_ref().map(tracing::field::display);
        noex_core::info!(
            supervisor = %request.parent, child = %Escaped(&request.id), host,
            error = %Escaped(&error), "child failed to start on this host: trying the next one, if any"
        );
        if let Some(failed_nodes) = &self.failed_nodes {
            let now = Instant::now().into_std();
            failed_nodes.lock().add(spawner, error, now);
        }
        true
    }

    /// Warns of the nodes that have failed before another one has started the child. If all nodes
    /// fail, the cause is probably not theirs, and the supervisor reports a single failure.
    fn report_avoided(
        &self,
        node: &LocalNode,
        request: &ChildRequest,
        failures: &[(Pid, StartError)],
    ) {
        let failed_nodes = self.failed_nodes.as_ref();
        let period = failed_nodes.map_or(Duration::ZERO, |nodes| nodes.lock().period);
        let supervisor = request.parent;
        let child = &request.id;
        for (spawner, error) in failures {
            let host = node.last_id_of(spawner.creation());
            report!(
                warn, node, EventKind::ChildFailed, %supervisor, %child, host?, %error, ?period,
                "child failed to start: it runs elsewhere, and avoids that node for this period"
            );
        }
    }

    /// Returns the spawner of the node that the user's closure picks. The closure only gets the
    /// avoided nodes if it picks none of the others, and their retry is due.
    fn choose_spawner(
        &self,
        node: &LocalNode,
        excluded: &SortedSet<Pid>,
        turn: &mut Turn,
    ) -> Result<Option<Pid>, FailedStart> {
        let mut spawners = self.spawners(node);
        spawners.retain(|_, spawner| !excluded.contains(spawner));
        let Some(failed_nodes) = &self.failed_nodes else {
            return self.choose_among(spawners);
        };
        if *turn == Turn::Retry {
            return self.choose_among(spawners);
        }

        let now = Instant::now().into_std();
        let mut others = spawners.clone();
        let mut avoided = failed_nodes.lock();
        avoided.expire(now);
        others.retain(|_, spawner| !avoided.contains(*spawner));
        drop(avoided);
        if let Some(spawner) = self.choose_among(others)? {
            return Ok(Some(spawner));
        }

        if *turn == Turn::First && failed_nodes.lock().stand_by(now) {
            *turn = Turn::Retry;
            return self.choose_among(spawners);
        }
        Ok(None)
    }

    fn choose_among(
        &self,
        mut spawners: SortedMap<NodeId, Pid>,
    ) -> Result<Option<Pid>, FailedStart> {
        if spawners.is_empty() {
            return Ok(None);
        }
        let nodes: Vec<NodeId> = spawners.keys().cloned().collect();
        match catch(|| (self.choose)(&nodes)) {
            Ok(chosen) => Ok(chosen.and_then(|id| spawners.remove(&id))),
            Err(panic) => Err(failure(format_args!(
                "the closure that chooses the node {panic}"
            ))),
        }
    }

    fn spawners(&self, node: &LocalNode) -> SortedMap<NodeId, Pid> {
        let Some(registry) = Registry::of(node) else {
            return SortedMap::new();
        };
        registry
            .members(&group_of(self.protocol))
            .into_iter()
            .filter_map(|spawner| Some((node.node_of(spawner.creation())?, spawner)))
            .collect()
    }

    fn why_no_node(&self, node: &LocalNode) -> String {
        if self.spawners(node).is_empty() {
            return "no running node has registered its type with `register_server!`".to_owned();
        }
        if let Some(failed_nodes) = &self.failed_nodes
            && let Some(error) = failed_nodes.lock().last_error()
        {
            return format!("it avoids the nodes on which it has failed to start: {error}");
        }
        "no reachable node was chosen for it".to_owned()
    }

    async fn wait_for_node(
        self: Arc<Self>,
        node: LocalNode,
        supervisor: Pid,
        child: ChildId,
        mut excluded: SortedSet<Pid>,
    ) {
        let began = Instant::now();
        let mut has_warned = false;
        loop {
            sleep(CHOICE_INTERVAL).await;
            if began.elapsed() >= RETRY_DELAY {
                excluded.clear();
            }
            // If the closure panics, the next start reports that.
            let chosen = self.choose_spawner(&node, &excluded, &mut Turn::First);
            if !matches!(chosen, Ok(None)) {
                return;
            }

            if !has_warned && began.elapsed() >= WARNING_DELAY {
                has_warned = true;
                // Each retry begins a new wait, but one warning covers all of them.
                if let Some(failed_nodes) = &self.failed_nodes
                    && !failed_nodes.lock().take_warning()
                {
                    continue;
                }
                report!(
                    warn, node, EventKind::ChildFailed, %supervisor, %child,
                    protocol = self.protocol, cause = self.why_no_node(&node),
                    "child has no node: it stands by until one is chosen"
                );
            }
        }
    }
}

/// Links a started child, unless its own `Link` is in place. That is lost if the session ends right
/// after the reply. An exiting child would answer a needless link with `NoProcess`, which can
/// overtake its real exit reason.
fn ensure_link(node: &LocalNode, parent: Pid, child: Pid) {
    if child.creation() != node.creation() && !node.is_linked(parent, child) {
        node.link(parent, child);
    }
}

/// Waits until `holder` may have released its name.
async fn wait_for_exit(node: LocalNode, holder: Pid) {
    if timeout(NAME_INTERVAL, node.ended(holder)).await == Ok(ExitReason::NoConnection) {
        // The holder may still run, and be reachable for other nodes.
        sleep(RETRY_DELAY).await;
    }
}

fn failure(text: impl fmt::Display) -> FailedStart {
    FailedStart::Other(StartError::Init(ExitReason::error(text)))
}
