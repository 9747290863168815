//! `Scenario`: lists and names all scenarios, and implements the simple ones.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use noex_cluster::sim::{InjectedFault, RULES, Rules};
use rand::RngExt;
use rand::seq::SliceRandom;

use super::outcome::{Outcome, count_of, seconds};
use super::{balanced, chaos, endings};
use crate::balancer::Balancing;
use crate::tally::Sent;
use crate::time::At;
use crate::truth::EventKind;
use crate::world::World;

/// A test scenario: the faults and other events that a cluster goes through.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scenario {
    /// Nothing happens.
    Idle,
    /// Some nodes lose power, some are killed, and some leave.
    Endings,
    /// 1 % of all packets are lost.
    Loss1,
    /// 5 % of all packets are lost.
    Loss5,
    /// 1 % of all packets are lost, with a heartbeat interval of 5 s and a threshold of 3.
    Loss1Slow,
    /// 5 % of all packets are lost, with a heartbeat interval of 5 s and a threshold of 3.
    Loss5Slow,
    /// In each of five pairs of neighbours, the two nodes can't reach each other.
    BadPairs,
    /// In each of five pairs of neighbours, one node can't send to the other one.
    OneWay,
    /// 1 % of the nodes lose 80 % of their incoming packets.
    Deaf,
    /// 1 % of the nodes are paused at a time, for up to 0.6 of the detection time.
    ShortPauses,
    /// 1 % of the nodes are paused at a time, for up to 0.76 of the detection time.
    LongPauses,
    /// The whole cluster is suspended, and resumes node by node.
    Suspension,
    /// This percentage of the nodes is cut off from the others.
    Split(u8),
    /// This percentage of the nodes is cut off from the others for ten minutes.
    LongSplit(u8),
    /// This percentage of the nodes is cut off, and each node has only two watchers.
    SparseSplit(u8),
    /// A node and all its watchers lose power at once.
    Observers,
    /// One node after the other leaves and restarts.
    RollingRestart,
    /// All nodes start within five seconds, with three seed nodes.
    Join,
    /// All nodes start within a second, and their only seed is a load balancer.
    Balanced(Balancing),
    /// Sessions are opened on demand, and closed when they are idle.
    ClosingIdle,
    /// Random faults of all kinds.
    Chaos,
}

/// One run of a scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Run {
    /// The scenario.
    pub scenario: Scenario,
    /// The number of nodes.
    pub size: usize,
    /// The seed of the random number generator.
    pub seed: u64,
    /// The length of the run. Scenarios with a fixed length ignore it.
    pub length: Duration,
    /// The fault that is injected into the membership machine.
    pub fault: InjectedFault,
}

impl Run {
    /// Creates a run of ten minutes without an injected fault.
    #[must_use]
    pub const fn new(scenario: Scenario, size: usize, seed: u64) -> Self {
        Self {
            scenario,
            size,
            seed,
            length: Duration::from_mins(10),
            fault: InjectedFault::None,
        }
    }

    /// Sets the length of the run.
    #[must_use]
    pub const fn lasting(self, length: Duration) -> Self {
        Self { length, ..self }
    }

    /// Injects a fault into the membership machine.
    #[must_use]
    pub const fn broken(self, fault: InjectedFault) -> Self {
        Self { fault, ..self }
    }

    /// Executes the run.
    #[must_use]
    pub fn run(&self) -> Outcome {
        match self.scenario {
            Scenario::Idle => idle(self),
            Scenario::Endings => endings::run(self.rules(), self.size, self.seed),
            Scenario::Loss1 | Scenario::Loss1Slow => loss(self, 0.01),
            Scenario::Loss5 | Scenario::Loss5Slow => loss(self, 0.05),
            Scenario::BadPairs => bad_pairs(self, Direction::Both),
            Scenario::OneWay => bad_pairs(self, Direction::One),
            Scenario::Deaf => deaf(self),
            Scenario::ShortPauses => pauses(self, 0.6),
            Scenario::LongPauses => pauses(self, 0.76),
            Scenario::Suspension => suspension(self),
            Scenario::Split(percent) | Scenario::SparseSplit(percent) => {
                split(self, percent, Duration::from_secs(30))
            }
            Scenario::LongSplit(percent) => split(self, percent, Duration::from_mins(10)),
            Scenario::Observers => observers(self),
            Scenario::RollingRestart => rolling_restart(self),
            Scenario::Join => join(self),
            Scenario::Balanced(balancing) => {
                balanced::run(self.rules(), balancing, self.size, self.seed)
            }
            Scenario::ClosingIdle => closing_idle(self),
            Scenario::Chaos => chaos::run(self.rules(), self.size, self.seed, self.length),
        }
    }

    /// Returns the membership rules of the nodes.
    pub(crate) fn rules(&self) -> Rules {
        let (heartbeat_interval, miss_threshold) = match self.scenario {
            Scenario::Loss1Slow | Scenario::Loss5Slow => (Duration::from_secs(5), 3),
            _ => (RULES.heartbeat_interval, RULES.miss_threshold),
        };
        Rules {
            heartbeat_interval,
            miss_threshold,
            observers: match self.scenario {
                Scenario::SparseSplit(_) => 2,
                _ => RULES.observers,
            },
            fault: self.fault,
            ..RULES
        }
    }
}

impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            scenario,
            size,
            seed,
            length,
            ..
        } = self;
        let length = length.as_secs();
        write!(
            f,
            "cargo run --release -p noex-sim -- run --seed {seed} --nodes {size} "
        )?;
        write!(f, "--scenario {scenario} --length {length}")
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Split(percent) => write!(f, "split-{percent}"),
            Self::LongSplit(percent) => write!(f, "long-split-{percent}"),
            Self::SparseSplit(percent) => write!(f, "sparse-split-{percent}"),
            other => f.write_str(
                NAMES
                    .iter()
                    .find(|(_, s)| s == other)
                    .map_or("", |(name, _)| name),
            ),
        }
    }
}

impl FromStr for Scenario {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some((_, scenario)) = NAMES.iter().find(|(name, _)| *name == text) {
            return Ok(*scenario);
        }
        let percent = |text: &str| text.parse().ok().filter(|percent| *percent <= 100);
        let of_family = |prefix| text.strip_prefix(prefix).and_then(percent);
        let split = of_family("split-").map(Self::Split);
        let long = || of_family("long-split-").map(Self::LongSplit);
        let sparse = || of_family("sparse-split-").map(Self::SparseSplit);
        split.or_else(long).or_else(sparse).ok_or_else(|| {
            let names: Vec<&str> = NAMES.iter().map(|(name, _)| *name).collect();
            format!(
                "unknown scenario {text}; use split-N, long-split-N, sparse-split-N, {}",
                names.join(", ")
            )
        })
    }
}

const NAMES: &[(&str, Scenario)] = &[
    ("idle", Scenario::Idle),
    ("endings", Scenario::Endings),
    ("loss-1", Scenario::Loss1),
    ("loss-5", Scenario::Loss5),
    ("loss-1-slow", Scenario::Loss1Slow),
    ("loss-5-slow", Scenario::Loss5Slow),
    ("bad-pairs", Scenario::BadPairs),
    ("one-way", Scenario::OneWay),
    ("deaf", Scenario::Deaf),
    ("short-pauses", Scenario::ShortPauses),
    ("long-pauses", Scenario::LongPauses),
    ("suspension", Scenario::Suspension),
    ("observers", Scenario::Observers),
    ("rolling-restart", Scenario::RollingRestart),
    ("join", Scenario::Join),
    (
        "balancer-round-robin",
        Scenario::Balanced(Balancing::RoundRobin),
    ),
    ("balancer-random", Scenario::Balanced(Balancing::Random)),
    ("balancer-pairs", Scenario::Balanced(Balancing::Pairs)),
    ("closing-idle", Scenario::ClosingIdle),
    ("chaos", Scenario::Chaos),
];

/// Measures the traffic of a cluster in which nothing happens.
fn idle(run: &Run) -> Outcome {
    // How long messages are counted.
    const LENGTH: Duration = Duration::from_secs(20);
    let mut outcome = Outcome::default();
    let mut world = World::formed(run.rules(), run.size, run.seed);
    world.truth.forbids_false_downs = true;
    world.count_bytes();
    let before = world.traffic();
    world.run_for(LENGTH);
    let after = world.traffic();
    let sum = |count: fn(&Sent) -> usize| {
        let sum = |sent: &[Sent]| sent.iter().map(count).sum::<usize>();
        count_of(sum(&after) - sum(&before)) / count_of(run.size) / seconds(LENGTH)
    };
    outcome.add("messages", sum(|sent| sent.messages));
    outcome.add("bytes", sum(|sent| sent.bytes));
    outcome.add_false_downs("false", &world);
    outcome.end(world)
}

/// Packets are lost and retransmitted. This must not take any node down.
fn loss(run: &Run, share: f64) -> Outcome {
    let mut outcome = Outcome::default();
    let mut world = World::formed(run.rules(), run.size, run.seed);
    world.truth.forbids_false_downs = true;
    world.lose(share);
    world.run_for(run.length);
    outcome.add_false_downs("false", &world);
    outcome.add(
        "node-hours",
        count_of(run.size) * seconds(run.length) / 3_600.0,
    );
    outcome.end(world)
}

/// Which directions between the two nodes are blocked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Direction {
    /// One direction.
    One,
    /// Both directions.
    Both,
}

/// The paths between a few pairs of nodes are blocked, in one or both directions. All other paths
/// work. This must not take any node down.
fn bad_pairs(run: &Run, direction: Direction) -> Outcome {
    // The number of pairs.
    const PAIRS: usize = 5;
    let mut outcome = Outcome::default();
    let mut world = World::formed(run.rules(), run.size, run.seed);
    world.truth.forbids_false_downs = true;
    let mut pairs = BTreeSet::new();
    while pairs.len() < PAIRS {
        let a = world.rng().random_range(0..run.size);
        // Only neighbours notice a blocked path.
        let neighbours = world.neighbours(a);
        let b = neighbours[world.rng().random_range(0..neighbours.len())];
        pairs.insert((a.min(b), a.max(b)));
    }
    for (a, b) in pairs {
        world.cut(a, b);
        if direction == Direction::Both {
            world.cut(b, a);
        }
    }
    world.run_for(run.length);
    outcome.add_false_downs("false", &world);
    outcome.end(world)
}

/// Some nodes lose most of their incoming packets. They must not consider others down, be
/// considered down, or cause much traffic.
fn deaf(run: &Run) -> Outcome {
    const LENGTH: Duration = Duration::from_secs(120);
    let mut outcome = Outcome::default();
    let mut world = World::formed(run.rules(), run.size, run.seed);
    world.truth.forbids_false_downs = true;
    let mut hosts: Vec<usize> = (0..run.size).collect();
    hosts.shuffle(world.rng());
    for host in hosts.into_iter().take((run.size / 100).max(1)) {
        world.lose_ingress(host, 0.8);
    }
    let before = world.traffic();
    world.run_for(LENGTH);
    let after = world.traffic();
    let sent: Vec<usize> = after
        .iter()
        .zip(&before)
        .map(|(a, b)| a.messages - b.messages)
        .collect();
    let mean = count_of(sent.iter().sum()) / count_of(run.size) / seconds(LENGTH);
    outcome.add("messages", mean);
    let most = sent.into_iter().max().unwrap_or_default();
    outcome.add("messages of one", count_of(most) / seconds(LENGTH));
    outcome.add_false_downs("false", &world);
    outcome.end(world)
}

/// Processes are paused for less than the detection time. This must not take any node down.
fn pauses(run: &Run, share: f64) -> Outcome {
    const LENGTH: Duration = Duration::from_secs(120);
    let mut outcome = Outcome::default();
    let mut world = World::formed(run.rules(), run.size, run.seed);
    world.truth.forbids_false_downs = true;

    let longest = run.rules().detection_time().mul_f64(share);
    let end = world.now + LENGTH;
    let count = (run.size / 100).max(1);
    let mut paused: Vec<(At, usize)> = Vec::new();

    while world.now < end {
        while paused.len() < count {
            let host = world.rng().random_range(0..run.size);
            let length = longest.mul_f64(world.rng().random_range(0.3..1.0));
            world.pause(host);
            paused.push((world.now + length, host));
        }
        world.run_for(Duration::from_millis(10));
        let now = world.now;
        for (_, host) in paused.extract_if(.., |(until, _)| *until <= now) {
            world.resume(host);
        }
    }

    for (_, host) in paused {
        world.resume(host);
    }
    world.run_for(Duration::from_secs(10));
    outcome.add_false_downs("false", &world);
    outcome.end(world)
}

/// All nodes are suspended at once, as if they ran on one machine, and resume one after another.
/// No node may mistake its own pause for the silence of others.
fn suspension(run: &Run) -> Outcome {
    // How long the cluster is suspended.
    const LENGTH: Duration = Duration::from_secs(20);
    // The time within which all nodes resume. It is too short for a node to send indirect pings
    // about those that are still suspended.
    const WAKING: Duration = Duration::from_secs(3);
    let mut outcome = Outcome::default();
    let mut world = World::formed(run.rules(), run.size, run.seed);
    world.truth.forbids_false_downs = true;
    for host in 0..run.size {
        world.pause(host);
    }
    world.run_for(LENGTH);
    let gap = WAKING / u32::try_from(run.size).unwrap_or(u32::MAX);
    for host in 0..run.size {
        world.resume(host);
        world.run_for(gap);
    }
    world.run_for(Duration::from_secs(10));
    outcome.add_false_downs("false", &world);
    outcome.end(world)
}

/// Some nodes are cut off from the others, and then reconnected.
fn split(run: &Run, percent: u8, length: Duration) -> Outcome {
    // The time limit for all nodes to have the same view again.
    const HEALING_MAX: Duration = Duration::from_secs(60);

    let mut outcome = Outcome::default();
    let mut world = World::formed(run.rules(), run.size, run.seed);
    let mut hosts: Vec<usize> = (0..run.size).collect();
    hosts.shuffle(world.rng());
    hosts.truncate((run.size * usize::from(percent) / 100).max(1));

    let since = world.now;
    world.split(&hosts);
    world.run_for(length);

    let changes = world.log.iter().filter(|entry| entry.kind.is_change());
    let changed_at = changes.map(|entry| entry.at).max().unwrap_or(since);
    let is_stable = world.holds_sides(&hosts);
    let stable = if is_stable {
        seconds(changed_at - since)
    } else {
        f64::INFINITY
    };
    outcome.add("stable", stable);
    world.log.clear();

    // The repair only brings nodes back up. It must not take any node down.
    world.truth.forbids_false_downs = true;
    world.heal();
    let healed = world.run_until_one_view(HEALING_MAX);
    outcome.add("healed", healed.map_or(f64::INFINITY, seconds));
    outcome.add_false_downs("false", &world);
    outcome.end(world)
}

/// A node loses power together with all its watchers, so others have to detect this.
fn observers(run: &Run) -> Outcome {
    let mut outcome = Outcome::default();
    let mut world = World::formed(run.rules(), run.size, run.seed);
    let host = world.rng().random_range(0..run.size);
    let observers = world.observers(host);
    let instance = world.instance_on(host);
    let since = world.now;
    world.power_off(host);
    for observer in observers {
        world.power_off(observer);
    }
    world.run_for(Duration::from_secs(20));
    outcome.add_downs("down", &world, instance, since);
    outcome.add_false_downs("false", &world);
    outcome.end(world)
}

/// One node after the other leaves and restarts with the same name, as in an upgrade.
fn rolling_restart(run: &Run) -> Outcome {
    // How long a process takes to start.
    const START: Duration = Duration::from_millis(500);
    let mut outcome = Outcome::default();
    let mut world = World::formed(run.rules(), run.size, run.seed);
    for host in 0..run.size.min(100) {
        world.leave(host);
        world.run_for(START);
        world.finish(host);
        let seeds: Vec<usize> = (1..=3).map(|next| (host + next) % run.size).collect();
        world.start(host, &seeds);
        let joined = world.run_until_one_view(Duration::from_secs(10));
        outcome.add("one view", joined.map_or(f64::INFINITY, seconds));
        world.run_for(Duration::from_secs(2));
    }
    outcome.add_false_downs("false", &world);
    outcome.end(world)
}

/// All nodes start within a few seconds, and know three seed nodes.
fn join(run: &Run) -> Outcome {
    // The time within which all nodes start.
    const SPREAD: Duration = Duration::from_secs(5);
    let mut outcome = Outcome::default();
    let mut world = World::new(run.rules(), run.seed);
    let begin = world.now;
    let gap = SPREAD.div_f64(count_of(run.size));
    for host in 0..run.size {
        let seeds: Vec<usize> = (0..3.min(run.size)).filter(|seed| *seed != host).collect();
        world.start(host, &seeds);
        world.run_for(gap);
    }
    let joined = world.run_until_one_view(Duration::from_secs(60));
    outcome.add(
        "joined",
        joined.map_or(f64::INFINITY, |_| seconds(world.now - begin)),
    );
    outcome.add_false_downs("false", &world);
    outcome.end(world)
}

/// Random nodes request sessions, and idle sessions are closed. Without faults, no session may be
/// lost, and no unneeded session may stay open.
fn closing_idle(run: &Run) -> Outcome {
    let mut outcome = Outcome::default();
    let mut world = World::formed(run.rules(), run.size, run.seed);
    world.truth.forbids_false_downs = true;

    let end = world.now + run.length;
    while world.now < end {
        let user = world.rng().random_range(0..run.size);
        world.use_sessions(user);
        // The random pause is sometimes shorter and sometimes longer than a dial, to cover both
        // cases.
        let pause = Duration::from_micros(world.rng().random_range(100..100_000));
        world.run_for(pause);
        let host = world.rng().random_range(0..run.size);
        world.close_idle_sessions(host);
    }

    // New sessions carry gossip for a while and don't count as idle, so wait until that has ended.
    world.run_for(Duration::from_secs(15));
    for host in 0..run.size {
        world.close_idle_sessions(host);
    }
    world.run_for(Duration::from_secs(5));

    let left = (0..run.size).map(|host| world.unneeded_sessions(host).len());
    outcome.add("left", count_of(left.sum()));
    let count = |what| world.log.iter().filter(|entry| entry.kind == what).count();
    outcome.add("lost", count_of(count(EventKind::Lost)));
    outcome.add("closed", count_of(count(EventKind::IdleClosed)));
    outcome.add_false_downs("false", &world);
    outcome.end(world)
}
