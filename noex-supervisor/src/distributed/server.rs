//! `DistributedSupervisor`: performs the outputs of the placement.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use noex_core::mailbox::Info;
use noex_core::{Creation, EventKind, ExitReason, LocalNode, Pid, ReplyTo, Signal, Target, report};
use noex_gen_server::task::Task;
use noex_gen_server::{Context, Flow, GenServer, ServerRef, StartError};
use noex_registry::{ClaimHistory, GroupEvent, Item, ItemEvent, ItemHolder, Registry};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};

use super::builder::DistributedSupervisorBuilder;
use super::client::{DistributedChildInfo, DistributedSupervisorCall};
use super::host_order::Seed;
use super::placement::{Input, ItemId, Offer, Output, Placement, Settings};
use crate::machine_timer::{MachineTimer, Tick};
use crate::stop_child::{stop_child_with, stop_children};
use crate::supervisor::FailedStart;
use crate::tasks::Tasks;
use crate::{ChildSpec, Restart};

/// The prefix of the local names of distributed supervisors.
const LOCAL_NAMES: &str = "noex.distributed/";

/// How long a handover waits until all nodes with a session to this one have confirmed that they
/// hold back calls to the children.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(500);

/// How many ids of children a log line contains at most.
const LOGGED_IDS_MAX: usize = 20;

/// The children that are taken over within this time share a log line.
const TAKEOVER_LOG_DELAY: Duration = Duration::from_millis(100);

/// Runs children on many nodes. Each child runs on one node at a time.
///
/// Start a supervisor with the same name and the same children on each node that should run some of
/// them, for example in an [`Application`](crate::Application). The nodes share the children. No
/// node is special, and the order in which they start does not matter.
///
/// - If a node is lost, the others start its children at once. All other children stay where they
///   are.
/// - If a node is [stopped gracefully](crate::distributed::hand_over_children), its children are
///   stopped and start on other nodes. Calls to them by a cluster-wide name wait meanwhile.
/// - A child that ends is restarted on its node, as its [`Restart`](crate::Restart) says. The delay
///   doubles each time, from 0.1 s to 30 s. The other children are not affected.
/// - During a network partition, a child can run on both sides. When the partition ends, the one on
///   the larger side stays, and the other ends with
///   [`ExitReason::NameConflict`](noex_core::ExitReason::NameConflict).
///
/// Each child has the cluster-wide name `supervisor/child`, besides those that it is started with.
///
/// # Examples
/// ```
/// # use noex_core::{ExitReason, LocalNode, ReplyTo};
/// # use noex_gen_server::{Context, Flow, GenServer};
/// # struct Worker(u32);
/// # impl GenServer for Worker {
/// #     type Args = u32;
/// #     type Call = ReplyTo<u32>;
/// #     type Cast = ();
/// #     async fn init(id: u32, _: &mut Context<Self>) -> Result<Self, ExitReason> { Ok(Self(id)) }
/// #     async fn handle_call(&mut self, reply: ReplyTo<u32>, _: &mut Context<Self>) -> Flow {
/// #         reply.send(self.0);
/// #         Flow::Continue
/// #     }
/// # }
/// use noex_registry::{Global, Registry};
/// use noex_supervisor::{ChildSpec, DistributedSupervisor};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let node = LocalNode::start("a@127.0.0.1:4369".parse()?);
/// Registry::start(&node).await?;
/// let worker = |id| ChildSpec::new(format!("w-{id}"), move || Worker::start(id));
/// let _supervisor = DistributedSupervisor::builder("workers")
///     .children((0..4).map(worker))
///     .start()
///     .await?;
/// Global("workers/w-3").wait_for_holder().await?;
/// assert_eq!(Worker::call(Global("workers/w-3"), |reply| reply).await?, 3);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct DistributedSupervisor {
    name: Arc<str>,
    registry: Arc<Registry>,
    placement: Placement,
    timer: MachineTimer,
    specs: BTreeMap<ItemId, ChildSpec>,
    servers: BTreeMap<ItemId, Server>,
    items_by_pid: BTreeMap<Pid, ItemId>,
    /// The latest processes that ended and are not in `items_by_pid`. The end of a server can be
    /// reported before its start.
    ended_early: BTreeMap<Pid, ExitReason>,
    /// The supervisors with the same name on other nodes, including those that are stopping.
    hosts: BTreeMap<Creation, Pid>,
    /// The items that the hosts can run. A list can arrive before the event that its sender has
    /// joined.
    lists: BTreeMap<Creation, BTreeSet<ItemId>>,
    tasks: Tasks,
    /// The pending replies to callers that wait until all children of this node are handed over.
    handed_over: Vec<ReplyTo<()>>,
    /// The items that were taken over from other nodes, and are not logged yet.
    taken_over: Vec<ItemId>,
}

/// The arguments of a [`DistributedSupervisor`]. Created by its
/// [builder](DistributedSupervisor::builder).
#[derive(Debug, Clone)]
pub struct DistributedSupervisorArgs {
    pub(super) name: Arc<str>,
    pub(super) settings: Settings,
    pub(super) children: Vec<ChildSpec>,
}

/// The server of an item that this node holds.
#[derive(Debug)]
enum Server {
    /// The server is being started. If it has to be stopped before it has started, this contains
    /// how.
    Starting(Option<End>),
    Running(Pid),
}

/// How a server ends.
#[derive(Debug, Clone, Copy)]
enum End {
    /// Gracefully: the server first handles the messages in its mailbox.
    InOrder,
    /// At once, because this process on another node now has the server's name.
    Evicted(Pid),
}

/// A message from one distributed supervisor to another with the same name.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HostMessage {
    from: Creation,
    content: Content,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
enum Content {
    /// The items that the sender can run. Sent to each new host.
    Items(Vec<ItemId>),
    /// Offers an item of the sender. The receiver should claim it.
    Offer {
        item: ItemId,
        attempt: u32,
        history: ClaimHistory,
    },
    /// The sender refuses an item that the receiver has offered to it.
    Refused { item: ItemId, attempt: u32 },
    /// The sender has too few items, and asks the receiver to hand over some of these.
    Pull(Vec<ItemId>),
}

/// Posted to the supervisor when a server has started, or has failed to start.
struct Started {
    item: ItemId,
    result: Result<Pid, FailedStart>,
}

/// Posted to the supervisor when the callers of these items wait for the next holder.
struct HandoverAnnounced(Vec<ItemId>);

/// Posted to the supervisor when it is time to log the children that it has taken over.
struct LogTakeovers;

/// Lists the first ids for a log line, because there can be thousands.
fn first_ids(ids: &[&str]) -> String {
    match ids.get(..LOGGED_IDS_MAX) {
        Some(first) if ids.len() > first.len() => format!("{}, …", first.join(", ")),
        _ => ids.join(", "),
    }
}

pub(super) fn local_name(name: &str) -> String {
    format!("{LOCAL_NAMES}{name}")
}

/// Hands over the children of all distributed supervisors of `node` to other nodes. Returns when
/// this is done, or after `limit`. Children that no other node can run stay on `node`.
pub async fn hand_over_children(node: &LocalNode, limit: Duration) {
    let hosts = DistributedSupervisor::all(node).into_values();
    let calls = DistributedSupervisor::call_many(hosts, DistributedSupervisorCall::HandOver);
    for (_, error) in calls.timeout(limit).await.failures {
        tracing::warn!(
            node = %node.id(), %error,
            "children were not handed over in time: they are stopped with the node"
        );
    }
}

impl DistributedSupervisor {
    /// Returns a builder for a supervisor without children. `name` must be the same on all nodes.
    pub fn builder(name: impl Into<Arc<str>>) -> DistributedSupervisorBuilder {
        DistributedSupervisorBuilder::new(name.into())
    }

    /// Returns the distributed supervisors that run on `node`, by their names.
    #[must_use]
    pub fn all(node: &LocalNode) -> BTreeMap<String, ServerRef<Self>> {
        // The caller can be outside of the node.
        let _inside = node.enter();
        let supervisors = node.names().into_iter().filter_map(|(name, pid)| {
            Some((
                name.strip_prefix(LOCAL_NAMES)?.to_owned(),
                ServerRef::from_pid(pid),
            ))
        });
        supervisors.collect()
    }

    fn handle(&mut self, input: Input, cx: &Context<Self>) {
        self.placement.handle_input(input, now());
        self.perform(cx);
    }

    fn perform(&mut self, cx: &Context<Self>) {
        let mut claims = Vec::new();
        while let Some(output) = self.placement.poll_output() {
            match output {
                Output::Claim(item) => claims.push(item),
                Output::TakeOver { item, offer } => {
                    let Offer { from, history, .. } = offer;
                    let host = cx.pid();
                    let is_held = self.registry.take_over_item(&item, host, from, history);
                    if is_held {
                        self.log_takeover_soon(&item, cx);
                    } else {
                        self.refuse(Arc::clone(&item), offer, cx);
                    }
                    let input = Input::Claimed { item, is_held };
                    self.placement.handle_input(input, now());
                }
                Output::Refuse { item, offer } => self.refuse(item, offer, cx),
                Output::Start(item) => self.start_server(item, cx),
                Output::Finish(item) => self.finish(item),
                Output::StopInOrder(item) => self.end_server(&item, End::InOrder, cx),
                Output::Evict { item, winner } => {
                    self.end_server(&item, End::Evicted(winner), cx);
                }
                Output::AnnounceHandover(items) => self.announce_handover(items, cx),
                Output::Offer { item, to, attempt } => self.offer(item, to, attempt, cx),
                Output::TakeBack { item, attempts } => {
                    let (me, host) = (cx.node().creation(), cx.pid());
                    let history = self.registry.claim_history(&item);
                    let is_held = history.is_some_and(|history| {
                        let history = history.handed_over(attempts + 1);
                        self.registry.take_over_item(&item, host, me, history)
                    });
                    let input = Input::Claimed { item, is_held };
                    self.placement.handle_input(input, now());
                }
                Output::Release(item) => self.registry.release_item(item),
                Output::Pull { items, from } => self.send(from, Content::Pull(items), cx),
                Output::HandedOver => {
                    for reply in self.handed_over.drain(..) {
                        reply.send(());
                    }
                }
            }
        }
        if !claims.is_empty() {
            self.claim(claims, cx);
            return self.perform(cx);
        }
        self.timer.set(self.placement.poll_timeout());
    }

    fn claim(&mut self, items: Vec<ItemId>, cx: &Context<Self>) {
        let claimed = self.registry.claim_items(&items, cx.pid());
        let held = items.iter().zip(&claimed).filter(|(_, is_held)| **is_held);
        let held: Vec<&str> = held.map(|(item, _)| self.child_id(item)).collect();
        if !held.is_empty() {
            let (supervisor, count, children) = (&self.name, held.len(), first_ids(&held));
            report!(
                info, cx.node(), EventKind::ChildrenClaimed, %supervisor, count, children,
                "starting children that no other node runs"
            );
        }
        for (item, is_held) in items.into_iter().zip(claimed) {
            let input = Input::Claimed { item, is_held };
            self.placement.handle_input(input, now());
        }
    }

    // ---- servers ----

    fn start_server(&mut self, item: ItemId, cx: &Context<Self>) {
        let Some(spec) = self.specs.get(&item) else {
            return;
        };
        tracing::debug!(supervisor = %self.name, child = spec.id(), "starting child on this node");
        self.servers
            .insert(Arc::clone(&item), Server::Starting(None));
        let (node, host, spec) = (cx.node().clone(), cx.pid(), spec.clone());
        // The closure that starts the child must run in a process, because it may use the current
        // node. It runs in a process of its own, so that a slow `init` does not delay the other
        // children.
        drop(Task::spawn_child(
            &cx.node().clone(),
            host,
            None,
            async move {
                let result = spec.start_item(host, Item(Arc::clone(&item))).await;
                node.post(host, Info::Other(Box::new(Started { item, result })));
            },
        ));
    }

    fn started(&mut self, started: Started, cx: &Context<Self>) {
        let Started { item, result } = started;
        let child = self.child_id(&item);
        let end = match self.servers.remove(&item) {
            Some(Server::Starting(end)) => end,
            Some(Server::Running(_)) | None => None,
        };
        match result {
            Ok(pid) => {
                self.items_by_pid.insert(pid, Arc::clone(&item));
                self.servers.insert(Arc::clone(&item), Server::Running(pid));
                if let Some(reason) = self.ended_early.remove(&pid) {
                    self.exited(pid, &reason, cx);
                } else if let Some(end) = end {
                    self.end_server(&item, end, cx);
                }
            }
            Err(error) => {
                let is_ignored = matches!(
                    error,
                    FailedStart::Other(StartError::Init(ExitReason::Normal))
                );
                self.server_ended(Arc::clone(&item), !is_ignored, cx);
                if !is_ignored && end.is_none() {
                    let error = error.to_string();
                    let restart_in = self.restart_in(&item).map(|time| format!("{time:?}"));
                    let supervisor = &self.name;
                    report!(
                        warn, cx.node(), EventKind::ChildFailed,
                        %supervisor, child, error, restart_in?,
                        "child failed to start"
                    );
                }
            }
        }
    }

    /// Handles the end of a linked process. If it was the server of an item, the placement decides
    /// whether it is restarted.
    fn exited(&mut self, pid: Pid, reason: &ExitReason, cx: &Context<Self>) {
        let Some(item) = self.items_by_pid.remove(&pid) else {
            self.ended_early.insert(pid, reason.clone());
            // Each item has one server, and one task that starts it.
            if self.ended_early.len() > 2 * self.specs.len() {
                self.ended_early.pop_first();
            }
            return;
        };
        self.servers.remove(&item);
        let restart = self.specs.get(&item).map(|spec| spec.restart);
        let is_restarted = restart.is_some_and(|restart| restart.applies_to(reason));
        self.server_ended(Arc::clone(&item), is_restarted, cx);
        let (child, restart_in) = (self.child_id(&item), self.restart_in(&item));
        if let Some(restart_in) = restart_in {
            let (supervisor, reason) = (&self.name, reason.to_string());
            report!(
                warn, cx.node(), EventKind::ChildBacksOff,
                %supervisor, child, %pid, reason, ?restart_in,
                "child ended: restarting it on this node"
            );
        } else if !reason.is_orderly() && !matches!(reason, ExitReason::NameConflict(_)) {
            let (supervisor, reason) = (&self.name, reason.to_string());
            report!(
                warn, cx.node(), EventKind::ChildFailed, %supervisor, child, %pid, reason,
                "child ended: not restarting it on this node"
            );
        } else {
            tracing::debug!(supervisor = %self.name, child, %pid, %reason, "child ended");
        }
    }

    fn finish(&self, item: ItemId) {
        tracing::info!(
            supervisor = %self.name, child = self.child_id(&item),
            "child has ended and is not restarted: calls to it fail"
        );
        self.registry.finish_item(item);
    }

    fn server_ended(&mut self, item: ItemId, is_restarted: bool, cx: &Context<Self>) {
        self.handle(Input::ServerEnded { item, is_restarted }, cx);
    }

    fn restart_in(&self, item: &str) -> Option<Duration> {
        let at = self.placement.restart_at(item)?;
        Some(at.saturating_duration_since(now()))
    }

    fn end_server(&mut self, item: &ItemId, end: End, cx: &Context<Self>) {
        let pid = match self.servers.get_mut(item) {
            Some(Server::Running(pid)) => *pid,
            Some(Server::Starting(requested)) => {
                *requested = Some(end);
                return;
            }
            None => return,
        };
        let Some(shutdown) = self.specs.get(item).map(|spec| spec.shutdown) else {
            return;
        };
        let (node, host) = (cx.node().clone(), cx.pid());
        self.tasks.spawn(async move {
            let request = || match end {
                End::InOrder => {
                    let reason = ExitReason::Shutdown;
                    node.send(&Target::Process(pid), Signal::Stop { reason })
                }
                End::Evicted(winner) => node.exit(host, pid, ExitReason::NameConflict(winner)),
            };
            stop_child_with(&node, host, pid, shutdown, request).await;
        });
    }

    fn child_id<'a>(&self, item: &'a str) -> &'a str {
        item.get(self.name.len() + 1..).unwrap_or(item)
    }

    // ---- handover ----

    fn announce_handover(&mut self, items: Vec<ItemId>, cx: &Context<Self>) {
        let children: Vec<&str> = items.iter().map(|item| self.child_id(item)).collect();
        tracing::info!(
            supervisor = %self.name, count = items.len(), children = first_ids(&children),
            "moving children to other nodes"
        );
        let (node, host) = (cx.node().clone(), cx.pid());
        let registry = Arc::clone(&self.registry);
        self.tasks.spawn(async move {
            let announced = registry.announce_handover(items.clone());
            if timeout(ANNOUNCE_TIMEOUT, announced).await.is_err() {
                tracing::warn!(
                    "handover not confirmed by all nodes: moving the children anyway, so some \
                     calls may have to be sent again"
                );
            }
            node.post(host, Info::Other(Box::new(HandoverAnnounced(items))));
        });
    }

    fn log_takeover_soon(&mut self, item: &ItemId, cx: &Context<Self>) {
        let (supervisor, child) = (&self.name, self.child_id(item));
        report!(debug, cx.node(), EventKind::ChildMoved, %supervisor, child, "took over a child");
        if self.taken_over.is_empty() {
            let (node, host) = (cx.node().clone(), cx.pid());
            self.tasks.spawn(async move {
                sleep(TAKEOVER_LOG_DELAY).await;
                node.post(host, Info::Other(Box::new(LogTakeovers)));
            });
        }
        self.taken_over.push(Arc::clone(item));
    }

    fn log_takeovers(&mut self) {
        let items = std::mem::take(&mut self.taken_over);
        let children: Vec<&str> = items.iter().map(|item| self.child_id(item)).collect();
        tracing::info!(
            supervisor = %self.name, count = items.len(), children = first_ids(&children),
            "took over children from another node"
        );
    }

    fn offer(&self, item: ItemId, to: Creation, attempt: u32, cx: &Context<Self>) {
        // If this node has no claim any more, another node has taken the item. The placement will
        // soon be notified of that, so there is nothing to do here.
        if let Some(history) = self.registry.claim_history(&item) {
            let history = history.handed_over(attempt);
            let content = Content::Offer {
                item,
                attempt,
                history,
            };
            self.send(to, content, cx);
        }
    }

    fn refuse(&self, item: ItemId, offer: Offer, cx: &Context<Self>) {
        let attempt = offer.attempt;
        self.send(offer.from, Content::Refused { item, attempt }, cx);
    }

    // ---- other hosts ----

    fn send(&self, to: Creation, content: Content, cx: &Context<Self>) {
        let Some(host) = self.hosts.get(&to) else {
            return;
        };
        let from = cx.node().creation();
        // If the message is lost, the placement tries again after a time-out.
        if let Err(error) = Self::cast(*host, HostMessage { from, content }) {
            tracing::debug!(supervisor = %self.name, %host, %error, "message not sent");
        }
    }

    fn host_joined(&mut self, host: Pid, cx: &Context<Self>) {
        let node = host.creation();
        let Some(id) = cx.node().node_of(node).filter(|_| host != cx.pid()) else {
            return;
        };
        let is_up = |node: &Creation| cx.node().node_of(*node).is_some();
        self.hosts.retain(|node, _| is_up(node));
        self.lists.retain(|node, _| is_up(node));
        self.hosts.insert(node, host);
        let seed = Seed::of_node(&id);
        self.handle(Input::HostUp { node, seed }, cx);
        if let Some(items) = self.lists.get(&node).cloned() {
            self.handle(Input::HostItems { node, items }, cx);
        }
        let items = self.specs.keys().cloned().collect();
        self.send(node, Content::Items(items), cx);
    }

    fn host_left(&mut self, host: Pid, cx: &Context<Self>) {
        let node = host.creation();
        if self.hosts.get(&node) == Some(&host) {
            self.handle(Input::HostGone { node }, cx);
        }
    }

    fn holder_changed(
        &self,
        item: ItemId,
        mut holder: Option<ItemHolder>,
        cx: &Context<Self>,
    ) -> Input {
        // A permanent child starts again when it moves here, even if it has finished on a node
        // with another version of the program.
        if let (Some(holder), Some(spec)) = (&mut holder, self.specs.get(&item)) {
            holder.is_finished &= spec.restart != Restart::Permanent;
        }
        let before = self.placement.holder(&item);
        let was_lost = before.is_some_and(|before| cx.node().node_of(before.node).is_none());
        Input::HolderChanged {
            item,
            holder,
            was_lost,
        }
    }

    fn item_event(&mut self, event: ItemEvent, cx: &Context<Self>) {
        let input = match event {
            ItemEvent::Changed { item, holder } => self.holder_changed(item, holder, cx),
            ItemEvent::Lost {
                item,
                winner,
                was_handed_over,
            } => {
                if !was_handed_over {
                    let winner_node = cx.node().node_of(winner.creation());
                    let (supervisor, child) = (&self.name, self.child_id(&item));
                    report!(
                        warn, cx.node(), EventKind::NameConflict,
                        %supervisor, child, %winner, winner_node?,
                        "child also runs on another node: stopping it here"
                    );
                }
                Input::Lost { item, winner }
            }
            _ => return,
        };
        self.handle(input, cx);
    }

    fn infos(&self, cx: &Context<Self>) -> Vec<DistributedChildInfo> {
        let children = self.placement.holders();
        let children = children.map(|(item, holder)| DistributedChildInfo {
            id: self.child_id(item).into(),
            node: holder.and_then(|holder| cx.node().node_of(holder.node)),
            pid: self.registry.whereis(item),
        });
        children.collect()
    }
}

impl GenServer for DistributedSupervisor {
    type Args = DistributedSupervisorArgs;
    type Call = DistributedSupervisorCall;
    type Cast = HostMessage;

    async fn init(
        args: DistributedSupervisorArgs,
        cx: &mut Context<Self>,
    ) -> Result<Self, ExitReason> {
        let DistributedSupervisorArgs {
            name,
            settings,
            children,
        } = args;
        let registry = Registry::of(cx.node());
        let registry = registry.ok_or_else(|| ExitReason::error("the node has no registry"))?;
        cx.trap_exit(true);
        let mut specs = BTreeMap::new();
        for child in children {
            let item: ItemId = format!("{name}/{}", child.id()).into();
            if let Some(child) = specs.insert(item, child) {
                let text = format!("two children have the id `{}`", child.id());
                return Err(ExitReason::error(text));
            }
        }
        let me = (cx.node().creation(), Seed::of_node(cx.node().id()));
        let items = specs.keys().cloned();
        let mut supervisor = Self {
            placement: Placement::new(me, items, settings, now()),
            timer: MachineTimer::new(cx.node(), cx.pid()),
            specs,
            servers: BTreeMap::new(),
            items_by_pid: BTreeMap::new(),
            ended_early: BTreeMap::new(),
            hosts: BTreeMap::new(),
            lists: BTreeMap::new(),
            tasks: Tasks::default(),
            handed_over: Vec::new(),
            taken_over: Vec::new(),
            name,
            registry,
        };
        for (item, holder) in supervisor.registry.watch_items(cx.pid()) {
            let input = supervisor.holder_changed(item, Some(holder), cx);
            supervisor.placement.handle_input(input, now());
        }
        let group = local_name(&supervisor.name);
        let registry = Arc::clone(&supervisor.registry);
        let hosts = registry.monitor_group(&group, cx.pid());
        for host in hosts.map_err(ExitReason::error)? {
            supervisor.host_joined(host, cx);
        }
        // Only nodes with children of their own join the group, because the children are
        // distributed among its members.
        if !supervisor.specs.is_empty() {
            let joined = registry.join(&group, cx.pid());
            joined.map_err(ExitReason::error)?;
        }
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
                self.registry.leave(&local_name(&self.name), cx.pid());
                self.handed_over.push(reply);
                self.handle(Input::Stop, cx);
            }
        }
        Flow::Continue
    }

    async fn handle_cast(&mut self, message: HostMessage, cx: &mut Context<Self>) -> Flow {
        let HostMessage { from, content } = message;
        let input = match content {
            Content::Items(items) => {
                let items: BTreeSet<ItemId> = items.into_iter().collect();
                self.lists.insert(from, items.clone());
                Input::HostItems { node: from, items }
            }
            Content::Offer {
                item,
                attempt,
                history,
            } => {
                let offer = Offer {
                    from,
                    attempt,
                    history,
                };
                Input::Offered { item, offer }
            }
            Content::Refused { item, attempt } => Input::OfferRefused { item, attempt },
            Content::Pull(items) => Input::Pulled { items, by: from },
        };
        self.handle(input, cx);
        Flow::Continue
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Flow {
        let posted = match info {
            Info::Exit(exit) => {
                self.exited(exit.from, &exit.reason, cx);
                return Flow::Continue;
            }
            Info::Other(posted) => posted,
            other => {
                tracing::debug!(supervisor = %self.name, info = ?other, "unexpected message");
                return Flow::Continue;
            }
        };
        let posted = match posted.downcast::<ItemEvent>() {
            Ok(event) => {
                self.item_event(*event, cx);
                return Flow::Continue;
            }
            Err(posted) => posted,
        };
        let posted = match posted.downcast::<GroupEvent>() {
            Ok(event) => {
                match *event {
                    GroupEvent::Joined { pid, .. } => self.host_joined(pid, cx),
                    GroupEvent::Left { pid, .. } => self.host_left(pid, cx),
                }
                return Flow::Continue;
            }
            Err(posted) => posted,
        };
        let posted = match posted.downcast::<Started>() {
            Ok(started) => {
                self.started(*started, cx);
                return Flow::Continue;
            }
            Err(posted) => posted,
        };
        match posted.downcast::<HandoverAnnounced>() {
            Ok(announced) => {
                let HandoverAnnounced(items) = *announced;
                self.handle(Input::HandoverAnnounced { items }, cx);
            }
            Err(posted) if posted.is::<Tick>() => {
                self.timer.fired();
                self.placement.handle_timeout(now());
                self.perform(cx);
            }
            Err(posted) if posted.is::<LogTakeovers>() => self.log_takeovers(),
            Err(_unknown) => {}
        }
        Flow::Continue
    }

    async fn terminate(&mut self, _reason: &ExitReason, cx: &mut Context<Self>) {
        let running = self.items_by_pid.iter();
        let running =
            running.filter_map(|(pid, item)| Some((*pid, self.specs.get(item)?.shutdown)));
        let running = running.collect();
        stop_children(cx.node(), cx.pid(), running).await;
    }

    fn protocol() -> &'static str {
        "noex.distributed_supervisor"
    }
}

fn now() -> std::time::Instant {
    Instant::now().into_std()
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use noex_core::mailbox::Exit;
    use tokio::sync::mpsc::channel;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_child_is_restarted_even_if_its_end_is_reported_before_its_start() {
        let node = LocalNode::start("a@localhost:1".parse().unwrap());
        let _registry = Registry::start(&node).await.unwrap();
        let (tx, mut starts) = channel(2);
        let child = ChildSpec::task("child", move || {
            tx.try_send(()).unwrap();
            pending::<()>()
        });
        let supervisor =
            DistributedSupervisor::builder("s").child(child.restart(Restart::Permanent));
        let supervisor = supervisor.start().await.unwrap();
        starts.recv().await.unwrap();
        let pid = Pid::new(node.creation(), u64::MAX);
        let reason = ExitReason::Killed;
        let exit = Exit::new(pid, reason);
        assert!(node.post(supervisor.pid(), Info::Exit(exit)));
        let (item, result) = ("s/child".into(), Ok(pid));
        let started = Box::new(Started { item, result });
        assert!(node.post(supervisor.pid(), Info::Other(started)));
        let restarted = timeout(Duration::from_secs(1), starts.recv());
        assert_eq!(restarted.await, Ok(Some(())));
    }
}
