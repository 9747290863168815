//! `World`: the nodes, the network between them, and the clock.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use noex_cluster::sim::{
    DialId, Input, Machine, MemberRecord, NodeStats, Notice, OwnIdentity, Rules, SessionId,
};
use noex_core::{Creation, NodeId, Peer};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use crate::balancer::{BALANCER, Balancer, Balancing};
use crate::connection::{Connection, EndIndex, Packet};
use crate::dial::{Dial, Step};
use crate::invariants::{self, Invariant, Violation};
use crate::node::{Condition, Node, address_of, id_of, key_of};
use crate::paths::Paths;
use crate::queue::Queue;
use crate::tally::{Sent, Tally};
use crate::time::At;
use crate::truth::{Instance, InstanceIndex, Load, LogEntry, Truth};

/// How far a node's wall clock can be behind when the node starts.
const CLOCK_ERROR: Duration = Duration::from_secs(30);

/// The maximum number of violations that a run reports.
const VIOLATIONS_MAX: usize = 20;

/// The nodes, the network between them, and the clock.
#[derive(Debug)]
pub struct World {
    /// The current virtual time.
    pub now: At,
    /// The ground truth of the run, for the invariants.
    pub truth: Truth,
    /// The events that nodes received since the log was last cleared.
    pub log: Vec<LogEntry>,
    /// The notices that nodes would log for their operators, each with the host of the node.
    pub notices: Vec<(usize, Notice)>,
    /// The violations so far.
    pub violations: Vec<Violation>,
    /// The number of handled events, for measuring the simulator's speed.
    pub events: u64,
    /// The messages that all nodes have sent.
    pub tally: Tally,
    /// Scales the clock error, from 0 to 1. A node starts with a clock that is slow by a random
    /// time of up to `clock_error` × 30 s.
    pub clock_error: f64,
    pub(crate) rules: Rules,
    pub(crate) base: Instant,
    pub(crate) rng: StdRng,
    pub(crate) nodes: Vec<Node>,
    pub(crate) creations: BTreeMap<Creation, InstanceIndex>,
    pub(crate) queue: Queue<Event>,
    pub(crate) connections: Vec<Connection>,
    /// The ends of connections for which packets are held.
    pub(crate) held: BTreeSet<EndIndex>,
    pub(crate) dials: BTreeMap<(usize, DialId), Dial>,
    pub(crate) asked: BTreeMap<(usize, SessionId), (usize, DialId)>,
    pub(crate) paths: Paths,
    pub(crate) balancer: Balancer,
    pub(crate) is_counting_bytes: bool,
    invariants: Vec<Box<dyn Invariant>>,
}

/// A scheduled event.
#[derive(Debug)]
pub(crate) enum Event {
    /// A time-out of a machine is due.
    Timer {
        host: usize,
        instance: InstanceIndex,
    },
    /// A packet arrives at one end of a connection.
    Packet { end: EndIndex, packet: Packet },
    /// The packets that are held for one end of a connection are retransmitted.
    Retransmit { end: EndIndex },
    /// The TCP time-out expires: the connection is closed if packets for `end` have been held
    /// without interruption since `since`.
    GiveUp { end: EndIndex, since: At },
    /// A step of a dial.
    Dial(Step),
    /// An input for the membership machine of a node. It is dropped if the node has restarted.
    Input {
        host: usize,
        instance: InstanceIndex,
        input: Input,
    },
}

impl World {
    /// Creates a world without nodes. The same seed always gives the same run.
    #[must_use]
    #[expect(
        clippy::disallowed_methods,
        reason = "the base of virtual time: only differences count"
    )]
    pub fn new(rules: Rules, seed: u64) -> Self {
        Self {
            now: At::START,
            truth: Truth {
                silence_min: rules.heartbeat_interval * (rules.miss_threshold - 1),
                ..Truth::default()
            },
            log: Vec::new(),
            notices: Vec::new(),
            violations: Vec::new(),
            events: 0,
            tally: Tally::default(),
            rules,
            base: Instant::now(),
            rng: StdRng::seed_from_u64(seed),
            nodes: Vec::new(),
            creations: BTreeMap::new(),
            queue: Queue::new(),
            connections: Vec::new(),
            held: BTreeSet::new(),
            dials: BTreeMap::new(),
            asked: BTreeMap::new(),
            paths: Paths::new(rules.detection_time()),
            balancer: Balancer {
                balancing: Balancing::Random,
                size: 1,
                connections: 0,
            },
            is_counting_bytes: false,
            clock_error: 0.0,
            invariants: invariants::all(),
        }
    }

    /// Creates a cluster in which all nodes know each other and have sessions.
    #[must_use]
    pub fn formed(rules: Rules, size: usize, seed: u64) -> Self {
        let mut world = Self::new(rules, seed);
        for host in 0..size {
            world.start(host, &[]);
        }
        let records: Vec<MemberRecord> = world.nodes.iter().map(Node::record).collect();
        for host in 0..size {
            let now = world.local(host);
            world.nodes[host].machine.add_known_members(&records, now);
            world.perform(host);
        }
        world.run_for(Duration::from_secs(15));
        world.log.clear();
        world.check_views();
        world
    }

    /// Starts a node on a host that has no running process. `seeds` are the hosts of its seed
    /// nodes.
    ///
    /// # Panics
    /// If the host is new, and is not the next one in order.
    pub fn start(&mut self, host: usize, seeds: &[usize]) -> InstanceIndex {
        self.start_as(id_of(host), host, seeds)
    }

    /// Like [`start`](Self::start), for a node with this id. Other nodes dial the host to which the
    /// port in the id belongs.
    ///
    /// # Panics
    /// See [`start`](Self::start).
    pub fn start_as(&mut self, id: NodeId, host: usize, seeds: &[usize]) -> InstanceIndex {
        self.truth.seeds.extend(seeds);
        let addresses: Vec<SocketAddr> = seeds.iter().copied().map(address_of).collect();
        self.start_with(id, host, &addresses)
    }

    /// Like [`start`](Self::start), with the load balancer as the only seed.
    pub fn start_behind_balancer(&mut self, host: usize) -> InstanceIndex {
        self.start_with(id_of(host), host, &[BALANCER])
    }

    /// Puts the first `size` hosts behind the load balancer.
    pub const fn balance(&mut self, balancing: Balancing, size: usize) {
        self.balancer.balancing = balancing;
        self.balancer.size = size;
    }

    fn start_with(&mut self, id: NodeId, host: usize, seeds: &[SocketAddr]) -> InstanceIndex {
        let creation = Creation::from_bits(self.rng.random());
        let peer = Peer::new(id, creation);
        // The incarnation is the start time on the node's clock, which can be slow by up to
        // `CLOCK_ERROR`. Add that constant first, so that the result is never negative.
        let started = (self.now + CLOCK_ERROR).elapsed();
        let error = CLOCK_ERROR.mul_f64(self.rng.random_range(0.0..=self.clock_error));
        let incarnation = started.saturating_sub(error).as_millis();
        let incarnation = u64::try_from(incarnation).expect("the time fits in 64 bits");
        let own = OwnIdentity {
            peer: peer.clone(),
            key: key_of(creation),
            incarnation,
        };

        let instance = InstanceIndex(
            u32::try_from(self.truth.instances.len()).expect("fewer than 2^32 instances"),
        );
        self.truth.instances.push(Instance {
            node: host,
            seeds: seeds.to_vec(),
            ended_at: None,
            left_at: None,
            silent_since: None,
            repaired_at: None,
        });
        self.creations.insert(creation, instance);

        let names = seeds.iter().map(|_| None).collect();
        let now = self.base + self.now.elapsed();
        let machine = Machine::new(own, self.rules, names, self.rng.random(), now);
        let node = Node {
            peer,
            instance,
            incarnation,
            machine,
            condition: Condition::Running,
            seeds: seeds.iter().map(|address| vec![*address]).collect(),
            timer_at: None,
            inbox: Vec::new(),
            rate: 1.0,
            ends: BTreeSet::new(),
            view: Vec::new(),
            sent: Sent::default(),
            neighbours: Vec::new(),
            stats: NodeStats::default(),
        };
        if host < self.nodes.len() {
            self.nodes[host] = node;
        } else {
            assert_eq!(host, self.nodes.len(), "new hosts are started in order");
            self.nodes.push(node);
        }

        self.paths.power_on(host);
        self.truth.size = self.nodes.len();
        for (seed, address) in seeds.iter().enumerate() {
            let addresses = vec![*address];
            self.input(host, Input::Resolved { seed, addresses });
        }
        self.perform(host);
        instance
    }

    /// Lets the name of a seed node resolve to these hosts. The node sees this at its next lookup.
    pub fn set_seed(&mut self, host: usize, seed: usize, targets: &[usize]) {
        self.nodes[host].seeds[seed] = targets.iter().copied().map(address_of).collect();
    }

    /// Tells a node that the name of a seed node now resolves to these hosts.
    pub fn resolve(&mut self, host: usize, seed: usize, targets: &[usize]) {
        self.set_seed(host, seed, targets);
        let addresses = self.nodes[host].seeds[seed].clone();
        self.input(host, Input::Resolved { seed, addresses });
    }

    /// Lets this much time pass.
    pub fn run_for(&mut self, time: Duration) {
        self.run_until(self.now + time);
    }

    /// Lets time pass until this moment.
    pub fn run_until(&mut self, end: At) {
        while let Some((at, event)) = self.queue.pop(end) {
            self.now = at;
            self.events += 1;
            self.handle_event(event);
        }
        self.now = end;
    }

    /// Lets time pass until each live node considers exactly the live nodes up. Returns how long
    /// this took, or `None` if it took longer than `limit`.
    pub fn run_until_one_view(&mut self, limit: Duration) -> Option<Duration> {
        const STEP: Duration = Duration::from_millis(10);
        let begin = self.now;
        while !self.has_one_view() {
            if self.now - begin > limit {
                return None;
            }
            self.run_for(STEP);
        }
        Some(self.now - begin)
    }

    /// Returns `true` if each live node considers exactly the live nodes up.
    #[must_use]
    pub fn has_one_view(&self) -> bool {
        let living: Vec<InstanceIndex> = self.live_instances();
        self.live_hosts().all(|host| {
            let node = &self.nodes[host];
            let count: u32 = node.view.iter().map(|word| word.count_ones()).sum();
            count as usize == living.len() - 1
                && living
                    .iter()
                    .all(|instance| *instance == node.instance || node.considers_up(*instance))
        })
    }

    /// Checks the views of all live nodes with each invariant.
    pub fn check_views(&mut self) {
        let views: Vec<(InstanceIndex, Vec<InstanceIndex>)> = self
            .live_hosts()
            .map(|host| (self.nodes[host].instance, self.nodes[host].up_instances()))
            .collect();
        for (instance, view) in views {
            self.check(|invariant, truth| invariant.check_view(instance, &view, truth));
        }
    }

    /// Returns the instances of all live nodes.
    #[must_use]
    pub fn live_instances(&self) -> Vec<InstanceIndex> {
        self.live_hosts()
            .map(|host| self.nodes[host].instance)
            .collect()
    }

    /// Returns the hosts of all live nodes, without those that are leaving.
    pub fn live_hosts(&self) -> impl Iterator<Item = usize> + '_ {
        (0..self.nodes.len()).filter(|host| !self.truth.is_over(self.nodes[*host].instance))
    }

    /// Returns the latest instance on a host.
    #[must_use]
    pub fn instance_on(&self, host: usize) -> InstanceIndex {
        self.nodes[host].instance
    }

    /// Returns the id and the creation of the latest node on a host.
    #[must_use]
    pub fn peer(&self, host: usize) -> &Peer {
        &self.nodes[host].peer
    }

    /// Returns the hosts of the nodes that a node considers up.
    #[must_use]
    pub fn view(&self, host: usize) -> Vec<usize> {
        self.nodes[host]
            .up_instances()
            .into_iter()
            .map(|instance| self.truth.instance(instance).node)
            .collect()
    }

    /// Returns the traffic of each node. Sizes are only counted after
    /// [`count_bytes`](Self::count_bytes) was called.
    #[must_use]
    pub fn traffic(&self) -> Vec<Sent> {
        self.nodes.iter().map(|node| node.sent).collect()
    }

    /// Returns the hosts of the neighbours with which a node has sessions.
    #[must_use]
    pub fn neighbours(&self, host: usize) -> Vec<usize> {
        self.nodes[host]
            .neighbours
            .iter()
            .map(|instance| self.truth.instance(*instance).node)
            .collect()
    }

    /// Returns the hosts of the nodes that observe a node.
    #[must_use]
    pub fn observers(&self, host: usize) -> Vec<usize> {
        let observers = self.nodes[host].machine.watcher_lives();
        let instances = observers
            .into_iter()
            .map(|creation| self.creations[&creation]);
        instances
            .map(|instance| self.truth.instance(instance).node)
            .collect()
    }

    /// Returns `true` if each live node's view consists of exactly the live nodes on its side. The
    /// hosts in `apart` are one side, and all others are the other side.
    #[must_use]
    pub fn holds_sides(&self, apart: &[usize]) -> bool {
        let is_apart =
            |instance: InstanceIndex| apart.contains(&self.truth.instance(instance).node);
        let (one, other): (Vec<_>, Vec<_>) = self
            .live_instances()
            .into_iter()
            .partition(|l| is_apart(*l));
        [one, other].iter().all(|side| {
            side.iter().all(|instance| {
                let node = &self.nodes[self.truth.instance(*instance).node];
                node.up_instances().len() == side.len() - 1
                    && side
                        .iter()
                        .all(|peer| peer == instance || node.considers_up(*peer))
            })
        })
    }

    /// Counts the sizes of all messages from now on.
    pub fn count_bytes(&mut self) {
        self.is_counting_bytes = true;
    }

    /// Returns the random number generator of the run.
    pub const fn rng(&mut self) -> &mut StdRng {
        &mut self.rng
    }

    pub(crate) fn log_event(&mut self, entry: LogEntry) {
        self.check(|invariant, truth| invariant.check_event(&entry, truth));
        self.log.push(entry);
    }

    pub(crate) fn check_load(&mut self, instance: InstanceIndex, load: Load) {
        self.check(|invariant, truth| invariant.check_load(instance, load, truth));
    }

    fn check(&mut self, mut rule: impl FnMut(&mut dyn Invariant, &Truth) -> Result<(), String>) {
        for invariant in &mut self.invariants {
            if let Err(what) = rule(invariant.as_mut(), &self.truth)
                && self.violations.len() < VIOLATIONS_MAX
            {
                let violation = Violation::new(invariant.name(), self.now, what);
                self.violations.push(violation);
            }
        }
    }

    pub(crate) fn local(&self, host: usize) -> Instant {
        self.nodes[host].local(self.base, self.now)
    }
}
