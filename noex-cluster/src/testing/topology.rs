//! Pure: `Topology`, which simulated nodes consider each other up, and which have a session.
//!
//! This replaces the membership protocol, with these rules:
//!
//! - There is a *path* between two nodes while both run and no direction between them is cut. A
//!   session that has had no path for the detection time is lost.
//! - A node is down for another one if its connections were closed, or if it has been unreachable
//!   for the detection time. It is reachable over the paths of other nodes too, because these
//!   report that they still hear from it.
//! - Each node chooses the next few nodes on a ring as neighbours, and keeps a session with them.
//!   Any other session is opened when a signal needs it.
//! - A frozen node notices nothing, and does not mistake its own pause for the silence of others.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::testing::Rng;
use noex_core::{Creation, NodeDownReason, NodeId, Peer};

use crate::proto::membership::{OBSERVERS, SessionId};

/// How long after the end of a fault two nodes connect again.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);

/// The shortest time that a dial takes. Without it, a sender that retries could stop the clock.
const DIAL_TIME_MIN: Duration = Duration::from_millis(1);

/// A node, and the peer that it has a view of.
pub(super) type Ends = (Creation, Creation);

/// What happens to the nodes and their connections.
#[derive(Debug)]
pub(super) enum Input {
    Join(Peer),
    /// A node ends, for this reason if it closes its connections.
    End(Creation, Option<NodeDownReason>),
    /// A node is frozen for the given time.
    Freeze(Creation, Duration),
    /// Cuts one direction: bytes from the first node to the second one no longer arrive.
    Cut(NodeId, NodeId),
    /// Restores all connections that were cut.
    Heal,
    /// Signals wait for a session.
    Wanted(Ends),
    /// A node has read its lane to the end.
    Closed(Ends, SessionId),
}

/// What a node must be told.
#[derive(Debug)]
pub(super) enum Output {
    Up(Peer),
    /// Both ends are told directly after each other.
    SessionOpened(Peer, SessionId),
    /// The session with a node that is up was lost, or could not be opened.
    SessionLost(Peer),
    Down(Peer, NodeDownReason),
    /// The neighbours that have a session.
    Neighbours(Vec<Creation>),
    /// The node runs again after it was frozen.
    Thawed,
}

#[derive(Debug)]
pub(super) struct Topology {
    pub(super) delay: RangeInclusive<Duration>,
    pub(super) detection_time: Duration,
    /// How many neighbours each node chooses.
    pub(super) neighbour_count: usize,
    pub(super) rng: Rng,
    nodes: SortedMap<Creation, Node>,
    sides: SortedMap<Ends, Side>,
    /// The directions that are cut, and since when.
    cuts: SortedMap<(NodeId, NodeId), Instant>,
    last_session: u64,
    checked_at: Option<Instant>,
    outputs: VecDeque<(Creation, Output)>,
}

#[derive(Debug)]
struct Node {
    peer: Peer,
    condition: Condition,
    /// The neighbours that were last reported.
    neighbours: Vec<Creation>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Condition {
    Running,
    FrozenUntil(Instant),
    Ended(Option<NodeDownReason>),
}

/// What one node knows about another one.
#[derive(Debug)]
struct Side {
    is_up: bool,
    is_neighbour: bool,
    session: Option<SessionId>,
    /// When the dial for a wanted session ends, if it need not wait for `has_path`.
    dial_at: Option<Instant>,
    is_reachable: Fact,
    has_path: Fact,
    down_reason: NodeDownReason,
}

/// Something that a node only notices after it has been so for a while.
#[derive(Debug, Clone, Copy)]
struct Fact {
    /// `None` while the node is frozen.
    value: Option<bool>,
    noticed_at: Instant,
}

impl Fact {
    fn set(&mut self, value: Option<bool>, detection_time: Duration, now: Instant) {
        if self.value != value {
            let delay = if value == Some(true) {
                RECONNECT_DELAY
            } else {
                detection_time
            };
            self.value = value;
            self.noticed_at = now + delay;
        }
    }

    fn noticed(self, now: Instant) -> Option<bool> {
        if self.noticed_at <= now {
            self.value
        } else {
            None
        }
    }
}

impl Topology {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            delay: Duration::from_millis(1)..=Duration::from_millis(3),
            detection_time: Duration::from_secs(5),
            neighbour_count: OBSERVERS,
            rng: Rng::new(seed),
            nodes: SortedMap::new(),
            sides: SortedMap::new(),
            cuts: SortedMap::new(),
            last_session: 0,
            checked_at: None,
            outputs: VecDeque::new(),
        }
    }

    /// Handles an input. [`handle_timeout`](Self::handle_timeout) is due afterwards.
    pub(super) fn handle_input(&mut self, input: Input, now: Instant) {
        match input {
            Input::Join(peer) => self.join(peer, now),
            Input::End(node, reason) => {
                if let Some(node) = self.nodes.get_mut(&node) {
                    node.condition = Condition::Ended(reason);
                }
                self.sides.retain(|(here, _), _| *here != node);
            }
            Input::Freeze(node, time) => {
                if let Some(node) = self.nodes.get_mut(&node)
                    && !node.has_ended()
                {
                    node.condition = Condition::FrozenUntil(now + time);
                }
            }
            Input::Cut(from, to) => {
                self.cuts.entry((from, to)).or_insert(now);
            }
            Input::Heal => self.cuts.clear(),
            Input::Wanted(ends) => {
                let at = now + DIAL_TIME_MIN.max(2 * self.random_delay());
                if let Some(side) = self.sides.get_mut(&ends)
                    && side.is_up
                    && side.session.is_none()
                {
                    side.dial_at.get_or_insert(at);
                }
                // No fact changes, and each pair of nodes can want a session.
                return;
            }
            Input::Closed(ends, session) => self.closed(ends, session, now),
        }

        self.update_facts(now);
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        self.checked_at = Some(now);
        self.thaw(now);
        let all: Vec<Ends> = self.sides.keys().copied().collect();
        for ends in &all {
            self.notice(*ends, now);
        }
        self.choose_neighbours(now);
        for ends in all {
            self.open_if_due(ends, now);
        }
        self.report_neighbours();
        self.forget_ended();
    }

    /// Returns the next output, and the node that it is for.
    pub(super) fn poll_output(&mut self) -> Option<(Creation, Output)> {
        self.outputs.pop_front()
    }

    pub(super) fn random_delay(&mut self) -> Duration {
        self.rng.duration(&self.delay)
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let thaws = self.nodes.values().filter_map(|node| match node.condition {
            Condition::FrozenUntil(until) => Some(until),
            Condition::Running | Condition::Ended(_) => None,
        });
        let times = self.sides.values().flat_map(|side| {
            let facts = [side.is_reachable.noticed_at, side.has_path.noticed_at];
            facts.into_iter().chain(side.dial_at)
        });
        let ahead = times.filter(|at| Some(*at) > self.checked_at);
        thaws.chain(ahead).min()
    }

    /// Returns since when a direction has been cut, if it is.
    pub(super) fn cut_since(&self, direction: &(NodeId, NodeId)) -> Option<Instant> {
        self.cuts.get(direction).copied()
    }

    pub(super) fn has_cuts(&self) -> bool {
        !self.cuts.is_empty()
    }

    /// Whether all nodes have ended.
    pub(super) fn is_empty(&self) -> bool {
        self.nodes.values().all(Node::has_ended)
    }

    /// Whether all nodes run, and each one knows which others it can reach.
    pub(super) fn is_settled(&self) -> bool {
        let is_known = |side: &Side| {
            let has_path = side.has_path.value == Some(true);
            let is_connected_as_it_should = match side.session {
                Some(_) => has_path,
                None => !(has_path && side.is_neighbour),
            };
            side.is_reachable.value == Some(side.is_up) && is_connected_as_it_should
        };
        self.nodes.values().all(Node::is_running) && self.sides.values().all(is_known)
    }

    /// Divides the running nodes into partitions, and returns the partition number of each node.
    /// The nodes of a partition can reach each other, directly or through other nodes.
    pub(super) fn parts(&self) -> SortedMap<Creation, usize> {
        let mut left: Vec<&Node> = self
            .nodes
            .values()
            .filter(|node| node.is_running())
            .collect();
        let mut parts = SortedMap::new();
        while let Some(first) = left.pop() {
            let number = parts.len();
            let mut found = vec![first];
            while let Some(node) = found.pop() {
                parts.insert(node.peer.creation, number);
                found.extend(left.extract_if(.., |other| has_path(&self.cuts, node, other)));
            }
        }
        parts
    }

    fn join(&mut self, peer: Peer, now: Instant) {
        // A node that joins is connected at once, unless there is a fault.
        let fact = Fact {
            value: Some(true),
            noticed_at: now,
        };
        let side = || Side {
            is_up: false,
            is_neighbour: false,
            session: None,
            dial_at: None,
            is_reachable: fact,
            has_path: fact,
            down_reason: NodeDownReason::HeartbeatTimeout,
        };

        for (other, _) in self.nodes.iter().filter(|(_, node)| !node.has_ended()) {
            self.sides.insert((peer.creation, *other), side());
            self.sides.insert((*other, peer.creation), side());
        }

        let node = Node {
            peer,
            condition: Condition::Running,
            neighbours: Vec::new(),
        };
        self.nodes.insert(node.peer.creation, node);
    }

    /// Ends the session. If the peer has ended, all nodes that have no session with it learn that a
    /// moment later, from a refused dial or from gossip.
    fn closed(&mut self, ends @ (here, there): Ends, session: SessionId, now: Instant) {
        if self.sides.get(&ends).and_then(|side| side.session) != Some(session) {
            return;
        }
        let Some(reason) = self.nodes[&there].end_reason() else {
            return self.lose_session(ends);
        };
        if reason == NodeDownReason::GracefulShutdown {
            self.down(ends, reason);
        } else {
            self.lose_session(ends);
        }
        let parts = self.parts();
        let at = now + self.random_delay();
        for ((node, peer), side) in &mut self.sides {
            if *peer == there && side.session.is_none() && parts.get(node) == parts.get(&here) {
                side.down_reason = reason;
                side.is_reachable.noticed_at = side.is_reachable.noticed_at.min(at);
            }
        }
    }

    fn thaw(&mut self, now: Instant) {
        for (creation, node) in &mut self.nodes {
            if matches!(node.condition, Condition::FrozenUntil(until) if until <= now) {
                node.condition = Condition::Running;
                self.outputs.push_back((*creation, Output::Thawed));
            }
        }
        self.update_facts(now);
    }

    fn update_facts(&mut self, now: Instant) {
        let parts = self.parts();
        let detection_time = self.detection_time;
        for ((here, there), side) in &mut self.sides {
            let part = parts.get(here);
            let is_reachable = part.map(|_| part == parts.get(there));
            side.is_reachable.set(is_reachable, detection_time, now);
            let path = part.map(|_| has_path(&self.cuts, &self.nodes[here], &self.nodes[there]));
            side.has_path.set(path, detection_time, now);
        }
    }

    /// Acts on the facts that a node has noticed.
    fn notice(&mut self, ends: Ends, now: Instant) {
        let side = &self.sides[&ends];
        let needs_path = side.session.is_some() || side.dial_at.is_some_and(|at| at <= now);
        let is_lost = needs_path && side.has_path.noticed(now) == Some(false);
        match side.is_reachable.noticed(now) {
            Some(false) if side.is_up => self.down(ends, side.down_reason),
            Some(true) if !side.is_up => self.up(ends),
            _ if is_lost => self.lose_session(ends),
            _ => {}
        }
    }

    fn choose_neighbours(&mut self, now: Instant) {
        let mut chosen = SortedSet::new();
        for here in self.nodes.keys().copied() {
            let is_usable = |side: &Side| side.is_up && side.has_path.noticed(now) != Some(false);
            let mut ring: Vec<Creation> = sides_of(&self.sides, here)
                .filter(|(_, side)| is_usable(side))
                .map(|(there, _)| there)
                .collect();
            ring.sort_by_key(|there| *there < here);
            for there in ring.into_iter().take(self.neighbour_count) {
                chosen.extend([(here, there), (there, here)]);
            }
        }
        for (ends, side) in &mut self.sides {
            side.is_neighbour = chosen.contains(ends);
        }
    }

    fn open_if_due(&mut self, (here, there): Ends, now: Instant) {
        let side = &self.sides[&(here, there)];
        let is_due = side.is_neighbour || side.dial_at.is_some_and(|at| at <= now);
        let is_ready = |side: &Side| {
            side.is_up && side.session.is_none() && side.has_path.noticed(now) == Some(true)
        };
        if is_due && is_ready(side) && self.sides.get(&(there, here)).is_some_and(is_ready) {
            self.last_session += 1;
            let session = SessionId(self.last_session);
            for ends in [(here, there), (there, here)] {
                self.report(ends, true, Some(session), |peer| {
                    Output::SessionOpened(peer, session)
                });
            }
        }
    }

    fn report_neighbours(&mut self) {
        for (here, node) in self.nodes.iter_mut().filter(|(_, node)| node.is_running()) {
            let now: Vec<Creation> = sides_of(&self.sides, *here)
                .filter(|(_, side)| side.is_neighbour && side.session.is_some())
                .map(|(there, _)| there)
                .collect();
            if now != node.neighbours {
                node.neighbours.clone_from(&now);
                self.outputs.push_back((*here, Output::Neighbours(now)));
            }
        }
    }

    /// Forgets the nodes that have ended, and that no other one considers up.
    fn forget_ended(&mut self) {
        let Self { nodes, sides, .. } = self;
        sides.retain(|(_, there), side| side.is_up || !nodes[there].has_ended());
        nodes.retain(|creation, node| {
            !node.has_ended() || sides.keys().any(|(_, there)| there == creation)
        });
    }

    fn up(&mut self, (here, there): Ends) {
        // If a new run of a node is up, its earlier runs have ended.
        let id = &self.nodes[&there].peer.id;
        let earlier = sides_of(&self.sides, here)
            .filter(|(_, side)| side.is_up)
            .map(|(there, _)| &self.nodes[&there])
            .find(|node| node.has_ended() && node.peer.id == *id);
        if let Some(earlier) = earlier {
            let reason = earlier
                .end_reason()
                .unwrap_or(NodeDownReason::ConnectionClosed);
            self.down((here, earlier.peer.creation), reason);
        }
        self.report((here, there), true, None, Output::Up);
    }

    fn lose_session(&mut self, ends: Ends) {
        self.report(ends, true, None, Output::SessionLost);
    }

    fn down(&mut self, ends: Ends, reason: NodeDownReason) {
        self.report(ends, false, None, |peer| Output::Down(peer, reason));
    }

    /// Changes what a node knows about a peer, and tells the node.
    fn report(
        &mut self,
        ends: Ends,
        is_up: bool,
        session: Option<SessionId>,
        output: impl FnOnce(Peer) -> Output,
    ) {
        let side = self
            .sides
            .get_mut(&ends)
            .expect("the caller has found the side");
        side.is_up = is_up;
        side.session = session;
        side.dial_at = None;
        let (here, there) = ends;
        let peer = self.nodes[&there].peer.clone();
        self.outputs.push_back((here, output(peer)));
    }
}

impl Node {
    fn is_running(&self) -> bool {
        self.condition == Condition::Running
    }

    const fn has_ended(&self) -> bool {
        matches!(self.condition, Condition::Ended(_))
    }

    const fn end_reason(&self) -> Option<NodeDownReason> {
        match self.condition {
            Condition::Ended(reason) => reason,
            Condition::Running | Condition::FrozenUntil(_) => None,
        }
    }
}

fn has_path(cuts: &SortedMap<(NodeId, NodeId), Instant>, one: &Node, other: &Node) -> bool {
    let is_cut = |from: &Node, to: &Node| {
        !cuts.is_empty() && cuts.contains_key(&(from.peer.id.clone(), to.peer.id.clone()))
    };
    one.is_running() && other.is_running() && !is_cut(one, other) && !is_cut(other, one)
}

fn sides_of(
    sides: &SortedMap<Ends, Side>,
    node: Creation,
) -> impl Iterator<Item = (Creation, &Side)> {
    let all = (node, Creation::from_bits(0))..=(node, Creation::from_bits(u64::MAX));
    sides.range(all).map(|((_, there), side)| (*there, side))
}
