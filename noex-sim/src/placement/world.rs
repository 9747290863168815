//! `World`: the nodes, the clock, and the messages between the nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, Instant};

use noex_core::{Creation, Pid};
use noex_placement::sim::ItemId;
use noex_registry::sim::{Input, Now};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::copies::Copies;
use super::defect::Defect;
use super::event::{Content, Event};
use super::invariants::{self, Conflict, Invariant};
use super::network::Network;
use super::node::{Condition, Node, clocks};
use crate::queue::Queue;
use crate::time::At;

/// The delay of a message to a registry. It is long, to simulate a busy registry.
const REGISTRY_DELAY: Range<Duration> = Duration::from_millis(2)..Duration::from_millis(60);

/// The delay of a message from one distributed supervisor to another.
const HOST_DELAY: Range<Duration> = Duration::from_micros(200)..Duration::from_millis(1);

/// How long a node must be silent before it is down.
pub(crate) const DETECTION_MIN: Duration = Duration::from_secs(4);
pub(crate) const DETECTION_MAX: Duration = Duration::from_secs(5);

/// How long a node takes to handle the messages that arrived while it was frozen.
const CATCH_UP: Duration = Duration::from_millis(20);

/// How long after the end of a cut the lost packets are sent again.
const RETRANSMISSION: Range<Duration> = Duration::from_millis(1)..Duration::from_millis(200);

/// The nodes, the clock, and the messages between the nodes.
#[derive(Debug)]
pub(crate) struct World {
    pub now: At,
    pub base: Instant,
    pub rng: StdRng,
    pub items: Vec<ItemId>,
    pub nodes: Vec<Node>,
    /// The latest node on each site.
    pub sites: BTreeMap<usize, usize>,
    pub creations: BTreeMap<Creation, usize>,
    pub network: Network,
    pub copies: Copies,
    pub defect: Defect,
    /// How far the wall clock of each site is ahead of the slowest clocks.
    pub clock_errors: Vec<Duration>,
    /// The items that are being handed over, each with the start of the handover and the previous
    /// copy.
    pub waiting: BTreeMap<ItemId, (At, usize)>,
    /// How long callers had to wait for each item that was handed over.
    pub waits: Vec<Duration>,
    /// When faults began or ended.
    pub faults: Vec<At>,
    pub conflicts: Vec<Conflict>,
    pub invariants: Vec<Box<dyn Invariant>>,
    /// Whether to print what happens.
    pub is_traced: bool,
    queue: Queue<Event>,
    /// The messages that are held back because their path is cut.
    held: Vec<Event>,
    serial: u64,
}

impl World {
    #[expect(
        clippy::disallowed_methods,
        reason = "the base of virtual time: only differences count"
    )]
    pub(crate) fn new(items: usize, seed: u64, defect: Defect) -> Self {
        Self {
            now: At::START,
            base: Instant::now(),
            rng: StdRng::seed_from_u64(seed),
            items: (0..items).map(|item| format!("s/{item}").into()).collect(),
            nodes: Vec::new(),
            sites: BTreeMap::new(),
            creations: BTreeMap::new(),
            network: Network::default(),
            copies: Copies::default(),
            defect,
            clock_errors: Vec::new(),
            waiting: BTreeMap::new(),
            waits: Vec::new(),
            faults: Vec::new(),
            conflicts: Vec::new(),
            invariants: invariants::all(),
            is_traced: false,
            queue: Queue::new(),
            held: Vec::new(),
            serial: 0,
        }
    }

    pub(crate) fn run_until(&mut self, end: At) {
        while let Some((at, event)) = self.queue.pop(end) {
            self.now = at;
            let node = event.node();
            match node.map(|node| self.nodes[node].condition) {
                Some(Condition::Ended) => {}
                Some(Condition::Frozen { .. }) => {
                    let node = node.expect("only nodes are frozen");
                    self.nodes[node].deferred.push(event);
                }
                Some(Condition::Running) | None => self.handle_event(event),
            }
        }
        self.now = end;
    }

    pub(crate) fn after(&mut self, delay: Duration, event: Event) {
        self.queue.push(self.now + delay, event);
    }

    /// Schedules an event after a random time.
    pub(crate) fn within(&mut self, delay: Range<Duration>, event: Event) {
        let delay = self.rng.random_range(delay);
        self.after(delay, event);
    }

    pub(crate) fn time_of(&self, node: usize) -> Now {
        clocks(self.base, self.now, self.nodes[node].clock_error)
    }

    pub(crate) fn trace(&self, text: impl FnOnce() -> String) {
        if self.is_traced {
            println!("{} {}", self.now, text());
        }
    }

    /// Passes an input to the registry of a node, without performing the resulting outputs.
    pub(crate) fn input(&mut self, node: usize, input: Input) {
        let now = self.time_of(node);
        self.nodes[node].registry.handle_input(input, now);
    }

    pub(crate) fn new_pid(&mut self, node: usize) -> Pid {
        self.serial += 1;
        Pid::new(self.nodes[node].peer.creation, 1_000 + self.serial)
    }

    /// Creates a request that other nodes have to confirm. Returns its number and those nodes.
    pub(crate) fn new_request(&mut self, node: usize) -> (u64, BTreeSet<Creation>) {
        self.serial += 1;
        let asked = self.network.connected(node);
        let asked = asked.map(|other| self.nodes[other].peer.creation);
        (self.serial, asked.collect())
    }

    /// Sends a message, if there is a session.
    pub(crate) fn send(&mut self, from: usize, to: Creation, content: Content) {
        let to = self.creations[&to];
        let Some(session) = self.network.side(from, to).session else {
            return;
        };
        let (lane, delay) = match content {
            Content::Registry(_) => (0, self.rng.random_range(REGISTRY_DELAY)),
            Content::Host(_) => (1, self.rng.random_range(HOST_DELAY)),
        };
        let last = &mut self.network.side_mut(to, from).last_arrivals[lane];
        *last = (self.now + delay).max(*last);
        let message = Event::Message {
            from,
            node: to,
            session,
            content,
        };
        self.queue.push(*last, message);
    }

    /// Sends the messages again that were held back because their path was cut.
    pub(crate) fn retransmit(&mut self) {
        let held = std::mem::take(&mut self.held);
        let at = self.now + self.rng.random_range(RETRANSMISSION);
        for message in held {
            self.queue.push(at, message);
        }
        self.delay_arrivals(at);
    }

    pub(crate) fn thaw(&mut self, node: usize) {
        let Condition::Frozen { since } = self.nodes[node].condition else {
            return;
        };
        self.trace(|| format!("n{node} runs again"));
        self.nodes[node].condition = Condition::Running;
        self.faults.push(self.now);
        let deferred = std::mem::take(&mut self.nodes[node].deferred);
        let count = u32::try_from(deferred.len()).unwrap_or(u32::MAX).max(1);
        for (place, event) in (0..).zip(deferred) {
            match event {
                Event::Timer { .. } => {}
                event => self.after(CATCH_UP * place / count, event),
            }
        }
        self.nodes[node].timer_at = None;
        self.schedule_timer(node);
        self.delay_arrivals(self.now + CATCH_UP);
        let is_long = self.now - since > DETECTION_MAX * 2;
        let contact = if is_long { 1_000 } else { 200 };
        self.check_paths(Duration::from_millis(50)..Duration::from_millis(contact));
    }

    /// Makes `at` the earliest arrival time of new messages, so that they do not overtake older
    /// messages that were delayed.
    fn delay_arrivals(&mut self, at: At) {
        for side in self.network.sides.values_mut() {
            side.last_arrivals = side.last_arrivals.map(|last| last.max(at));
        }
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Fault(fault) => self.inject(fault),
            Event::Thaw { node } => self.thaw(node),
            Event::Timer { node } => self.handle_timer(node),
            Event::Peer {
                node,
                about,
                change,
                version,
            } => {
                if self.network.side(node, about).version == version {
                    self.peer_changed(node, about, change);
                }
            }
            Event::Message {
                from,
                node,
                session,
                content,
            } => self.message(from, node, session, content),
            Event::JoinTimeout { node } => self.join_ended(node),
            Event::StartHost { node } => self.start_host(node),
            Event::ServerStarted { node, item, pid } => self.server_started(node, &item, pid),
            Event::ServerEnded { node, item, pid } => self.server_ended(node, item, pid),
            Event::Unconfirmed { node, request } => self.confirmed(node, request),
            Event::Stop { node, stage } => self.continue_stop(node, stage),
        }
    }

    fn handle_timer(&mut self, node: usize) {
        let now = self.time_of(node);
        let local = &mut self.nodes[node];
        // Ignore this event if the timer was set to another time after the event was scheduled.
        if local.timer_at.take_if(|at| *at == self.now).is_none() {
            return;
        }
        if local.registry.poll_timeout() <= now.at {
            local.registry.handle_timeout(now);
        }
        if let Some(placement) = &mut local.placement
            && placement.poll_timeout().is_some_and(|at| at <= now.at)
        {
            placement.handle_timeout(now.at);
        }
        self.perform(node);
    }

    /// Schedules the next time-out of a node.
    pub(crate) fn schedule_timer(&mut self, node: usize) {
        let due = self.nodes[node].poll_timeout();
        let due = At::START + due.saturating_duration_since(self.base);
        let due = due.max(self.now);
        if self.nodes[node].timer_at.is_none_or(|at| at > due) {
            self.nodes[node].timer_at = Some(due);
            self.queue.push(due, Event::Timer { node });
        }
    }

    fn message(&mut self, from: usize, node: usize, session: u32, content: Content) {
        if self.network.side(node, from).session != Some(session) {
            return;
        }
        let (site, from_site) = (self.nodes[node].site, self.nodes[from].site);
        if self.network.is_cut(from_site, site) {
            self.held.push(Event::Message {
                from,
                node,
                session,
                content,
            });
            return;
        }
        let from = self.nodes[from].peer.creation;
        match content {
            Content::Registry(message) => self.input(node, Input::Message { from, message }),
            Content::Host(message) => self.host_message(node, from, message),
        }
        self.perform(node);
    }
}
