//! `Network`: connects the nodes of one test in memory.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use noex_core::sorted::SortedMap;
use noex_core::testing::{Condition, WallClock, set_condition, spawn_outside, start_node};
use noex_core::{Creation, LocalNode, NodeDownReason, NodeId, Peer, task};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use super::lane::{LaneContext, SimulatedLane, Socket};
use super::topology::{Input, Output, Topology};
use crate::net::{Command, Commands, Limits, PeerReporter, Thread};
use crate::node_info_server::NodeInfoServer;
use crate::proto::membership::{NodeStats, Status};
use crate::router::ClusterRouter;
use crate::view::View;
use crate::{Cluster, ClusterConfig, ClusterEvent};

/// The default limits, except that they don't depend on the machine.
const LIMITS: Limits = Limits {
    message_size_max: ClusterConfig::MESSAGE_SIZE_MAX_DEFAULT,
    queue_size_max: ClusterConfig::SEND_QUEUE_SIZE_MAX_DEFAULT,
    memory_budget: 512 << 20,
    silence_max: Duration::from_secs(5),
};

/// How long a node waits for the state of its cluster when it joins.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a node that leaves waits for the sessions that are being opened, and then for its peers
/// to read its last signals.
const DIALS_TIMEOUT: Duration = Duration::from_millis(500);
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(2);

/// Connects nodes in memory. Faults only affect the nodes of this network.
///
/// Dropping it stops the delivery of signals.
#[derive(Debug)]
pub struct Network {
    shared: Arc<Shared>,
    started: Instant,
    /// The wall clock for each name of a node.
    clocks: Mutex<SortedMap<String, WallClock>>,
    task: JoinHandle<()>,
}

#[derive(Debug)]
pub(super) struct Shared {
    state: Mutex<State>,
    /// Notified when the topology has had an input.
    changed: Notify,
    healed: Notify,
}

#[derive(Debug)]
struct State {
    topology: Topology,
    members: SortedMap<Creation, Member>,
}

#[derive(Debug)]
struct Member {
    node: LocalNode,
    peers: PeerReporter,
    lanes: SortedMap<Creation, SimulatedLane>,
    _node_info_server: NodeInfoServer,
}

impl Drop for Network {
    fn drop(&mut self) {
        self.task.abort();
        let members = std::mem::take(&mut self.shared.state.lock().members);
        members.into_values().for_each(Member::close_lanes);
    }
}

impl Network {
    /// Creates a network without nodes in the current tokio runtime. The seed determines the delays
    /// of the signals, and the creations of the nodes.
    ///
    /// # Panics
    /// Panics outside of a tokio runtime.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let shared = Arc::new(Shared {
            state: Mutex::new(State {
                topology: Topology::new(seed),
                members: SortedMap::new(),
            }),
            changed: Notify::new(),
            healed: Notify::new(),
        });
        Self {
            task: spawn_outside(Arc::clone(&shared).run()),
            shared,
            started: Instant::now(),
            clocks: Mutex::default(),
        }
    }

    /// Sets the network delay for signals sent from now on. Each signal is delayed by a random time
    /// within this range.
    pub fn set_delay(&self, delay: RangeInclusive<Duration>) {
        self.shared.state.lock().topology.delay = delay;
    }

    /// Sets how long a node must be silent before the others consider it down. 5 s by default.
    pub fn set_detection_time(&self, time: Duration) {
        self.shared.state.lock().topology.detection_time = time;
    }

    /// Sets how many neighbours each node chooses. Those that choose it are its neighbours too.
    pub fn set_neighbour_count(&self, count: usize) {
        self.shared.state.lock().topology.neighbour_count = count;
        self.shared.changed.notify_one();
    }

    /// Lets the wall clock of the node with this name run ahead, also if the node starts later.
    pub fn set_clock_offset(&self, name: &str, ahead: Duration) {
        self.clock(name).set_offset(ahead);
    }

    /// Starts a node. It is not connected to others before it has [joined](Self::join).
    #[must_use]
    pub fn start(&self, id: NodeId) -> LocalNode {
        let creation = Creation::from_bits(self.shared.state.lock().topology.rng.next_u64());
        let clock = self.clock(id.name());
        start_node(id, creation, clock)
    }

    /// Connects a node to the others. If there are any, waits until one of them is up and
    /// `initial_sync` has completed, but no longer than 5 s.
    pub async fn join(&self, node: &LocalNode, initial_sync: impl Future<Output = ()>) -> Cluster {
        let router = Arc::new(ClusterRouter::new(node.creation(), LIMITS));
        node.attach(Arc::clone(&router) as Arc<_>);
        let view = Arc::new(View::new(router));
        let mut events = view.subscribe();

        let member = Member {
            node: node.clone(),
            peers: PeerReporter::new(node.clone(), Arc::clone(&view)),
            lanes: SortedMap::new(),
            _node_info_server: NodeInfoServer::start(node),
        };
        let is_first = {
            let mut state = self.shared.state.lock();
            state.members.insert(node.creation(), member);
            state.topology.is_empty()
        };
        let peer = Peer::new(node.id().clone(), node.creation());
        self.shared.input(Input::Join(peer));

        let (thread, commands, end) = Thread::simulated();
        let drive = Arc::clone(&self.shared).drive(node.clone(), Arc::clone(&view), commands, end);
        // The task ends when the node leaves, or when its `Cluster` is dropped.
        drop(task::spawn(node, drive));
        let cluster = Cluster::in_test_network(node, Arc::clone(&view), thread);

        if !is_first {
            let joined = async {
                while !matches!(events.next().await, Some(Ok(ClusterEvent::NodeUp(_)))) {}
                initial_sync.await;
            };
            // If no other node is found in time, this node runs alone.
            let _joined = timeout(JOIN_TIMEOUT, joined).await;
        }

        view.enter(Status::Running);
        cluster
    }

    /// Ends a node at once, as `kill -9` does: none of its code runs any more. The others read what
    /// it has written, and then see that its connections are closed.
    pub fn kill(&self, node: &LocalNode) {
        set_condition(node, Condition::Killed);
        let reason = NodeDownReason::ConnectionClosed;
        if let Some(member) = self.shared.remove(node, Some(reason)) {
            member.close_lanes();
        }
    }

    /// Ends a node at once, as if its machine lost power. Its connections are not closed, so the
    /// other nodes only notice that it is silent.
    pub fn power_off(&self, node: &LocalNode) {
        set_condition(node, Condition::Killed);
        self.shared.remove(node, None);
    }

    /// Stops all tasks of a node for this time, as `kill -STOP` does.
    pub fn freeze(&self, node: &LocalNode, time: Duration) {
        set_condition(node, Condition::Frozen);
        self.shared.input(Input::Freeze(node.creation(), time));
    }

    /// Stops the messages from one node to another one, also after one of them restarts. Messages
    /// in the opposite direction still arrive until the nodes have noticed the fault.
    pub fn cut(&self, from: &NodeId, to: &NodeId) {
        self.shared.input(Input::Cut(from.clone(), to.clone()));
    }

    /// Restores all connections that were cut.
    pub fn heal(&self) {
        self.shared.input(Input::Heal);
        self.shared.healed.notify_waiters();
    }

    /// Returns `true` if a connection is cut.
    #[must_use]
    pub fn has_cuts(&self) -> bool {
        self.shared.state.lock().topology.has_cuts()
    }

    /// Returns the nodes, divided into partitions that can't reach each other. Returns `None` if a
    /// node is frozen, or does not know yet which others it can reach.
    #[must_use]
    pub fn settled_parts(&self) -> Option<Vec<Vec<LocalNode>>> {
        let state = self.shared.state.lock();
        if !state.topology.is_settled() {
            return None;
        }
        let mut parts: SortedMap<usize, Vec<LocalNode>> = SortedMap::new();
        for (creation, part) in state.topology.parts() {
            let node = state.members.get(&creation)?.node.clone();
            parts.entry(part).or_default().push(node);
        }
        Some(parts.into_values().collect())
    }

    /// Returns the wall clock of the node with this name, which need not be running.
    #[must_use]
    pub fn clock(&self, name: &str) -> WallClock {
        let mut clocks = self.clocks.lock();
        clocks
            .entry(name.to_owned())
            .or_insert_with(|| WallClock::new(self.started))
            .clone()
    }
}

impl Shared {
    pub(super) fn input(&self, input: Input) {
        let now = Instant::now().into_std();
        self.state.lock().topology.handle_input(input, now);
        self.changed.notify_one();
    }

    pub(super) fn random_delay(&self) -> Duration {
        self.state.lock().topology.random_delay()
    }

    /// Returns a random delay in two parts: the time that a signal stays in the queue, and the time
    /// that it travels. The second part is at least the shortest delay, for the signals that are
    /// queued last. The first part is in whole milliseconds, which tokio does not round.
    pub(super) fn divided_delay(&self) -> (Duration, Duration) {
        let topology = &mut self.state.lock().topology;
        let delay = topology.random_delay();
        let spare = Duration::ZERO..=delay - *topology.delay.start();
        let queued = Duration::from_millis(topology.rng.duration(&spare).as_millis() as u64);
        (queued, delay - queued)
    }

    /// Waits until bytes have travelled in this direction. They stop at a cut, unless they were due
    /// before it.
    pub(super) async fn carry(
        &self,
        direction: &(NodeId, NodeId),
        written: Instant,
        flight: Duration,
    ) {
        let arrival = written + flight;
        if Instant::now() < arrival {
            sleep_until(arrival).await;
        }
        loop {
            let healed = self.healed.notified();
            let cut = self.state.lock().topology.cut_since(direction);
            if cut
                .map(Instant::from_std)
                .is_none_or(|cut| written < cut && arrival <= cut)
            {
                return;
            }
            healed.await;
        }
    }

    /// Performs the outputs of the topology.
    async fn run(self: Arc<Self>) {
        loop {
            match self.perform() {
                // Both the time-out and a change lead to the next round.
                Some(next) => drop(timeout_at(next, self.changed.notified()).await),
                None => self.changed.notified().await,
            }
        }
    }

    /// Returns when the next outputs are due.
    fn perform(self: &Arc<Self>) -> Option<Instant> {
        let State { topology, members } = &mut *self.state.lock();
        topology.handle_timeout(Instant::now().into_std());
        let mut other_end = None;
        while let Some((at, output)) = topology.poll_output() {
            if let Some(member) = members.get_mut(&at) {
                member.perform(output, self, &mut other_end);
            }
        }
        topology.poll_timeout().map(Instant::from_std)
    }

    /// Replaces the cluster thread of a node: asks for sessions, and leaves on command.
    async fn drive(
        self: Arc<Self>,
        node: LocalNode,
        view: Arc<View>,
        mut commands: Commands,
        _end: watch::Sender<bool>,
    ) {
        let dial = async {
            loop {
                let peer = view.router.wanted().await;
                self.input(Input::Wanted((node.creation(), peer)));
            }
        };

        let leave = async {
            while commands.next().await? != Command::Leave {}
            // Signals that still have no session after this time are dropped.
            let _settled = timeout(DIALS_TIMEOUT, view.router.settled()).await;
            self.say_goodbye(node.creation()).await;
            Some(NodeDownReason::GracefulShutdown)
        };

        let reason = tokio::select! {
            biased;
            reason = leave => reason.unwrap_or(NodeDownReason::ConnectionClosed),
            never = dial => never,
        };

        if let Some(mut member) = self.remove(&node, Some(reason)) {
            for peer in &node.peers() {
                member.peers.left_behind(peer);
            }
            member.close_lanes();
        }
        view.detach(&node);
    }

    /// Ends the lanes of a node after their queued signals, and waits for the peers to close them.
    async fn say_goodbye(&self, node: Creation) {
        self.input(Input::End(node, Some(NodeDownReason::GracefulShutdown)));
        let mut queues = Vec::new();
        if let Some(member) = self.state.lock().members.get(&node) {
            queues.extend(member.lanes.values().map(|lane| Arc::clone(&lane.queue)));
        }
        for queue in &queues {
            queue.end();
        }
        let deadline = Instant::now() + GOODBYE_TIMEOUT;
        for queue in queues {
            // A peer that does not answer in time loses the signals that are still queued.
            let _ended = timeout_at(deadline, queue.ended()).await;
        }
    }

    fn remove(&self, node: &LocalNode, reason: Option<NodeDownReason>) -> Option<Member> {
        self.input(Input::End(node.creation(), reason));
        self.state.lock().members.remove(&node.creation())
    }
}

impl Member {
    /// `other_end` keeps the second socket of a new session for the next output.
    fn perform(&mut self, output: Output, network: &Arc<Shared>, other_end: &mut Option<Socket>) {
        // Log lines are attributed to the current node.
        let _inside = self.node.enter_block();
        match output {
            Output::Up(peer) => self.peers.up(&peer, NodeStats::default()),
            Output::SessionOpened(peer, session) => {
                let socket = other_end.take().unwrap_or_else(|| {
                    let (one, other) = Socket::pair();
                    *other_end = Some(other);
                    one
                });
                let context = LaneContext {
                    network: Arc::clone(network),
                    node: self.node.clone(),
                    queue: self.peers.session_opened(&peer).expect("the peer is up"),
                    peer: peer.id,
                    session,
                };
                self.lanes
                    .insert(peer.creation, SimulatedLane::start(socket, context));
            }
            // The lane is closed at the same points as the membership machine does it.
            Output::SessionLost(peer) => {
                self.close_lane(&peer);
                self.peers.session_lost(&peer);
            }
            Output::Down(peer, reason) => {
                self.peers.down(&peer, reason);
                self.close_lane(&peer);
            }
            Output::Neighbours(nodes) => self.peers.set_neighbours(nodes),
            Output::Thawed => set_condition(&self.node, Condition::Running),
        }
    }

    fn close_lane(&mut self, peer: &Peer) {
        if let Some(lane) = self.lanes.remove(&peer.creation) {
            lane.close();
        }
    }

    fn close_lanes(self) {
        self.lanes.into_values().for_each(SimulatedLane::close);
    }
}
