//! Pure: a simulation of many machines in virtual time, each with a few of the others as
//! neighbours. A run depends only on its seed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::{Creation, Pid};

use crate::proto::sync::message::{Message, State};
use crate::proto::{Input, Machine, Now, Output, PART_SIZE};

/// The minimum and maximum latency of a message.
pub(super) const DELAY_MIN: Duration = Duration::from_micros(200);
pub(super) const DELAY_MAX: Duration = Duration::from_millis(2);

/// Simulated machines, each with a few of the others as neighbours.
pub(super) struct Graph {
    pub(super) now: Now,
    pub(super) machines: Vec<Machine>,
    /// The time of each machine's next time-out.
    timeouts: Vec<Option<Instant>>,
    neighbours: Vec<BTreeSet<usize>>,
    random: u64,
    in_flight: BTreeMap<(Instant, u64), (usize, usize, Message)>,
    sent: u64,
    /// How often each delta was sent between two neighbours, in both directions together.
    pub(super) crossings: BTreeMap<(Creation, u64, usize, usize), usize>,
    /// The number of messages to nodes that are not neighbours of the sender.
    pub(super) off_edge: usize,
    /// The percentage of messages that are lost.
    pub(super) loss: u64,
    /// The nodes that have completed their initial synchronisation. The value is `true` if the node
    /// knew a holder of [`WANTED`] at that moment.
    pub(super) synced: BTreeMap<usize, bool>,
}

/// A name that is looked up on each starting node when its initial synchronisation is complete.
pub(super) const WANTED: &str = "wanted";

impl Graph {
    /// Creates machines that know each other, but have no neighbours.
    fn new(seed: u64, size: usize, now: Instant) -> Self {
        let now = Now {
            at: now,
            wall: Duration::from_secs(1_000_000),
        };
        let mut graph = Self {
            now,
            machines: (0..size)
                .map(|at| Machine::new(creation(at), now))
                .collect(),
            timeouts: vec![None; size],
            neighbours: vec![BTreeSet::new(); size],
            random: seed,
            in_flight: BTreeMap::new(),
            sent: 0,
            crossings: BTreeMap::new(),
            off_edge: 0,
            loss: 0,
            synced: BTreeMap::new(),
        };

        for at in 0..size {
            for other in (0..size).filter(|other| *other != at) {
                let node = creation(other);
                graph.input(at, Input::NodeUp { node });
            }
        }
        graph
    }

    /// Creates `size` machines and arranges them in `rings` rings, each in a different random
    /// order. Machines that are adjacent in a ring are neighbours.
    pub(super) fn with_rings(seed: u64, size: usize, rings: usize, now: Instant) -> Self {
        let mut graph = Self::new(seed, size, now);
        for _ in 0..rings {
            let mut order: Vec<usize> = (0..size).collect();
            for last in (1..size).rev() {
                let chosen = graph.below(last + 1);
                order.swap(last, chosen);
            }
            for (place, at) in order.iter().enumerate() {
                let next = order[(place + 1) % size];
                graph.neighbours[*at].insert(next);
                graph.neighbours[next].insert(*at);
            }
        }
        for at in 0..size {
            graph.update_neighbours(at);
        }
        graph.run(Duration::from_secs(1));
        graph
    }

    /// Replaces the neighbours of the node `at`, in both directions.
    pub(super) fn connect(&mut self, at: usize, to: &[usize]) {
        for former in std::mem::replace(&mut self.neighbours[at], to.iter().copied().collect()) {
            self.neighbours[former].remove(&at);
            self.update_neighbours(former);
        }
        for other in to {
            self.neighbours[*other].insert(at);
            self.update_neighbours(*other);
        }
        self.update_neighbours(at);
    }

    /// Makes the nodes with an index of `first` or higher start at the same time. They keep their
    /// neighbours.
    pub(super) fn start_together(&mut self, first: usize) {
        let edges = self.neighbours.clone();
        for at in first..edges.len() {
            self.connect(at, &[]);
            self.input(at, Input::BeginInitialSync);
        }
        for (at, edges) in edges.iter().enumerate().skip(first) {
            let edges: Vec<usize> = edges.iter().copied().collect();
            self.connect(at, &edges);
            self.input(at, Input::Connected);
        }
    }

    /// Registers a name for a process of the node `at`.
    pub(super) fn register(&mut self, at: usize, name: &str) {
        let name = Arc::from(name);
        let pid = Pid::new(creation(at), 1);
        self.input(at, Input::Register { name, pid });
    }

    pub(super) fn input(&mut self, at: usize, input: Input) {
        self.machines[at].handle_input(input, self.now);
        self.perform(at);
    }

    /// Runs the simulation for `time` of virtual time.
    pub(super) fn run(&mut self, time: Duration) {
        let end = self.now.at + time;
        loop {
            let timeouts = self.timeouts.iter().flatten().copied();
            let flights = self.in_flight.keys().next().map(|(at, _)| *at);
            let Some(next) = timeouts.chain(flights).min().filter(|next| *next <= end) else {
                break;
            };
            self.advance(next);

            while let Some(entry) = self
                .in_flight
                .first_entry()
                .filter(|entry| entry.key().0 <= next)
            {
                let (from, to, message) = entry.remove();
                let from = creation(from);
                self.input(to, Input::Message { from, message });
            }

            for at in 0..self.machines.len() {
                if self.timeouts[at].is_some_and(|due| due <= next) {
                    self.machines[at].handle_timeout(self.now);
                    self.perform(at);
                }
            }
        }

        self.advance(end);
    }

    /// Returns `true` if all names have a holder and all machines agree on it.
    pub(super) fn agree(&self, names: &[String]) -> bool {
        let holders = |machine: &Machine| -> Vec<Option<Pid>> {
            names.iter().map(|name| machine.holder(name)).collect()
        };
        let first = holders(&self.machines[0]);
        let all_owned = first.iter().all(Option::is_some);
        all_owned
            && self
                .machines
                .iter()
                .all(|machine| holders(machine) == first)
    }

    pub(super) fn neighbours_of(&self, at: usize) -> Vec<usize> {
        self.neighbours[at].iter().copied().collect()
    }

    pub(super) fn edges(&self) -> usize {
        self.neighbours.iter().map(BTreeSet::len).sum::<usize>() / 2
    }

    fn update_neighbours(&mut self, at: usize) {
        let nodes = self.neighbours[at].iter().copied().map(creation).collect();
        self.input(
            at,
            Input::Neighbours {
                nodes,
                message_size_max: 16 << 20,
                silence_max: Duration::from_secs(5),
            },
        );
    }

    fn perform(&mut self, at: usize) {
        while let Some(output) = self.machines[at].poll_output() {
            match output {
                Output::Flood { to, message } => {
                    for to in to {
                        self.send(at, to, message.clone());
                    }
                }
                Output::Send { to, message } => self.send(at, to, message),
                Output::Synced => {
                    let is_claimed = self.machines[at].holder(WANTED).is_some();
                    self.synced.insert(at, is_claimed);
                }
                Output::Publish { .. }
                | Output::SetAwaited { .. }
                | Output::Confirmed { .. }
                | Output::NotifyHost { .. }
                | Output::PublishGroup(_)
                | Output::PublishValue { .. }
                | Output::NotifyWatcher { .. }
                | Output::Refused { .. }
                | Output::CheckReachable { .. }
                | Output::RoundEnded
                | Output::Watch { .. }
                | Output::Unwatch { .. }
                | Output::Evict { .. }
                | Output::EvictServer { .. } => {}
            }
        }

        self.timeouts[at] = self.machines[at].poll_timeout();
    }

    fn send(&mut self, from: usize, to: Creation, message: Message) {
        let to = usize::try_from(to.bits()).unwrap() - 1;
        self.off_edge += usize::from(!self.neighbours[from].contains(&to));
        match &message {
            Message::Delta(delta) => {
                let edge = (from.min(to), from.max(to));
                let crossing = (delta.origin, delta.after, edge.0, edge.1);
                *self.crossings.entry(crossing).or_default() += 1;
            }
            Message::State(State { entries, .. }) => assert!(entries.len() <= PART_SIZE),
            Message::Versions(message) => assert!(message.versions.len() <= self.machines.len()),
            Message::Fetch(_)
            | Message::Summary(_)
            | Message::Unregister(_)
            | Message::Confirm(_)
            | Message::Answer(_)
            | Message::SlotDelta(..)
            | Message::SlotState(..)
            | Message::Confirmed(_) => {}
        }

        if self.below(100) < usize::try_from(self.loss).unwrap() {
            return;
        }

        let micros = u64::try_from(self.below(1_800)).unwrap();
        let at = self.now.at + DELAY_MAX - Duration::from_micros(micros);
        self.sent += 1;
        self.in_flight.insert((at, self.sent), (from, to, message));
    }

    fn advance(&mut self, to: Instant) {
        self.now.wall += to.saturating_duration_since(self.now.at);
        self.now.at = to.max(self.now.at);
    }

    fn below(&mut self, bound: usize) -> usize {
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        usize::try_from(self.random >> 33).unwrap() % bound
    }
}

pub(super) fn creation(at: usize) -> Creation {
    Creation::from_bits(u64::try_from(at).unwrap() + 1)
}
