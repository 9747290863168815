//! `DistributedSupervisor`: performs the outputs of the placement.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use noex_core::mailbox::Info;
use noex_core::{Creation, EventKind, ExitReason, LocalNode, Pid, ReplyTo, report, task};
use noex_gen_server::store::{NewerFormat, Store};
use noex_gen_server::{CastError, Context, Flow, GenServer, ServerRef, Start};
use noex_registry::{ClaimHistory, GroupEvent, ItemEvent, ItemHolder, Registry};
use noex_supervisor::parts::{AnyState, MachineTimer, Tasks, Tick};
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::client::{DistributedChildInfo, DistributedSupervisorCall};
use super::host_store::HostStore;
use super::servers::{Cause, Change, Decoded, End, ItemEnded, Servers};
use super::transfers::Transfers;
use crate::children::DistributedSupervisorBuilder;
use crate::log_target::HOST as LOG;
use crate::plan::{Input, ItemId, Offer, Output, OwnOffer, Placement, Seed, Settings};

/// The prefix of the local names of distributed supervisors.
const LOCAL_NAMES: &str = "noex.distributed/";

/// How long a handover waits for the connected nodes to confirm that they are holding back calls to
/// the children that are about to move.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(500);

/// The delay before a takeover is logged, so that one log line covers all children that are taken
/// over within this time.
const TAKEOVER_LOG_DELAY: Duration = Duration::from_millis(100);

/// How often a host checks whether its node can still reach the store.
const STORE_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The number of other hosts that each store check asks whether this node's overdue lease has been
/// removed from the store.
const ASKED_HOSTS: usize = 3;

/// Runs children on many nodes. Each child runs on one node at a time.
///
/// Start a supervisor with the same name and the same children on each node that should run some of
/// them, for example in an [`Application`](noex_supervisor::Application). The nodes share the
/// children. No node is special, and the order in which they start does not matter.
///
/// - If a node is lost, the others start its children at once. All other children stay where they
///   are.
/// - If a node is [stopped gracefully](crate::hand_over_children), its children are
///   stopped and start on other nodes. Meanwhile, calls to their cluster-wide names wait. A
///   [movable](GenServer::STATE_CODEC) child keeps its state when it moves. A crash loses the
///   state.
/// - A child that ends is restarted on its node, as its [`Restart`](noex_supervisor::Restart)
///   says. The delay doubles each time, from 0.1 s to 30 s. The other children are not affected.
/// - During a network partition, a child can run on both sides. When the partition ends, the one on
///   the larger side stays, and the other ends with
///   [`ExitReason::NameConflict`](noex_core::ExitReason::NameConflict).
/// - If the nodes share a [store](noex_gen_server::Store), a child never runs on two nodes. The
///   cost is that the child only starts again about 3 s after its node crashes, and that it pauses
///   while the store is unavailable.
///
/// Each child has the cluster-wide name `supervisor/child`, in addition to any names that it is
/// started with.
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
    name: Arc<str>,
    registry: Arc<Registry>,
    placement: Placement,
    timer: MachineTimer,
    servers: Box<dyn Servers>,
    transfers: Transfers,
    /// The decoded states of the items that this host has taken over but not started yet.
    arrived: BTreeMap<ItemId, AnyState>,
    /// The supervisors with the same name on other nodes, including those that are stopping.
    hosts: BTreeMap<Creation, Pid>,
    /// The items that each of the other hosts can run. A host's list can arrive before the event
    /// that reports that the host has joined.
    lists: BTreeMap<Creation, BTreeSet<ItemId>>,
    tasks: Tasks,
    /// The pending replies to callers that wait until all children of this node are handed over.
    handed_over: Vec<ReplyTo<()>>,
    /// The items that were taken over from other nodes, and are not logged yet.
    taken_over: Vec<ItemId>,
    /// The store that each of the other hosts uses. Only hosts with durable servers are listed.
    stores: BTreeMap<Creation, HostStore>,
    own_store: Option<HostStore>,
    role: Role,
}

/// Whether a host currently accepts items.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Active,
    /// The host accepts no items until its node can reach the store again.
    CutOff,
    /// The host will never accept items again, because its node is stopping.
    Stopping,
}

/// Posted to a host when it is time to check its store.
struct CheckStore;

/// The arguments of a [`DistributedSupervisor`]. Created by its
/// [builder](DistributedSupervisor::builder).
pub struct DistributedSupervisorArgs {
    name: Arc<str>,
    settings: Settings,
    servers: Box<MakeServers>,
}

/// A function that creates the [`Servers`] of a host, given the host's node and pid.
type MakeServers = dyn FnOnce(&LocalNode, Pid) -> Result<Box<dyn Servers>, ExitReason> + Send;

impl fmt::Debug for DistributedSupervisorArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DistributedSupervisorArgs({})", self.name)
    }
}

/// A message from one distributed supervisor to another with the same name.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HostMessage {
    from: Creation,
    /// The pid of the sender. The receiver may have no other way to learn it, because a stopping
    /// host leaves the process group of the hosts.
    #[serde(default)]
    host: Option<Pid>,
    /// The sender's lease, if its reads or writes fail. This is a field instead of a kind of
    /// content, because older releases ignore unknown fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    stalled_lease: Option<u64>,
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
        /// The size of the item's state, which was sent before this offer.
        #[serde(default)]
        state_size: usize,
        /// Whether the receiver has to take the item even if it can't decode the state.
        #[serde(default)]
        is_forced: bool,
    },
    /// The sender refuses an item that the receiver has offered to it.
    Refused { item: ItemId, attempt: u32 },
    /// The sender can't decode the state of this item. A `Refused` message follows.
    StateRefused(ItemId),
    /// The sender has too few items, and asks the receiver to hand over some of these.
    Pull(Vec<ItemId>),
    /// The sender's store. Sent to each new host before `Items`, if the sender has durable servers.
    Store(HostStore),
    /// Asks the receiver to send `Store` and `Items` again. The sender either never received them,
    /// or discarded them while it considered the receiver down.
    Introduce,
    /// The sender could not renew this lease in the store, or could not read or write under it.
    LeaseOverdue(u64),
    /// The reply to `LeaseOverdue`. Sent only if the sender can reach the store, and the lease has
    /// been removed from it.
    LeaseRemoved(u64),
    /// The reply to a message with this `stalled_lease`: the sender has just written and read.
    Wrote(u64),
}

/// A message that a background task posts to its supervisor.
enum Posted {
    /// The handover of these items was announced, so their callers now wait for the next holder.
    HandoverAnnounced(Vec<ItemId>),
    /// The transfer of the state for an offer has ended. Contains the size of the state, or `None`
    /// if the state may not have arrived.
    StateSent(OwnOffer, Option<usize>),
    /// It is time to log the items that were taken over.
    LogTakeovers,
    /// This node could write and read, after another host has reported that this lease is stalled.
    Probed(Creation, u64),
}

impl Posted {
    fn post(self, node: &LocalNode, host: Pid) {
        node.post(host, Info::Other(Box::new(self)));
    }
}

/// Starts a host on the current node. `servers` creates the host's `Servers`, given its node and
/// pid.
pub(crate) fn start_host(
    name: Arc<str>,
    settings: Settings,
    servers: impl FnOnce(&LocalNode, Pid) -> Result<Box<dyn Servers>, ExitReason> + Send + 'static,
) -> Start<DistributedSupervisor> {
    let (local_name, servers) = (local_name(&name), Box::new(servers));
    let args = DistributedSupervisorArgs {
        name,
        settings,
        servers,
    };
    DistributedSupervisor::start(args).name(local_name)
}

fn local_name(name: &str) -> String {
    format!("{LOCAL_NAMES}{name}")
}

/// Hands over the children of all distributed supervisors of `node` to other nodes. Returns when
/// this is done, or after `limit`. Children that no other node can run stay on `node`.
pub async fn hand_over_children(node: &LocalNode, limit: Duration) {
    let hosts = DistributedSupervisor::all(node).into_values();
    let calls = DistributedSupervisor::call_many(hosts, DistributedSupervisorCall::HandOver);
    for (_, error) in calls.timeout(limit).await.failures {
        tracing::warn!(
            target: LOG,
            node = %node.id(), %error,
            "handover not finished in time: remaining children and entities stop with the node; \
             look for a slow handler, or an unavailable store"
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
        // Enter the node, because the caller may be running outside of it.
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
                Output::TakeOver { item, offer } => self.take_over(item, offer, cx),
                Output::Refuse { item, offer } => self.refuse(item, offer, cx),
                Output::Start(item) => {
                    let state = self.arrived.remove(&item);
                    self.servers.start(item, state);
                }
                Output::Finish(item) => self.finish(item),
                Output::StopInOrder(item) => self.servers.stop(item, End::InOrder),
                Output::Evict { item, winner } => self.servers.stop(item, End::Evicted(winner)),
                Output::AnnounceHandover(items) => self.announce_handover(items, cx),
                Output::Offer(offer) => self.send_state(offer, cx),
                Output::TakeBack { item, attempts } => self.take_back(item, attempts, cx),
                Output::Release(item) => self.release(item, cx),
                Output::Pull { items, from } => self.send(from, Content::Pull(items), cx),
                Output::HandedOver => {
                    let replies = std::mem::take(&mut self.handed_over);
                    let finished = self.servers.finish_handover();
                    self.tasks.spawn(async move {
                        finished.await;
                        replies.into_iter().for_each(|reply| reply.send(()));
                    });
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
        let held: Vec<ItemId> = held.map(|(item, _)| Arc::clone(item)).collect();
        if !held.is_empty() {
            self.servers.log(Change::Claimed, &held);
        }
        for (item, is_held) in items.into_iter().zip(claimed) {
            let input = Input::Claimed { item, is_held };
            self.placement.handle_input(input, now());
        }
    }

    // ---- servers ----

    fn server_ended(&mut self, ended: ItemEnded, cx: &Context<Self>) {
        let ItemEnded {
            item,
            is_restarted,
            state,
            cause,
        } = ended;
        if !state.is_empty() && self.placement.is_moving(&item) {
            self.transfers.keep(Arc::clone(&item), state);
        }
        let input = Input::ServerEnded {
            item: Arc::clone(&item),
            is_restarted,
        };
        self.handle(input, cx);
        if let Some(cause) = cause {
            self.log_end(&item, cause, cx);
        }
    }

    fn log_end(&self, item: &str, cause: Cause, cx: &Context<Self>) {
        let (supervisor, child) = (&self.name, self.child_id(item));
        let restart_at = self.placement.restart_at(item);
        let restart_in = restart_at.map(|at| at.saturating_duration_since(now()));
        match (cause, restart_in) {
            (Cause::NotStarted(error), _) => {
                let restart_in = restart_in.map(|time| format!("{time:?}"));
                report!(
                    target: LOG, warn, cx.node(), EventKind::ChildFailed,
                    %supervisor, child, error, restart_in?,
                    "child failed to start"
                );
            }
            (Cause::Exited(pid, reason), Some(restart_in)) => {
                let reason = reason.to_string();
                report!(
                    target: LOG, warn, cx.node(), EventKind::ChildBacksOff,
                    %supervisor, child, %pid, reason, ?restart_in,
                    "child ended: restarting it on this node"
                );
            }
            (Cause::Exited(pid, reason), None)
                if reason.is_orderly() || matches!(reason, ExitReason::NameConflict(_)) =>
            {
                tracing::debug!(target: LOG, %supervisor, child, %pid, %reason, "child ended");
            }
            (Cause::Exited(pid, reason), None) => {
                let reason = reason.to_string();
                report!(
                    target: LOG, warn, cx.node(), EventKind::ChildFailed,
                    %supervisor, child, %pid, reason,
                    "child ended: not restarting it on this node"
                );
            }
        }
    }

    fn finish(&self, item: ItemId) {
        tracing::info!(
            target: LOG,
            supervisor = %self.name, child = self.child_id(&item),
            "child has ended and is not restarted: calls to it fail"
        );
        self.registry.finish_item(item);
    }

    fn child_id<'a>(&self, item: &'a str) -> &'a str {
        item.get(self.name.len() + 1..).unwrap_or(item)
    }

    // ---- handover ----

    fn announce_handover(&mut self, items: Vec<ItemId>, cx: &Context<Self>) {
        self.servers.log(Change::Leaving, &items);
        let (node, host) = (cx.node().clone(), cx.pid());
        let (registry, supervisor) = (Arc::clone(&self.registry), Arc::clone(&self.name));
        self.tasks.spawn(async move {
            let announced = registry.announce_handover(items.clone());
            if timeout(ANNOUNCE_TIMEOUT, announced).await.is_err() {
                tracing::warn!(
                    target: LOG,
                    %supervisor,
                    "handover not confirmed by all nodes: moving the servers anyway; late calls \
                     from these nodes are sent again, and late casts are dropped"
                );
            }
            Posted::HandoverAnnounced(items).post(&node, host);
        });
    }

    fn handover_announced(&mut self, items: Vec<ItemId>, cx: &Context<Self>) {
        // Check again for items that must not move: an entity may have started in a slot while the
        // handover of that slot was being announced.
        let pinned = self.servers.pinned();
        for item in items.iter().filter(|item| pinned.contains(*item)).cloned() {
            self.handle(Input::Pinned { item }, cx);
        }
        self.handle(Input::HandoverAnnounced { items }, cx);
    }

    fn send_state(&mut self, offer: OwnOffer, cx: &Context<Self>) {
        let (node, host, item) = (cx.node().clone(), cx.pid(), Arc::clone(&offer.item));
        let to = self.hosts.get(&offer.to);
        let done = move |size| Posted::StateSent(offer, size).post(&node, host);
        match to {
            Some(to) => self.transfers.send(cx.node(), item, *to, done),
            None => done(None),
        }
    }

    fn send_offer(&mut self, offer: OwnOffer, state_size: Option<usize>, cx: &Context<Self>) {
        let OwnOffer {
            item,
            to,
            attempt,
            is_forced,
        } = offer;
        if !self.placement.is_offered(&item, attempt) {
            return;
        }
        let Some((state_size, history)) = state_size.zip(self.registry.claim_history(&item)) else {
            return self.handle(Input::OfferRefused { item, attempt }, cx);
        };
        let content = Content::Offer {
            item: Arc::clone(&item),
            attempt,
            history: history.handed_over(attempt),
            state_size,
            is_forced,
        };
        self.send(to, content, cx);
        self.handle(Input::OfferSent { item, attempt }, cx);
    }

    fn take_over(&mut self, item: ItemId, offer: Offer, cx: &Context<Self>) {
        let state = self.transfers.take_received(&item);
        if state.len() != offer.state_size {
            return self.refuse(item, offer, cx);
        }
        let decoded = self.decode(&item, &state);
        if let Some(error) = decoded.errors.first().filter(|_| !offer.is_forced) {
            let from = cx.node().node_of(offer.from);
            report!(
                target: LOG, warn, cx.node(), EventKind::StateRefused, %item, from?, %error,
                "state can't be decoded: leaving it to other nodes; check that both nodes use \
                 compatible versions of the server"
            );
            self.send(offer.from, Content::StateRefused(Arc::clone(&item)), cx);
            return self.refuse(item, offer, cx);
        }
        if self
            .registry
            .take_over_item(&item, cx.pid(), offer.from, offer.history)
        {
            self.log_takeover_soon(&item, cx);
            self.start_with(item, decoded, cx);
        } else {
            self.refuse(item, offer, cx);
        }
    }

    fn take_back(&mut self, item: ItemId, attempts: u32, cx: &Context<Self>) {
        let (me, state) = (cx.node().creation(), self.transfers.take_kept(&item));
        // Claim the item again. This fails if another node has taken it in the meantime. The
        // placement then learns of that from an item event.
        let is_held = self.registry.claim_history(&item).is_some_and(|history| {
            let history = history.handed_over(attempts + 1);
            self.registry.take_over_item(&item, cx.pid(), me, history)
        });
        if is_held {
            let decoded = self.decode(&item, &state);
            self.start_with(item, decoded, cx);
        }
    }

    fn decode(&self, item: &str, state: &[u8]) -> Decoded {
        match state {
            [] => Decoded::default(),
            state => self.servers.decode(item, state),
        }
    }

    /// Tells the placement that this host has claimed an item, and keeps the decoded state for the
    /// start of the item's server.
    fn start_with(&mut self, item: ItemId, decoded: Decoded, cx: &Context<Self>) {
        if let Some(error) = decoded.errors.first() {
            let servers = decoded.errors.len();
            report!(
                target: LOG, error, cx.node(), EventKind::StateLost, %item, servers, %error,
                "state can't be decoded: the servers start again without it"
            );
        }
        if let Some(state) = decoded.state {
            self.arrived.insert(Arc::clone(&item), state);
        }
        let is_held = true;
        self.placement
            .handle_input(Input::Claimed { item, is_held }, now());
    }

    fn release(&mut self, item: ItemId, cx: &Context<Self>) {
        let state = self.transfers.take_kept(&item);
        if !state.is_empty() {
            report!(
                target: LOG, warn, cx.node(), EventKind::StateLost, %item,
                "state dropped: no other node is left to take it"
            );
            self.servers.discard(&state);
        }
        self.registry.release_item(item);
    }

    fn log_takeover_soon(&mut self, item: &ItemId, cx: &Context<Self>) {
        let (supervisor, child) = (&self.name, self.child_id(item));
        report!(
            target: LOG, debug, cx.node(), EventKind::ChildMoved, %supervisor, child,
            "took over a child"
        );
        if self.taken_over.is_empty() {
            let (node, host) = (cx.node().clone(), cx.pid());
            self.tasks.spawn(async move {
                sleep(TAKEOVER_LOG_DELAY).await;
                Posted::LogTakeovers.post(&node, host);
            });
        }
        self.taken_over.push(Arc::clone(item));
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
        let message = HostMessage {
            from: cx.node().creation(),
            host: Some(cx.pid()),
            stalled_lease: match content {
                Content::LeaseOverdue(_) => self.servers.store().and_then(Store::stalled_lease),
                _ => None,
            },
            content,
        };
        // If the message is lost, the placement tries again after a time-out.
        match Self::cast(*host, message) {
            Ok(()) => {}
            // The queue to that node is full of other messages, so wait for room in a separate
            // task. The task ends when the cast times out, at the latest.
            Err(CastError::Full(message)) => {
                drop(task::spawn(cx.node(), Self::cast_wait(*host, message)));
            }
            Err(error) => {
                tracing::debug!(
                    target: LOG, supervisor = %self.name, %host, %error, "message not sent"
                );
            }
        }
    }

    fn handle_message(&mut self, from: Creation, content: Content, cx: &Context<Self>) {
        let input = match content {
            Content::Items(items) => {
                self.lists.insert(from, items.into_iter().collect());
                return self.update_host(from, cx);
            }
            Content::Store(store) => return self.store_announced(from, store, cx),
            Content::Introduce => return self.introduce(from, cx),
            Content::LeaseOverdue(lease) => {
                if self.store_of(from).is_some_and(|it| it.is_removed(lease)) {
                    self.send(from, Content::LeaseRemoved(lease), cx);
                }
                return;
            }
            Content::LeaseRemoved(lease) => {
                return self.store_of(from).map_or((), |it| it.cut_off(lease));
            }
            Content::Wrote(lease) => {
                return self.store_of(from).map_or((), |it| it.other_wrote(lease));
            }
            Content::Offer {
                item,
                attempt,
                history,
                state_size,
                is_forced,
            } => {
                let offer = Offer {
                    from,
                    attempt,
                    history,
                    state_size,
                    is_forced,
                };
                Input::Offered { item, offer }
            }
            Content::Refused { item, attempt } => Input::OfferRefused { item, attempt },
            Content::StateRefused(item) => Input::StateRefused { item, by: from },
            Content::Pull(items) => Input::Pulled {
                items,
                by: from,
                pinned: self.servers.pinned(),
            },
        };
        self.handle(input, cx);
    }

    fn host_joined(&mut self, host: Pid, cx: &Context<Self>) {
        let node = host.creation();
        let Some(id) = cx.node().node_of(node).filter(|_| host != cx.pid()) else {
            return;
        };
        let is_up = |node: &Creation| cx.node().node_of(*node).is_some();
        self.hosts.retain(|node, _| is_up(node));
        self.lists.retain(|node, _| is_up(node));
        self.stores.retain(|node, _| is_up(node));
        self.hosts.insert(node, host);
        let seed = Seed::of_node(&id);
        self.handle(Input::HostUp { node, seed }, cx);
        self.update_host(node, cx);
        self.introduce(node, cx);
    }

    fn introduce(&self, node: Creation, cx: &Context<Self>) {
        if let Some(store) = self.announced_store() {
            self.send(node, Content::Store(store), cx);
        }
        self.send(node, Content::Items(self.servers.items()), cx);
    }

    /// Tells the placement which items another host can run.
    fn update_host(&mut self, node: Creation, cx: &Context<Self>) {
        let Some(mut items) = self.lists.get(&node).cloned() else {
            return;
        };
        if self.has_other_store(node) {
            items.clear();
        }
        for item in &items {
            if self.format_on(node, item) < self.servers.format(item) {
                let (item, by) = (Arc::clone(item), node);
                self.placement
                    .handle_input(Input::StateRefused { item, by }, now());
            }
        }
        self.handle(Input::HostItems { node, items }, cx);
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
        // Ignore the finished flag if the child is permanent on this node. The child may have
        // finished on a node with another version of the program, and must start again here.
        if let Some(holder) = &mut holder {
            holder.is_finished &= self.servers.can_finish(&item);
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
            ItemEvent::Changed { item, holder } => {
                if !holder.is_some_and(|holder| holder.is_draining) {
                    drop(self.transfers.take_received(&item));
                }
                self.holder_changed(item, holder, cx)
            }
            ItemEvent::Lost {
                item,
                winner,
                was_handed_over,
            } => {
                let state = self.transfers.take_kept(&item);
                if !was_handed_over {
                    self.servers.discard(&state);
                    self.servers.log(Change::Lost(winner), &[Arc::clone(&item)]);
                }
                self.arrived.remove(&item);
                Input::Lost { item, winner }
            }
            _ => return,
        };
        self.handle(input, cx);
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
        } else if posted.is::<ItemEnded>() {
            self.server_ended(*posted.downcast()?, cx);
        } else if posted.is::<GroupEvent>() {
            match *posted.downcast()? {
                GroupEvent::Joined { pid, .. } => self.host_joined(pid, cx),
                GroupEvent::Left { pid, .. } => self.host_left(pid, cx),
            }
        } else if posted.is::<NewerFormat>() {
            self.give_to_newer_host(*posted.downcast()?, cx);
        } else if posted.is::<Tick>() {
            self.timer.fired();
            self.placement.handle_timeout(now());
            self.perform(cx);
        } else {
            match *posted.downcast()? {
                Posted::HandoverAnnounced(items) => self.handover_announced(items, cx),
                Posted::StateSent(offer, size) => self.send_offer(offer, size, cx),
                Posted::Probed(asker, lease) => self.send(asker, Content::Wrote(lease), cx),
                Posted::LogTakeovers => {
                    let items = std::mem::take(&mut self.taken_over);
                    self.servers.log(Change::TakenOver, &items);
                }
            }
        }
        Ok(())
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

    // ---- the store ----

    fn format_on(&self, node: Creation, item: &str) -> Option<u32> {
        self.stores.get(&node)?.formats.get(item).copied()
    }

    fn has_other_store(&self, node: Creation) -> bool {
        let stores = self.servers.store().zip(self.stores.get(&node));
        stores.is_some_and(|(own, other)| own.backend().id() != other.id)
    }

    /// Returns this node's store, unless the host on `node` has another one.
    fn store_of(&self, node: Creation) -> Option<&Store> {
        self.servers.store().filter(|_| !self.has_other_store(node))
    }

    fn announced_store(&self) -> Option<HostStore> {
        Some(self.own_store.as_ref()?.announced(self.servers.store()?))
    }

    fn store_announced(&mut self, from: Creation, other: HostStore, cx: &Context<Self>) {
        let (own, store) = (self.announced_store(), self.servers.store().cloned());
        if let Some((own, store)) = own.zip(store) {
            store.note_other(cx.node(), from, other.id);
            if other.id != own.id && other.can_compare {
                drop(self.compare_stores(&store, from, cx));
            } else if other.wins_over(&own) {
                store.lose_against(cx.node(), from);
            } else if other.id != own.id {
                let (supervisor, other) = (&self.name, cx.node().node_of(from));
                report!(
                    target: LOG, error, cx.node(), EventKind::WrongStore, %supervisor, other?,
                    "another node runs the same durable servers with another store: that node \
                     stops running them; give all nodes the same PostgreSQL database"
                );
            }
        }
        self.stores.insert(from, other);
    }

    /// Compares the stores of this node and of `other` in a task, which ends after a time-out.
    fn compare_stores(&self, store: &Store, other: Creation, cx: &Context<Self>) -> JoinHandle<()> {
        let (store, node, name) = (store.clone(), cx.node().clone(), Arc::clone(&self.name));
        task::spawn(cx.node(), async move {
            store.compare_hosts(&node, other, name).await;
        })
    }

    /// Returns a future that compares this node's store with those of the running hosts. If one of
    /// them has the wrong store, its servers have ended before the program calls them.
    fn compare_at_start(
        &self,
        cx: &Context<Self>,
    ) -> impl Future<Output = Result<(), ExitReason>> + use<> {
        let store = self.servers.store().filter(|_| self.own_store.is_some());
        let store = store.cloned();
        let mut comparisons = Vec::new();
        if let Some(store) = &store {
            store.add_host(&self.name);
            let compare = |other: &Creation| self.compare_stores(store, *other, cx);
            comparisons.extend(self.hosts.keys().map(compare));
        }
        async move {
            for compared in comparisons {
                compared.await.map_err(ExitReason::error)?;
            }
            let checked = store.as_ref().map_or(Ok(()), Store::check_not_lost);
            checked.map_err(ExitReason::error)
        }
    }

    /// Tells the host on `asker`, whose `lease` is stalled, if this node can write and read.
    fn probe_for(&mut self, asker: Creation, lease: u64, cx: &Context<Self>) {
        let Some(store) = self.store_of(asker).cloned() else {
            return;
        };
        let (node, host) = (cx.node().clone(), cx.pid());
        self.tasks.spawn(async move {
            if store.probe().await {
                Posted::Probed(asker, lease).post(&node, host);
            }
        });
    }

    fn give_to_newer_host(
        &mut self,
        NewerFormat { item, format, .. }: NewerFormat,
        cx: &Context<Self>,
    ) {
        let can_load = |node: &Creation| {
            self.placement.is_host(*node) && self.format_on(*node, &item) >= Some(format)
        };
        if let Some(to) = self.stores.keys().copied().find(can_load) {
            self.handle(Input::Unloadable { item, to }, cx);
        }
    }

    /// Checks the connection to the store. If this node can't renew, read or write while other
    /// hosts can, hands over the items to those hosts. If no host can use the store, all items stay
    /// where they are.
    fn check_store(&mut self, cx: &Context<Self>) -> Result<(), ExitReason> {
        let store = self
            .servers
            .store()
            .expect("only hosts with a store check it");
        store.check_not_lost().map_err(ExitReason::error)?;
        let others = self
            .hosts
            .keys()
            .copied()
            .filter(|it| self.placement.is_host(*it));
        for node in others.clone().filter(|it| !self.lists.contains_key(it)) {
            self.send(node, Content::Introduce, cx);
        }
        if let Some(lease) = store.overdue_lease().or_else(|| store.stalled_lease()) {
            let turn = cx.node().uptime().div_duration_f64(STORE_CHECK_INTERVAL) as usize;
            let first = turn * ASKED_HOSTS % self.hosts.len().max(1);
            for node in others.cycle().skip(first).take(ASKED_HOSTS) {
                self.send(node, Content::LeaseOverdue(lease), cx);
            }
        }
        let group = local_name(&self.name);
        match (self.role, store.is_cut_off()) {
            (Role::Active, true) => {
                self.role = Role::CutOff;
                self.registry.leave(&group, cx.pid());
                self.handle(Input::Stop, cx);
            }
            (Role::CutOff, false) => {
                self.role = Role::Active;
                self.registry
                    .join(&group, cx.pid())
                    .map_err(ExitReason::error)?;
                self.handle(Input::Resume, cx);
            }
            (Role::Active, false) | (Role::CutOff, true) | (Role::Stopping, _) => {}
        }
        Ok(())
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
            servers,
        } = args;
        let registry = Registry::of(cx.node());
        let registry = registry.ok_or_else(|| ExitReason::error("the node has no registry"))?;
        cx.trap_exit(true);
        let servers = servers(cx.node(), cx.pid())?;
        let me = (cx.node().creation(), Seed::of_node(cx.node().id()));
        let items = servers.items();
        let has_items = !items.is_empty();
        let mut supervisor = Self {
            placement: Placement::new(me, items, settings, now()),
            own_store: HostStore::of(&*servers, cx.node()),
            timer: MachineTimer::new(cx.node(), cx.pid()),
            servers,
            transfers: Transfers::default(),
            arrived: BTreeMap::new(),
            hosts: BTreeMap::new(),
            lists: BTreeMap::new(),
            tasks: Tasks::default(),
            handed_over: Vec::new(),
            taken_over: Vec::new(),
            stores: BTreeMap::new(),
            role: Role::Active,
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
        supervisor.compare_at_start(cx).await?;
        // Join the group of hosts only if this supervisor has children, because the children are
        // distributed among the members of that group.
        if has_items {
            let joined = registry.join(&group, cx.pid());
            joined.map_err(ExitReason::error)?;
        }
        if has_items && supervisor.servers.store().is_some() {
            cx.send_interval(STORE_CHECK_INTERVAL, || CheckStore);
        }
        if settings.rebalances {
            // Wait until the other nodes know of this host. A rolling deployment may stop the next
            // node as soon as this one has started, and that node must know that it can hand over
            // its children here.
            let _unconfirmed = timeout(ANNOUNCE_TIMEOUT, registry.announce_entries()).await;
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
                self.role = Role::Stopping;
                self.handle(Input::Stop, cx);
            }
            DistributedSupervisorCall::State(chunk, reply) => {
                let holder = self.placement.holder(&chunk.item);
                let is_from_holder = holder.is_some_and(|holder| holder.node == chunk.from);
                reply.send(is_from_holder && self.transfers.receive(chunk));
            }
        }
        Flow::Continue
    }

    async fn handle_cast(&mut self, message: HostMessage, cx: &mut Context<Self>) -> Flow {
        let HostMessage {
            from,
            host,
            stalled_lease,
            content,
        } = message;
        if let Some(host) = host {
            self.hosts.entry(from).or_insert(host);
        }
        if let Some(lease) = stalled_lease {
            self.probe_for(from, lease, cx);
        }
        self.handle_message(from, content, cx);
        Flow::Continue
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Flow {
        let unknown = match info {
            Info::Other(posted) if posted.is::<CheckStore>() => {
                return self
                    .check_store(cx)
                    .map_or_else(Flow::Stop, |()| Flow::Continue);
            }
            Info::Other(posted) => self.handle_posted(posted, cx).err().map(Info::Other),
            other => Some(other),
        };
        if let Some(info) = unknown {
            self.servers.handle_info(info);
        }
        Flow::Continue
    }

    async fn terminate(&mut self, _reason: &ExitReason, cx: &mut Context<Self>) {
        let (supervisor, items) = (&self.name, self.transfers.kept_count());
        if items > 0 {
            report!(
                target: LOG, error, cx.node(), EventKind::StateLost, %supervisor, items,
                "states dropped: no other node has taken them in time"
            );
        }
        self.servers.stop_all().await;
    }

    fn protocol() -> &'static str {
        "noex.distributed_supervisor"
    }
}

fn now() -> std::time::Instant {
    Instant::now().into_std()
}
