//! `DistributedSupervisor`: the process of a host. It passes events to the placement, and performs
//! its outputs. The next files of this folder add its methods for each kind of work.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use noex_core::mailbox::Info;
use noex_core::sorted::SortedMap;
use noex_core::{Creation, ExitReason, LocalNode, Pid, ReplyTo, inspect};
use noex_durable::{AwaitedArgument, LaterArguments, NewerFormat, Store, UndecodedState, Urgency};
use noex_gen_server::durable::ServerType;
use noex_gen_server::versions::EncodedState;
use noex_gen_server::{Context, Flow, GenServer, ServerRef, Start};
use noex_registry::{GroupEvent, ItemEvent, Registry};
use noex_supervisor::parts::{MachineTimer, Tasks, Tick};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::admission::{Direction, HeldMoves};
use super::client::DistributedSupervisorCall;
use super::handover::ANNOUNCE_TIMEOUT;
use super::hosts::Hosts;
use super::late_starts::unless_stopping;
use super::message::{Content, HostMessage};
use super::servers::{AnyState, Change, End, ItemEnded, Leaving, Remaining, Servers};
use super::shares::share_group;
use super::store_checks::{CheckStore, store_of_servers};
use super::transfers::{Progress, Transfers};
use crate::clock::now;
use crate::plan::{Holding, Input, ItemId, Output, OwnOffer, Placement, Seed, Settings};

/// The prefix of the local names of distributed supervisors.
const LOCAL_NAMES: &str = "noex.distributed/";

/// A supervisor that spreads its children across the cluster. Each child runs on one node at a
/// time.
///
/// Start the supervisor on every node that should run children, for example in an
/// [`Application`](noex_supervisor::Application). Use the same name and the same list of children
/// on each node. The children are divided among those nodes. No node is special, and the order in
/// which they start does not matter.
///
/// - If a node is lost, the other nodes start its children immediately. All other children stay
///   where they are.
/// - If a node is [stopped gracefully](crate::hand_over_children), its children are stopped and
///   then started on other nodes, and they keep their mailboxes. Meanwhile, messages to their
///   cluster-wide names wait. A [movable](GenServer::STATE_CODEC) child keeps its state when it
///   moves, but loses the state in a crash.
/// - A child that exits is restarted on its node according to its
///   [`Restart`](noex_supervisor::Restart) policy, and keeps its mailbox. The other children are
///   not affected. The backoff starts at 0.1 s, and doubles up to 30 s while the child keeps
///   failing within 5 s. With [`move_after`](crate::DistributedSupervisorBuilder::move_after), a
///   child that keeps failing moves to another node.
/// - If the restart policy says that a child should not be restarted, the child stays stopped
///   across the whole cluster, and calls to it fail with `CallError::NoProcess`.
/// - During a network partition, a child can run on both sides. When the partition heals, the
///   instance on the larger side keeps running, and the other instance exits with
///   [`ExitReason::NameConflict`](noex_core::ExitReason::NameConflict).
/// - If the nodes share a [store](noex_durable::Store), a child never runs on two nodes at once.
///   The trade-off is that failover takes about 3 s after a node crashes, and that the child pauses
///   while the store is unavailable.
///
/// Before a child moves to another node, it gets a limited time to handle its queued messages. Any
/// remaining messages are transferred to the new node.
///
/// - A movable child gets 0.1 s, and then finishes its current handler.
/// - Any other child gets 2.5 s. If it has a [`Shutdown`](noex_supervisor::Shutdown) timeout, it
///   gets half of that, but at most 5 s.
///
/// If the node stops and no other host remains, the child handles all of its queued messages. A
/// stopping node only kills a child when the node's deadline or the child's own timeout requires it.
///
/// To add and remove children at runtime, use [`dynamic`](Self::dynamic).
///
/// Each child has the cluster-wide name `supervisor/child`, in addition to any names that it is
/// started with. If another process has one of these `Global` names, the child waits until the name
/// is free.
///
/// Each node only runs the children in its own list. With PostgreSQL, children only fail over
/// across a network partition between nodes that list exactly the same children. If the lists
/// differ, each side keeps the children that it already runs, and can't reach the others.
///
/// # Children that are supervisors
/// A child can be a whole `Supervisor`, whose workers move together.
///
/// | event | what happens to the messages of a worker with a `Global` name |
/// |---|---|
/// | the tree moves | The workers get one second to handle queued messages, and the rest moves with them. New messages wait, and keep their order. |
/// | the worker or one of its supervisors restarts | The restarted worker gets the messages. Only a message whose handler panics or is killed is lost. |
/// | the worker backs off | Casts wait. Calls fail immediately with `NoProcess`, and are not executed. |
/// | the worker is not restarted, or the new version of the tree does not start it | The worker's name is released. Waiting calls fail, and casts are dropped and logged. |
/// | the node crashes | The mailbox is lost. New messages can fail until the worker runs on another node. |
///
/// A worker without a `Global` name handles all its queued messages before the tree moves,
/// because its senders can't follow it to another node. So does each child of a
/// `DynamicSupervisor`, which the next node does not start again. Calls that reach such a
/// worker too late fail. Late casts move with the worker if it is `movable` and keeps its
/// state.
///
/// A message with a `NodeLocal` value can't move. A worker that is `local` or has a `NodeLocal`
/// parameter therefore gets five seconds for its queue instead of one. After that, such a call
/// fails, and such a cast is dropped and logged.
///
/// A `movable` worker loses its state if it is killed while it stops, or if the state can't be
/// encoded or decoded. In each case, the tree moves anyway, the worker starts from `init`, and
/// noex logs `state_lost`. Only `movable` workers wait for their late replies and tasks, and
/// only during the first second of the tree's stop.
///
/// # Examples
/// ```
/// use noex::prelude::*;
/// # struct Worker(u32);
/// # #[noex::server]
/// # impl Worker {
/// #     fn init(id: u32) -> Self { Self(id) }
/// #     #[call] fn number(&self) -> u32 { self.0 }
/// # }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let worker = |id| ChildSpec::new(format!("w-{id}"), move || Worker::start(id));
/// let _supervisor = DistributedSupervisor::builder("workers")
///     .children((0..4).map(worker))
///     .start()
///     .await?;
/// Global("workers/w-3").wait_for_holder().await?;
/// assert_eq!(Global("workers/w-3").number().await?, 3);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct DistributedSupervisor {
    pub(super) name: Arc<str>,
    pub(super) registry: Arc<Registry>,
    pub(super) placement: Placement,
    timer: MachineTimer,
    pub(super) servers: Box<dyn Servers>,
    pub(super) transfers: Transfers,
    /// The decoded states of the items that this host has taken over but not started yet.
    pub(super) arrived: SortedMap<ItemId, AnyState>,
    pub(super) hosts: Hosts,
    pub(super) held_moves: SortedMap<Creation, HeldMoves>,
    pub(super) tasks: Tasks,
    /// The pending replies to callers that wait until all children of this node are handed over.
    handed_over: Vec<ReplyTo<()>>,
    /// The items that were taken over from other nodes, and are not logged yet.
    pub(super) taken_over: Vec<ItemId>,
    /// The items that this host has agreed to take for an argument, and until when it expects them.
    pub(super) taken_for_arguments: SortedMap<ItemId, tokio::time::Instant>,
    pub(super) role: Role,
    pub(super) watches_shares: bool,
}

/// Whether a host currently accepts items.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Active,
    /// The host accepts no items until a running host is proven to have the same store.
    Unproven,
    /// The host accepts no items until its node can reach the store again.
    CutOff,
    /// The host will never accept items again, because its node is stopping.
    Stopping,
}

/// The arguments of a [`DistributedSupervisor`]. Created by its
/// [builder](DistributedSupervisor::builder).
pub struct DistributedSupervisorArgs {
    name: Arc<str>,
    settings: Settings,
    durable_types: Vec<fn() -> ServerType>,
    servers: Box<MakeServers>,
}

/// A function that creates the [`Servers`] of a host, given the host's node and pid.
type MakeServers = dyn FnOnce(&LocalNode, Pid) -> Result<Box<dyn Servers>, ExitReason> + Send;

impl fmt::Debug for DistributedSupervisorArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DistributedSupervisorArgs({})", self.name)
    }
}

/// A message that a background task posts to its supervisor.
pub(crate) enum Posted {
    /// An input that only the placement needs.
    Input(Input),
    Ended(ItemEnded),
    /// An offer has made a step.
    Offer(OwnOffer, Progress),
    /// The node stops, and other hosts hand over their items first.
    AwaitTurn,
    /// The node stops, and each worker moves when it has run empty.
    Vacate(Leaving),
    /// The node must stop soon.
    Hurry,
    /// The node stops, and asks which servers no other host has taken.
    Remaining(oneshot::Sender<Remaining>),
    /// The share of this node was set.
    OwnShare,
    /// The share of another host may have changed.
    OtherShares,
    /// Asks what this host has.
    Count(oneshot::Sender<Holding>),
    /// It is time to log the items that were taken over.
    LogTakeovers,
    /// This node could write and read, after another host has reported that this lease is stalled.
    Probed(Creation, u64),
    /// It is now known which store this node has, or the node is down.
    StoreKnown(Creation),
}

impl Posted {
    pub(crate) fn post(self, node: &LocalNode, host: Pid) {
        node.post(host, Info::Other(Box::new(self)));
    }
}

/// Starts a host on the current node. `servers` creates the host's `Servers`, given its node and
/// pid. The start fails before that if one of the `durable_types` would misread its stored states.
pub(crate) fn start_host(
    name: Arc<str>,
    settings: Settings,
    durable_types: Vec<fn() -> ServerType>,
    servers: impl FnOnce(&LocalNode, Pid) -> Result<Box<dyn Servers>, ExitReason> + Send + 'static,
) -> Start<DistributedSupervisor> {
    let local_name = local_name(&name);
    let servers = Box::new(servers);
    let args = DistributedSupervisorArgs {
        name,
        settings,
        durable_types,
        servers,
    };
    DistributedSupervisor::start(args).name(local_name)
}

pub(crate) fn local_name(name: &str) -> String {
    format!("{LOCAL_NAMES}{name}")
}

impl DistributedSupervisor {
    /// Returns the distributed supervisors that run on `node`, keyed by name.
    ///
    /// # Examples
    /// See [`DistributedSupervisorBuilder`](crate::DistributedSupervisorBuilder).
    #[must_use]
    pub fn all(node: &LocalNode) -> BTreeMap<String, ServerRef<Self>> {
        // Enter the node, because the caller may be running outside of it.
        let _inside = node.enter_block();
        let mut supervisors = BTreeMap::new();
        for (local_name, pid) in node.names() {
            if let Some(name) = local_name.strip_prefix(LOCAL_NAMES) {
                supervisors.insert(name.to_owned(), ServerRef::from_pid(pid));
            }
        }
        supervisors
    }

    pub(super) fn handle(&mut self, input: Input, cx: &Context<Self>) {
        self.placement.handle_input(input, now());
        self.perform(cx);
    }

    fn begin_to_stop(&mut self, input: Input, cx: &Context<Self>) {
        self.leave_groups(cx);
        self.role = Role::Stopping;
        self.servers.begin_to_stop();
        self.handle(input, cx);
    }

    pub(super) fn perform(&mut self, cx: &Context<Self>) {
        let mut claims = Vec::new();
        while let Some(output) = self.placement.poll_output() {
            match output {
                Output::CatchUp => self.registry.catch_up(cx.pid()),
                Output::Claim(item) => claims.push(item),
                Output::TakeOver { item, offer } => self.take_over(item, offer, cx),
                Output::Refuse { item, offer } => self.refuse(item, offer, cx),
                Output::Start(item) => {
                    let state = self.arrived.remove(&item);
                    self.servers.start(Arc::clone(&item), state);
                    // If the start has waited for an evicted server, the arrival was reported before.
                    if let Some(holder) = self.placement.holder(&item)
                        && holder.node == cx.node().creation()
                        && !holder.is_arriving
                    {
                        self.servers.arrived(&item);
                    }
                }
                Output::Finish(item) => self.finish(item),
                Output::StopInOrder(item) => self.servers.stop(item, End::InOrder),
                Output::Probe(node) => self.send(node, Content::Introduce, cx),
                Output::Evict { item, winner } => self.servers.stop(item, End::Evicted(winner)),
                Output::Vacate { item, insists } => {
                    let urgency = if insists { Urgency::Wait } else { Urgency::Try };
                    self.servers.vacate(&item, urgency, None);
                }
                Output::FinishSteps(item) => self.servers.vacate(&item, Urgency::Leave, None),
                Output::AnnounceHandover(items) => self.announce_handover(items, cx),
                Output::Offer(offer) => self.send_state(offer, cx),
                Output::TakeBack { item, attempts } => self.take_back(item, attempts, cx),
                Output::Release { item, attempts } => self.release(item, attempts, cx),
                Output::Pull { items, from } => {
                    self.pass_move(from, Direction::Outgoing, Content::Pull(items), cx);
                }
                Output::HandedOver if self.handed_over.is_empty() => {}
                Output::HandedOver => {
                    let replies = std::mem::take(&mut self.handed_over);
                    let finished = self.servers.finish_handover();
                    self.tasks.spawn(async move {
                        finished.await;
                        for reply in replies {
                            reply.send(());
                        }
                    });
                }
            }
        }

        // Claiming passes inputs to the placement, which can cause more outputs.
        if !claims.is_empty() {
            self.claim(claims, cx);
            return self.perform(cx);
        }

        if self.follow_list() {
            return self.perform(cx);
        }

        let timeout = self.placement.poll_timeout();
        if self.placement.next_work().is_some() {
            self.timer.set(timeout);
        } else {
            self.timer.set_periodic(timeout);
        }
    }

    /// Handles a value that was posted to the host. If the host does not know its type, returns the
    /// value as the error, so that it can be passed to `Servers`.
    fn handle_posted(
        &mut self,
        posted: Box<dyn Any + Send>,
        cx: &Context<Self>,
    ) -> Result<(), Box<dyn Any + Send>> {
        if posted.is::<ItemEvent>() {
            self.item_event(*posted.downcast()?, cx);
        } else if posted.is::<GroupEvent>() {
            self.group_changed(*posted.downcast()?, cx);
        } else if posted.is::<NewerFormat>() {
            self.give_to_newer_host(*posted.downcast()?, cx);
        } else if posted.is::<UndecodedState>() {
            self.give_to_canary(*posted.downcast()?, cx);
        } else if posted.is::<AwaitedArgument>() {
            self.give_to_later_release(*posted.downcast()?, cx);
        } else if posted.is::<Tick>() {
            self.timer.fired();
            self.placement.handle_timeout(now());
            self.perform(cx);
        } else {
            match *posted.downcast()? {
                Posted::Input(input) => self.handle(input, cx),
                Posted::Ended(ended) => self.server_ended(ended, cx),
                Posted::Offer(offer, progress) => self.continue_offer(offer, progress, cx),
                Posted::AwaitTurn => self.begin_to_stop(Input::AwaitTurn, cx),
                Posted::Vacate(leaving) => {
                    self.begin_to_stop(Input::AwaitTurn, cx);
                    for item in self.servers.items() {
                        self.servers
                            .vacate(&item, Urgency::Leave, Some(leaving.clone()));
                    }
                }
                Posted::OwnShare => {
                    let _host_was_killed = self.apply_share(cx);
                    self.perform(cx);
                }
                Posted::OtherShares => {
                    self.read_shares(cx);
                    self.perform(cx);
                }
                Posted::Count(reply) => {
                    let _caller_has_gone = reply.send(self.holding());
                }
                Posted::Remaining(reply) => {
                    let _caller_has_gone = reply.send(self.servers.remaining());
                }
                Posted::Hurry => self.servers.hurry(),
                Posted::Probed(asker, lease) => self.send(asker, Content::Wrote(lease), cx),
                Posted::StoreKnown(other) => self.release_moves(other, cx),
                Posted::LogTakeovers => {
                    let items = std::mem::take(&mut self.taken_over);
                    self.servers.log(Change::TakenOver, &items);
                }
            }
        }
        Ok(())
    }
}

impl GenServer for DistributedSupervisor {
    type Args = DistributedSupervisorArgs;
    type Call = DistributedSupervisorCall;
    type Cast = HostMessage;

    const __ROLE: inspect::Role = inspect::Role::Host;

    const __OWNED_STOP_TIMEOUT: Option<Duration> = Some(Duration::MAX);

    async fn init(
        args: DistributedSupervisorArgs,
        cx: &mut Context<Self>,
    ) -> Result<Self, ExitReason> {
        let DistributedSupervisorArgs {
            name,
            settings,
            durable_types,
            servers,
        } = args;
        let registry =
            Registry::of(cx.node()).ok_or_else(|| ExitReason::error("the node has no registry"))?;
        cx.trap_exit(true);

        let node = cx.node().clone();
        if let Ok(store) = Store::of(&node) {
            for server_type in durable_types {
                unless_stopping(&node, store.admit(&node, server_type())).await??;
            }
        }
        let servers = servers(cx.node(), cx.pid())?;
        if servers.has_history()
            && let Some(store) = servers.store().cloned()
        {
            unless_stopping(&node, store.leases().check_tables())
                .await?
                .map_err(ExitReason::error)?;
        }

        let me = cx.node().creation();
        let seed = Seed::of_node(cx.node().id());
        let items = servers.items();
        let store_id = servers.store().map(|store| store.backend().id());
        let has_items = !items.is_empty() || servers.is_dynamic();
        let mut supervisor = Self {
            placement: Placement::new(me, seed, items, settings, now()),
            hosts: Hosts::new(store_id, store_of_servers(&*servers)),
            timer: MachineTimer::new(cx.node(), cx.pid()),
            servers,
            transfers: Transfers::default(),
            arrived: SortedMap::new(),
            held_moves: SortedMap::new(),
            tasks: Tasks::default(),
            handed_over: Vec::new(),
            taken_over: Vec::new(),
            taken_for_arguments: SortedMap::new(),
            role: Role::Active,
            watches_shares: false,
            name,
            registry,
        };

        if store_id.is_some() {
            LaterArguments::add_host(cx.node(), Arc::clone(&supervisor.name), cx.pid());
        }
        let prefix = format!("{}/", supervisor.name);
        for (item, holder) in supervisor.registry.watch_items_of(&prefix, cx.pid()) {
            let input = supervisor.holder_changed(item, Some(holder), cx);
            supervisor.placement.handle_input(input, now());
        }

        let group = local_name(&supervisor.name);
        let registry = Arc::clone(&supervisor.registry);
        let hosts = registry.monitor_group(&group, cx.pid());
        for host in hosts.map_err(ExitReason::error)? {
            supervisor.host_joined(host, cx);
        }
        registry
            .monitor_group(&share_group(&supervisor.name), cx.pid())
            .map_err(ExitReason::error)?;
        supervisor.read_shares(cx);
        let compared = supervisor.compare_at_start(cx);
        unless_stopping(&node, compared).await??;
        unless_stopping(&node, supervisor.wait_for_admission(node.clone())).await??;
        unless_stopping(&node, supervisor.servers.prepare()).await??;

        supervisor.apply_share(cx).map_err(ExitReason::error)?;
        if has_items && supervisor.servers.store().is_some() {
            supervisor.check_store_later(cx);
        }

        // Wait until the other nodes know of this host. A rolling deployment may stop the next node
        // as soon as this one has started, and that node must know that it can hand over its
        // children and their mailboxes here.
        let _unconfirmed = timeout(ANNOUNCE_TIMEOUT, registry.announce_entries()).await;

        supervisor.perform(cx);
        Ok(supervisor)
    }

    async fn handle_call(
        &mut self,
        call: DistributedSupervisorCall,
        cx: &mut Context<Self>,
    ) -> Flow {
        match call {
            DistributedSupervisorCall::WhichChildren(reply) => reply.send(self.infos(cx)),
            DistributedSupervisorCall::HandOver(reply) => {
                self.handed_over.push(reply);
                self.begin_to_stop(Input::Stop, cx);
            }
            DistributedSupervisorCall::State(chunk, reply) => {
                let holder = self.placement.holder(&chunk.item);
                let is_from_holder = holder.is_some_and(|holder| holder.node == chunk.from);
                reply.send(is_from_holder && self.transfers.receive(chunk));
            }
            DistributedSupervisorCall::CanLoad(format, data, reply) => {
                self.try_state(EncodedState { format, data }, reply);
            }
            DistributedSupervisorCall::TakesArgument(question, reply) => {
                reply.send(self.accepts_for_argument(question, cx));
            }
        }
        Flow::Continue
    }

    async fn handle_cast(&mut self, message: HostMessage, cx: &mut Context<Self>) -> Flow {
        self.handle_message(message, cx);
        Flow::Continue
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Flow {
        let unknown = match info {
            Info::Other(posted) if posted.is::<CheckStore>() => {
                self.check_store_later(cx);
                return match self.check_store(cx) {
                    Ok(()) => Flow::Continue,
                    Err(reason) => Flow::Stop(reason),
                };
            }
            Info::Other(posted) => self.handle_posted(posted, cx).err().map(Info::Other),
            other => Some(other),
        };
        if let Some(info) = unknown {
            self.servers.handle_info(info);
            if self.follow_list() {
                self.perform(cx);
            }
        }
        Flow::Continue
    }

    async fn terminate(&mut self, _reason: &ExitReason, _cx: &mut Context<Self>) {
        self.servers.stop_all().await;
    }

    fn protocol() -> &'static str {
        "noex.distributed_supervisor"
    }
}
