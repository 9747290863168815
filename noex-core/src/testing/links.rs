//! Pure: `Links`, the simulated connections between nodes, and which nodes consider each other up.
//!
//! This replaces the sessions and the failure detector of a real cluster, with these rules:
//!
//! - Two nodes have a session while both run and no direction between them is cut. If this
//!   condition is not met for the detection time, the session is lost. Until then, messages wait.
//! - A node is down for another one if its connections were closed, or if there has been no path to
//!   it for the detection time. A path can lead through other nodes, because these report that they
//!   still hear from the node.
//! - A frozen node notices nothing. When it runs again, it first receives what was sent to it, then
//!   learns which sessions were lost, and does not mistake its own pause for the silence of others.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use super::rng::Rng;
use crate::id::{Creation, NodeId};
use crate::node::{NodeDownReason, Peer};
use crate::router::RouteError;
use crate::signal::{Signal, Target};

/// How long after the end of a fault two nodes connect again.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);

/// What happens to the nodes and their connections.
#[derive(Debug)]
pub(super) enum Input {
    /// A node connects to all others.
    Join(Peer),
    /// A node ends. The other nodes are told the reason. If it is `None`, they only notice that the
    /// node is silent.
    End(Creation, Option<NodeDownReason>),
    /// A node is frozen for the given time.
    Freeze(Creation, Duration),
    /// Cuts one direction: messages from the first node to the second one no longer arrive.
    Cut(NodeId, NodeId),
    /// Restores all connections that were cut.
    Heal,
}

/// An event that `Network` must report to the node `at`.
#[derive(Debug)]
pub(super) struct Output {
    pub(super) at: Creation,
    pub(super) news: News,
}

#[derive(Debug)]
pub(super) enum News {
    /// A signal has arrived.
    Signal(Creation, Target, Signal),
    /// Another node is up.
    Up(Peer),
    /// A lost session was replaced.
    Reconnected(Peer),
    /// The session with a node that is still up was lost.
    SessionLost(Peer),
    /// Another node is down.
    Down(Peer, NodeDownReason),
    /// The node runs again after it was frozen.
    Thawed,
}

#[derive(Debug)]
pub(super) struct Links {
    pub(super) delay: RangeInclusive<Duration>,
    pub(super) detection_time: Duration,
    rng: Rng,
    nodes: BTreeMap<Creation, Node>,
    /// For each ordered pair of nodes, what the first node knows about the second one.
    sides: BTreeMap<(Creation, Creation), Side>,
    /// The session of each pair of nodes. The node with the smaller creation is first.
    sessions: BTreeMap<(Creation, Creation), Session>,
    cuts: BTreeSet<(NodeId, NodeId)>,
    /// The packets that are on their way, by the time of their arrival and a serial number.
    packets: BTreeMap<(Instant, u64), Packet>,
    serial: u64,
    /// When to check the sessions and the paths.
    check_at: Option<Instant>,
    outputs: VecDeque<Output>,
}

#[derive(Debug)]
struct Node {
    peer: Peer,
    condition: Condition,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Condition {
    Running,
    FrozenUntil(Instant),
    Ended,
}

#[derive(Debug, Default)]
struct Side {
    is_up: bool,
    /// The number of the open session.
    session: Option<u64>,
    no_path_since: Option<Instant>,
    /// The arrival time of the last packet sent to this side. Later packets never arrive before it,
    /// which keeps them in order.
    last_arrival: Option<Instant>,
    /// Packets that have arrived, but can't be delivered because of a cut or because this side is
    /// frozen.
    held: VecDeque<Packet>,
}

#[derive(Debug)]
struct Session {
    is_open: bool,
    /// When the nodes connect, if nothing prevents it.
    open_at: Option<Instant>,
    silent_since: Option<Instant>,
}

#[derive(Debug)]
struct Packet {
    session: u64,
    from: Creation,
    to: Creation,
    content: Content,
}

#[derive(Debug)]
enum Content {
    Signal(Target, Signal),
    Closed(NodeDownReason),
}

impl Links {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            delay: Duration::from_millis(1)..=Duration::from_millis(3),
            detection_time: Duration::from_secs(5),
            rng: Rng::new(seed),
            nodes: BTreeMap::new(),
            sides: BTreeMap::new(),
            sessions: BTreeMap::new(),
            cuts: BTreeSet::new(),
            packets: BTreeMap::new(),
            serial: 0,
            check_at: None,
            outputs: VecDeque::new(),
        }
    }

    /// Returns the creation for a new node.
    pub(super) const fn new_creation(&mut self) -> Creation {
        Creation::from_bits(self.rng.next())
    }

    pub(super) fn handle_input(&mut self, input: Input, now: Instant) {
        // Deliver the packets that are already due first, so that the input does not affect them.
        self.deliver(now);
        match input {
            Input::Join(peer) => self.join(peer, now),
            Input::End(node, reason) => {
                if let Some(reason) = reason {
                    self.close_connections(node, reason, now);
                }
                self.set_condition(node, Condition::Ended);
            }
            Input::Freeze(node, time) => {
                self.set_condition(node, Condition::FrozenUntil(now + time));
            }
            Input::Cut(from, to) => drop(self.cuts.insert((from, to))),
            Input::Heal => {
                self.cuts.clear();
                self.release_held(now);
            }
        }
        self.check_at = Some(now);
    }

    /// Sends a signal from one node to another one.
    pub(super) fn send(
        &mut self,
        from: Creation,
        to: &Target,
        signal: Signal,
        now: Instant,
    ) -> Result<(), RouteError> {
        let content = Content::Signal(to.clone(), signal);
        self.push(from, to.creation(), content, now)
            .ok_or(RouteError::NoConnection)
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        self.deliver(now);
        self.thaw(now);
        if self.check_at.is_some_and(|at| at <= now) {
            self.check_at = None;
            self.check_paths(now);
            self.check_sessions(now);
            self.forget_ended();
        }
    }

    pub(super) fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let packet = self.packets.keys().next().map(|(at, _)| *at);
        packet.into_iter().chain(self.check_at).min()
    }

    /// The nodes with which `node` has a session.
    pub(super) fn connected(&self, node: Creation) -> Vec<Creation> {
        let sides = self.sides_of(node);
        let connected = sides.filter(|(_, side)| side.session.is_some());
        connected.map(|(peer, _)| peer).collect()
    }

    /// Whether all nodes run, and each one knows which others it can reach.
    pub(super) fn is_settled(&self) -> bool {
        let is_running = |node: &Node| node.condition == Condition::Running;
        let parts = self.parts();
        let is_known = |((here, there), side): (&(Creation, Creation), &Side)| {
            let is_reachable = parts.get(here) == parts.get(there);
            let is_connected = side.session.is_some();
            side.is_up == is_reachable && is_connected == self.is_path(*here, *there)
        };
        self.nodes.values().all(is_running) && self.sides.iter().all(is_known)
    }

    /// Divides the running nodes into partitions, and returns the partition number of each node.
    /// The nodes of a partition can reach each other, directly or through other nodes.
    pub(super) fn parts(&self) -> BTreeMap<Creation, usize> {
        let mut parts = BTreeMap::new();
        for (number, first) in self.running().enumerate() {
            let mut found = vec![first];
            while let Some(node) = found.pop() {
                if let std::collections::btree_map::Entry::Vacant(entry) = parts.entry(node) {
                    entry.insert(number);
                    found.extend(self.running().filter(|other| self.is_path(node, *other)));
                }
            }
        }
        parts
    }

    fn join(&mut self, peer: Peer, now: Instant) {
        let creation = peer.creation;
        for other in self.live().collect::<Vec<_>>() {
            self.sides.insert((creation, other), Side::default());
            self.sides.insert((other, creation), Side::default());
            let session = Session {
                is_open: false,
                open_at: Some(now),
                silent_since: None,
            };
            self.sessions.insert(pair(creation, other), session);
        }
        let condition = Condition::Running;
        self.nodes.insert(creation, Node { peer, condition });
    }

    fn set_condition(&mut self, node: Creation, condition: Condition) {
        if let Some(node) = self.nodes.get_mut(&node)
            && node.condition != Condition::Ended
        {
            node.condition = condition;
        }
    }

    /// Tells every node that has a session with `node` that the session is closed.
    fn close_connections(&mut self, node: Creation, reason: NodeDownReason, now: Instant) {
        for peer in self.connected(node) {
            // A peer that has already lost the session ignores this packet, and notices later that
            // the node is unreachable.
            let _sent = self.push(node, peer, Content::Closed(reason), now);
        }
    }

    /// Schedules the arrival of a packet. Returns `None` if the sender has no session.
    fn push(&mut self, from: Creation, to: Creation, content: Content, now: Instant) -> Option<()> {
        let session = self.sides.get(&(from, to))?.session?;
        let delay = self.rng.duration(&self.delay);
        let Some(side) = self.sides.get_mut(&(to, from)) else {
            // The receiver has ended, but the sender has not noticed it yet.
            return Some(());
        };
        let arrival = side.last_arrival.max(Some(now + delay))?;
        side.last_arrival = Some(arrival);
        self.serial += 1;
        let packet = Packet {
            session,
            from,
            to,
            content,
        };
        self.packets.insert((arrival, self.serial), packet);
        Some(())
    }

    /// Handles the arrival of all packets that are due.
    fn deliver(&mut self, now: Instant) {
        while let Some(entry) = self.packets.first_entry()
            && entry.key().0 <= now
        {
            let packet = entry.remove();
            self.arrive(packet);
        }
    }

    fn arrive(&mut self, packet: Packet) {
        let Packet { from, to, .. } = packet;
        let is_blocked = !self.is_running(to) || self.is_cut(from, to);
        let Some(side) = self.sides.get_mut(&(to, from)) else {
            return;
        };
        if side.session != Some(packet.session) {
            return;
        }
        if is_blocked || !side.held.is_empty() {
            side.held.push_back(packet);
            return;
        }
        match packet.content {
            Content::Signal(target, signal) => {
                self.tell(to, News::Signal(from, target, signal));
            }
            Content::Closed(reason) => self.down(to, from, reason),
        }
    }

    /// Lets the packets that were held arrive now, if nothing blocks them any more.
    fn release_held(&mut self, now: Instant) {
        let sides = self.sides.values_mut();
        for packet in sides.flat_map(|side| side.held.drain(..)) {
            self.serial += 1;
            self.packets.insert((now, self.serial), packet);
        }
        for side in self.sides.values_mut() {
            side.last_arrival = side.last_arrival.max(Some(now));
        }
        self.deliver(now);
    }

    fn thaw(&mut self, now: Instant) {
        let mut thawed = Vec::new();
        for (creation, node) in &mut self.nodes {
            if matches!(node.condition, Condition::FrozenUntil(until) if until <= now) {
                node.condition = Condition::Running;
                thawed.push(*creation);
            }
        }
        for node in &thawed {
            self.tell(*node, News::Thawed);
        }
        if !thawed.is_empty() {
            self.release_held(now);
        }
    }

    /// Reports a node as down to the nodes that have had no path to it for the detection time.
    fn check_paths(&mut self, now: Instant) {
        let parts = self.parts();
        let mut down = Vec::new();
        for ((here, there), side) in &mut self.sides {
            let is_reachable = parts.get(here) == parts.get(there);
            if !side.is_up || is_reachable || !parts.contains_key(here) {
                side.no_path_since = None;
                continue;
            }
            let since = *side.no_path_since.get_or_insert(now);
            let at = since + self.detection_time;
            if at <= now {
                down.push((*here, *there));
            } else {
                self.check_at = self.check_at.into_iter().chain([at]).min();
            }
        }
        for (here, there) in down {
            self.down(here, there, NodeDownReason::HeartbeatTimeout);
        }
        let thaws = self.nodes.values().filter_map(|node| match node.condition {
            Condition::FrozenUntil(until) => Some(until),
            Condition::Running | Condition::Ended => None,
        });
        self.check_at = thaws.chain(self.check_at).min();
    }

    fn check_sessions(&mut self, now: Instant) {
        for (one, other) in self.sessions.keys().copied().collect::<Vec<_>>() {
            let is_path = self.is_path(one, other);
            self.check_silence(one, other, is_path, now);
            let ends = [(one, other), (other, one)];
            let is_open = |links: &Self| links.sessions[&(one, other)].is_open;
            for (here, there) in ends {
                if !is_open(self) && self.is_running(here) {
                    self.lose_session(here, there);
                }
            }
            let is_free = |end| {
                self.sides
                    .get(end)
                    .is_some_and(|side| side.session.is_none())
            };
            if !is_open(self) {
                let is_possible = is_path && ends.iter().all(is_free);
                self.check_open(one, other, is_possible, now);
            }
        }
    }

    /// Closes a session if there was no path between the two nodes for the detection time.
    fn check_silence(&mut self, one: Creation, other: Creation, is_path: bool, now: Instant) {
        let Some(session) = self.sessions.get_mut(&(one, other)) else {
            return;
        };
        if is_path || !session.is_open {
            session.silent_since = None;
            return;
        }
        let at = *session.silent_since.get_or_insert(now) + self.detection_time;
        if at <= now {
            session.is_open = false;
        } else {
            self.check_at = self.check_at.into_iter().chain([at]).min();
        }
    }

    /// Opens a session once the nodes have been able to connect for `RECONNECT_DELAY`, or at once
    /// for a node that has just joined.
    fn check_open(&mut self, one: Creation, other: Creation, is_possible: bool, now: Instant) {
        let Some(session) = self.sessions.get_mut(&(one, other)) else {
            return;
        };
        if !is_possible {
            session.open_at = None;
            return;
        }
        let at = *session.open_at.get_or_insert(now + RECONNECT_DELAY);
        if at > now {
            self.check_at = self.check_at.into_iter().chain([at]).min();
            return;
        }
        session.is_open = true;
        session.open_at = None;
        self.serial += 1;
        for (here, there) in [(one, other), (other, one)] {
            self.open(here, there, self.serial);
        }
    }

    fn open(&mut self, here: Creation, there: Creation, session: u64) {
        let peer = self.nodes[&there].peer.clone();
        // If a new run of a node connects, its earlier runs have ended. Report them as down, unless
        // that has already happened.
        let is_earlier = |node: &&Node| node.peer.id == peer.id && node.peer != peer;
        let earlier = self.nodes.values().filter(is_earlier);
        for earlier in earlier.map(|node| node.peer.creation).collect::<Vec<_>>() {
            self.down(here, earlier, NodeDownReason::ConnectionClosed);
        }
        let Some(side) = self.sides.get_mut(&(here, there)) else {
            return;
        };
        side.session = Some(session);
        let was_up = std::mem::replace(&mut side.is_up, true);
        let news = if was_up { News::Reconnected } else { News::Up };
        self.tell(here, news(peer));
    }

    fn lose_session(&mut self, here: Creation, there: Creation) {
        if let Some(side) = self.sides.get_mut(&(here, there))
            && side.session.take().is_some()
        {
            side.held.clear();
            let peer = self.nodes[&there].peer.clone();
            self.tell(here, News::SessionLost(peer));
        }
    }

    fn down(&mut self, here: Creation, there: Creation, reason: NodeDownReason) {
        let Some(side) = self.sides.get_mut(&(here, there)) else {
            return;
        };
        side.session = None;
        side.held.clear();
        if std::mem::take(&mut side.is_up) {
            let peer = self.nodes[&there].peer.clone();
            self.tell(here, News::Down(peer, reason));
        }
        if let Some(session) = self.sessions.get_mut(&pair(here, there)) {
            session.is_open = false;
        }
    }

    /// Forgets the nodes that have ended, and that no other one considers up.
    fn forget_ended(&mut self) {
        let is_ended = |(creation, node): (&Creation, &Node)| {
            (node.condition == Condition::Ended).then_some(*creation)
        };
        for ended in self.nodes.iter().filter_map(is_ended).collect::<Vec<_>>() {
            self.sides.retain(|(here, _), _| *here != ended);
            let mut others = self.sides.iter();
            if !others.any(|((_, there), side)| *there == ended && side.is_up) {
                self.nodes.remove(&ended);
                self.sides.retain(|(_, there), _| *there != ended);
            }
            let is_other = |(one, other): &(Creation, Creation)| *one != ended && *other != ended;
            self.sessions.retain(|ends, _| is_other(ends));
        }
    }

    fn tell(&mut self, at: Creation, news: News) {
        self.outputs.push_back(Output { at, news });
    }

    /// Whether two nodes run and can send to each other.
    fn is_path(&self, one: Creation, other: Creation) -> bool {
        let is_cut = self.is_cut(one, other) || self.is_cut(other, one);
        self.is_running(one) && self.is_running(other) && !is_cut
    }

    fn is_cut(&self, from: Creation, to: Creation) -> bool {
        let id = |node| {
            self.nodes
                .get(&node)
                .map(|node: &Node| node.peer.id.clone())
        };
        !self.cuts.is_empty()
            && id(from)
                .zip(id(to))
                .is_some_and(|direction| self.cuts.contains(&direction))
    }

    fn is_running(&self, node: Creation) -> bool {
        let node = self.nodes.get(&node);
        node.is_some_and(|node| node.condition == Condition::Running)
    }

    fn running(&self) -> impl Iterator<Item = Creation> {
        self.live().filter(|node| self.is_running(*node))
    }

    fn live(&self) -> impl Iterator<Item = Creation> {
        let nodes = self.nodes.iter();
        let live = nodes.filter(|(_, node)| node.condition != Condition::Ended);
        live.map(|(creation, _)| *creation)
    }

    fn sides_of(&self, node: Creation) -> impl Iterator<Item = (Creation, &Side)> {
        let all = (node, Creation::from_bits(0))..=(node, Creation::from_bits(u64::MAX));
        let sides = self.sides.range(all);
        sides.map(|((_, there), side)| (*there, side))
    }
}

fn pair(one: Creation, other: Creation) -> (Creation, Creation) {
    (one.min(other), one.max(other))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exit::ExitReason;

    const SECOND: Duration = Duration::from_secs(1);

    /// A test network: the simulated connections, the current time, and the events reported to the
    /// nodes.
    struct World {
        links: Links,
        now: Instant,
        peers: Vec<Peer>,
        told: Vec<Output>,
    }

    impl World {
        fn new(size: usize, seed: u64) -> Self {
            let mut world = Self {
                links: Links::new(seed),
                now: tokio::time::Instant::now().into_std(),
                peers: Vec::new(),
                told: Vec::new(),
            };
            for index in 0..size {
                let peer = world.new_peer(index);
                world.peers.push(peer.clone());
                world.input(Input::Join(peer));
            }
            world.run_for(SECOND);
            world
        }

        fn new_peer(&mut self, index: usize) -> Peer {
            let id = format!("n{index}@h:1").parse().unwrap();
            Peer::new(id, self.links.new_creation())
        }

        fn input(&mut self, input: Input) {
            self.links.handle_input(input, self.now);
        }

        fn cut(&mut self, from: usize, to: usize) {
            let [from, to] = [from, to].map(|index| self.peers[index].id.clone());
            self.input(Input::Cut(from, to));
        }

        /// Sends a number, as the serial number of the pid in an exit signal.
        fn send(&mut self, from: usize, to: usize, number: u64) -> Result<(), RouteError> {
            let [from, to] = [from, to].map(|index| self.peers[index].creation);
            let signal = Signal::Exit {
                from: crate::Pid::new(from, number),
                reason: ExitReason::Normal,
                linked: false,
            };
            self.links.send(from, &Target::Node(to), signal, self.now)
        }

        fn run_for(&mut self, time: Duration) {
            let end = self.now + time;
            loop {
                self.links.handle_timeout(self.now);
                self.told
                    .extend(std::iter::from_fn(|| self.links.poll_output()));
                let next = self.links.poll_timeout().filter(|next| *next <= end);
                let Some(next) = next else { break };
                self.now = self.now.max(next);
            }
            self.now = end;
        }

        /// Returns a short description of each event reported to a node since the last call of this
        /// method.
        fn take_told(&mut self, at: usize) -> Vec<String> {
            let at = self.peers[at].creation;
            let told = self.told.extract_if(.., |output| output.at == at);
            told.map(|output| short(&output.news)).collect()
        }
    }

    fn short(news: &News) -> String {
        match news {
            News::Signal(_, _, Signal::Exit { from, .. }) => from.serial().to_string(),
            News::Signal(..) => "signal".to_owned(),
            News::Up(peer) => format!("{} up", peer.id.name()),
            News::Reconnected(peer) => format!("{} reconnected", peer.id.name()),
            News::SessionLost(peer) => format!("{} lost", peer.id.name()),
            News::Down(peer, reason) => format!("{} {reason}", peer.id.name()),
            News::Thawed => "thawed".to_owned(),
        }
    }

    #[test]
    fn a_short_cut_only_delays_signals() {
        let mut world = World::new(2, 1);
        assert_eq!(world.take_told(1), ["n0 up"]);
        world.cut(0, 1);
        for number in 1..4 {
            world.send(0, 1, number).unwrap();
        }
        world.run_for(4 * SECOND);
        assert_eq!(world.take_told(1), [""; 0]);
        world.input(Input::Heal);
        world.send(0, 1, 4).unwrap();
        world.run_for(SECOND);
        assert_eq!(world.take_told(1), ["1", "2", "3", "4"]);
    }

    #[test]
    fn a_node_that_others_can_reach_stays_up_without_a_session() {
        let mut world = World::new(3, 1);
        world.told.clear();
        world.cut(0, 1);
        world.run_for(6 * SECOND);
        assert_eq!(world.take_told(0), ["n1 lost"]);
        assert_eq!(world.send(1, 0, 1), Err(RouteError::NoConnection));
        world.input(Input::Heal);
        world.run_for(SECOND);
        assert_eq!(world.take_told(0), ["n1 reconnected"]);
        assert_eq!(world.take_told(2), [""; 0]);
    }

    #[test]
    fn a_frozen_node_is_down_for_others_but_not_the_others_for_it() {
        let mut world = World::new(3, 1);
        world.told.clear();
        world.input(Input::Freeze(world.peers[0].creation, 8 * SECOND));
        world.send(1, 0, 1).unwrap();
        world.run_for(7 * SECOND);
        assert_eq!(world.take_told(0), [""; 0]);
        assert_eq!(world.take_told(1), ["n0 heartbeat_timeout"]);
        world.run_for(2 * SECOND);
        // The session with each of the others was lost, and is replaced.
        let told = world.take_told(0);
        assert_eq!(told[..2], ["thawed", "1"]);
        assert_eq!(told.iter().filter(|news| news.ends_with("lost")).count(), 2);
        assert!(told[4..].iter().all(|news| news.ends_with("reconnected")));
        assert_eq!(world.take_told(1), ["n0 up"]);
    }

    #[test]
    fn the_end_of_a_node_is_seen_after_its_last_signals() {
        for (reason, shown) in [
            (Some(NodeDownReason::ConnectionClosed), "connection_closed"),
            (Some(NodeDownReason::GracefulShutdown), "graceful_shutdown"),
            (None, "heartbeat_timeout"),
        ] {
            let mut world = World::new(2, 1);
            world.told.clear();
            world.send(0, 1, 1).unwrap();
            world.input(Input::End(world.peers[0].creation, reason));
            let limit = if reason.is_some() {
                SECOND / 10
            } else {
                5 * SECOND
            };
            world.run_for(limit);
            assert_eq!(world.take_told(1), ["1".to_owned(), format!("n0 {shown}")]);
        }
    }

    /// Tracks the events that one node receives about another one, to check that their order is
    /// valid.
    #[derive(Default)]
    struct Expected {
        is_up: bool,
        has_session: bool,
        last: u64,
    }

    impl Expected {
        fn check(&mut self, news: &News) {
            match news {
                News::Signal(_, _, Signal::Exit { from, .. }) => {
                    assert!(self.has_session, "signals only arrive during a session");
                    assert!(from.serial() > self.last, "signals keep their order");
                    self.last = from.serial();
                }
                News::Up(_) => {
                    assert!(!self.is_up);
                    (self.is_up, self.has_session) = (true, true);
                }
                News::Reconnected(_) => {
                    assert!(self.is_up && !self.has_session);
                    self.has_session = true;
                }
                News::SessionLost(_) => assert!(std::mem::take(&mut self.has_session)),
                News::Down(..) => {
                    assert!(std::mem::take(&mut self.is_up));
                    self.has_session = false;
                }
                News::Signal(..) | News::Thawed => {}
            }
        }
    }

    /// Causes a random fault.
    fn disturb(world: &mut World, rng: &mut Rng) {
        let mut below = |limit: usize| (rng.next() % limit as u64) as usize;
        let (one, other) = (below(world.peers.len()), below(world.peers.len()));
        let node = world.peers[one].creation;
        match below(12) {
            0..4 if one != other => world.cut(one, other),
            4 => world.input(Input::Heal),
            5..7 => world.input(Input::Freeze(node, SECOND * below(9) as u32)),
            7 => {
                let reasons = [
                    None,
                    Some(NodeDownReason::ConnectionClosed),
                    Some(NodeDownReason::GracefulShutdown),
                ];
                world.input(Input::End(node, reasons[below(3)]));
                world.peers[one] = world.new_peer(one);
                world.input(Input::Join(world.peers[one].clone()));
            }
            _ => {}
        }
    }

    #[test]
    fn events_alternate_and_signals_keep_their_order_under_random_faults() {
        for seed in 0..50 {
            println!("seed {seed}");
            let mut world = World::new(4, seed);
            let mut rng = Rng::new(seed);
            for number in 1..200 {
                disturb(&mut world, &mut rng);
                for (from, to) in [(0, 1), (1, 2), (2, 1), (3, 0)] {
                    // Ignore the result: sending fails while there is no session.
                    let _sent = world.send(from, to, number);
                }
                world.run_for(rng.duration(&(Duration::ZERO..=2 * SECOND)));
            }
            world.input(Input::Heal);
            world.run_for(20 * SECOND);
            assert!(world.links.is_settled());
            let mut views: BTreeMap<_, Expected> = BTreeMap::new();
            for Output { at, news } in &world.told {
                let about = match news {
                    News::Signal(from, ..) => *from,
                    News::Up(peer)
                    | News::Reconnected(peer)
                    | News::SessionLost(peer)
                    | News::Down(peer, _) => peer.creation,
                    News::Thawed => continue,
                };
                views.entry((*at, about)).or_default().check(news);
            }
        }
    }
}
