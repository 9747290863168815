//! `Scenario`: a sequence of faults, and the goals that the cluster must meet despite them.

use std::time::Duration;

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::event::Fault;

/// The time-out after which a silent node is down.
const DETECTION: Duration = Duration::from_secs(5);

/// The time allowed for a new cluster to form and to balance its items.
const FORMED: Duration = Duration::from_secs(40);

/// After the last fault, the nodes balance their items within this time.
const SETTLED: Duration = Duration::from_secs(50);

/// The clock offset between sites, in scenarios with a slow wall clock.
const HOUR: Duration = Duration::from_hours(1);

/// A sequence of faults in a cluster, with the goal that each run must meet.
#[derive(Debug)]
#[non_exhaustive]
pub struct Scenario {
    /// A short name for the command line.
    pub name: &'static str,
    /// The number of sites (computers) in the cluster.
    pub size: usize,
    /// The limits that each run must stay within.
    pub goal: Goal,
    faults: fn(&mut Plan),
}

/// The highest values that are allowed in any run. Times are in milliseconds.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Goal {
    /// The longest time for which an item may have no running copy.
    pub absence: u64,
    /// The longest time for which an item may have two copies that can reach each other.
    pub duplicates: u64,
    /// The longest time for which callers may wait for an item that is handed over.
    pub wait: u64,
    /// The largest allowed difference between the item counts of two nodes at the end.
    pub imbalance: usize,
}

/// The faults of one run.
#[derive(Debug)]
pub(crate) struct Plan {
    /// The number of items.
    pub items: usize,
    /// When the measurement begins.
    pub begin: Duration,
    pub end: Duration,
    pub faults: Vec<(Duration, Fault)>,
    pub clock_errors: Vec<Duration>,
    rng: StdRng,
    /// All sites in a random order. The first ones are affected by the faults.
    sites: Vec<usize>,
    /// The number of sites, at the end of `sites`, that have no node at first.
    unused: usize,
}

const fn scenario(name: &'static str, size: usize, goal: Goal, faults: fn(&mut Plan)) -> Scenario {
    Scenario {
        name,
        size,
        goal,
        faults,
    }
}

/// Creates a `Goal` with the given time limits, in milliseconds. At the end of the run, the item
/// counts of any two nodes may differ by at most 3.
const fn goal(absence: u64, duplicates: u64, wait: u64) -> Goal {
    Goal {
        absence,
        duplicates,
        wait,
        imbalance: 3,
    }
}

/// Like `goal`, for scenarios after which the nodes rebalance: the numbers of items on the nodes
/// may differ by only 1.
const fn balanced(absence: u64, duplicates: u64, wait: u64) -> Goal {
    Goal {
        imbalance: 1,
        ..goal(absence, duplicates, wait)
    }
}

/// The goal of the `chaos` scenario. It allows an imbalance of 4: each of the 7 nodes gets at least
/// 8 of the 60 items, which leaves up to 12 for one node.
const CHAOS: Goal = Goal {
    imbalance: 4,
    ..goal(8_500, 3_000, 5_500)
};

/// All scenarios.
pub static SCENARIOS: &[Scenario] = &[
    scenario("kill", 5, goal(120, 0, 150), |plan| {
        plan.add(0, Fault::Kill(plan.sites[0]));
    }),
    scenario("two-kills", 5, goal(200, 60, 150), |plan| {
        plan.add(0, Fault::Kill(plan.sites[0]));
        let later = plan.below(200);
        plan.add(later, Fault::Kill(plan.sites[1]));
    }),
    scenario("power-off", 5, goal(5_100, 0, 150), |plan| {
        plan.add(0, Fault::PowerOff(plan.sites[0]));
    }),
    scenario("stop", 5, goal(15, 0, 150), |plan| {
        plan.add(0, Fault::Stop(plan.sites[0]));
    }),
    scenario("join", 5, balanced(15, 0, 150), |plan| {
        plan.unused = 1;
        plan.slow_clock(4);
        plan.add(0, Fault::Start(plan.sites[4]));
    }),
    // The new node is cut off when it starts, so it runs alone and claims all items.
    scenario("start-apart", 5, goal(600, 1_300, 150), |plan| {
        plan.unused = 1;
        plan.slow_clock(4);
        plan.add(0, Fault::Split(vec![plan.sites[4]]));
        plan.add(0, Fault::Start(plan.sites[4]));
        let end = 20_000 + plan.below(1_000);
        plan.add(end, Fault::Heal);
    }),
    scenario("rolling-restart", 5, balanced(15, 0, 150), |plan| {
        for (place, site) in (0..).zip(plan.sites.clone()) {
            plan.add(10_000 * place, Fault::Stop(site));
            plan.add(10_000 * place + 3_000, Fault::Start(site));
        }
    }),
    scenario("freeze-0.9", 5, goal(5_100, 330, 150), |plan| {
        plan.freeze(0.9);
    }),
    scenario("freeze-1.1", 5, goal(5_100, 330, 150), |plan| {
        plan.freeze(1.1);
    }),
    scenario("freeze-3", 5, goal(5_100, 1_130, 150), |plan| {
        plan.freeze(3.0);
    }),
    // One of two nodes is killed while the other is frozen.
    scenario("freeze-and-kill", 2, goal(2_100, 0, 150), |plan| {
        plan.add(0, Fault::Freeze(plan.sites[0], Duration::from_secs(2)));
        let later = plan.below(1_900);
        plan.add(later, Fault::Kill(plan.sites[1]));
    }),
    scenario("split-1-of-3", 3, goal(5_100, 1_300, 150), |plan| {
        plan.split(1);
    }),
    scenario("split-2-of-5", 5, goal(5_100, 1_300, 150), |plan| {
        plan.split(2);
    }),
    scenario("split-1-of-2", 2, goal(5_100, 1_300, 150), |plan| {
        plan.split(1);
    }),
    scenario("split-2-of-20", 20, goal(5_100, 1_300, 150), |plan| {
        plan.split(2);
    }),
    // A node is killed while the nodes compare their claims after a split. Nodes that had asked it
    // for claims ask another node after a second.
    scenario("split-and-kill", 5, goal(5_100, 2_300, 150), |plan| {
        let end = plan.split(2);
        let later = plan.below(1_200);
        plan.add(end + later, Fault::Kill(plan.sites[4]));
    }),
    scenario("clocks", 2, goal(5_100, 1_300, 150), |plan| {
        plan.slow_clock(1);
        plan.split(1);
    }),
    scenario("one-way-cut", 5, goal(7_100, 1_200, 150), |plan| {
        plan.add(0, Fault::Mute(plan.sites[0]));
        let end = 8_000 + plan.below(8_000);
        plan.add(end, Fault::Heal);
    }),
    scenario("source-dies", 5, goal(350, 0, 450), |plan| {
        plan.add(0, Fault::Stop(plan.sites[0]));
        let later = plan.below(150);
        plan.add(later, Fault::Kill(plan.sites[0]));
    }),
    scenario("target-dies", 5, goal(350, 60, 450), |plan| {
        plan.add(0, Fault::Stop(plan.sites[0]));
        let later = plan.below(150);
        plan.add(later, Fault::Kill(plan.sites[1]));
    }),
    scenario("target-unreachable", 5, goal(2_100, 0, 2_600), |plan| {
        plan.add(0, Fault::CutPair(plan.sites[0], plan.sites[1]));
        plan.add(1_000, Fault::Stop(plan.sites[0]));
        plan.add(30_000, Fault::Heal);
    }),
    scenario("cold-start", 5, goal(1_000, 60, 150), |plan| {
        plan.start_within(3_000);
    }),
    scenario("start-together", 20, goal(1_100, 50, 150), |plan| {
        plan.start_within(100);
    }),
    scenario("crash-loop", 5, goal(120, 0, 150), |plan| {
        for round in 0..8 {
            plan.add(9_000 * round, Fault::Kill(plan.sites[0]));
            plan.add(9_000 * round + 3_000, Fault::Start(plan.sites[0]));
        }
    }),
    scenario("stop-in-back-off", 5, goal(850, 0, 150), |plan| {
        plan.add(0, Fault::Crash(plan.sites[0], 4));
        plan.add(1_000, Fault::Stop(plan.sites[0]));
    }),
    scenario("chaos", 7, CHAOS, Plan::add_chaos),
];

impl Plan {
    pub(crate) fn of(scenario: &Scenario, seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut sites: Vec<usize> = (0..scenario.size).collect();
        sites.shuffle(&mut rng);
        let begin = FORMED + rng.random_range(Duration::ZERO..Duration::from_secs(1));
        let mut plan = Self {
            items: 60,
            begin,
            end: Duration::ZERO,
            faults: Vec::new(),
            clock_errors: vec![Duration::ZERO; scenario.size],
            rng,
            sites,
            unused: 0,
        };
        (scenario.faults)(&mut plan);
        let last = plan.faults.iter().map(|(at, _)| *at).max();
        plan.end = last.unwrap_or_default() + SETTLED;
        if plan.begin > Duration::ZERO {
            for place in 0..scenario.size - plan.unused {
                let at = Duration::from_millis(plan.below(100));
                plan.faults.push((at, Fault::Start(plan.sites[place])));
            }
        }
        plan
    }

    /// Adds a fault `at` milliseconds after the measurement begins.
    fn add(&mut self, at: u64, fault: Fault) {
        self.faults
            .push((self.begin + Duration::from_millis(at), fault));
    }

    /// Returns a random number below a limit.
    fn below(&mut self, limit: u64) -> u64 {
        self.rng.random_range(0..limit)
    }

    /// Sets the clock of a site an hour behind the others, so that its claims look older.
    fn slow_clock(&mut self, place: usize) {
        self.clock_errors.fill(HOUR);
        self.clock_errors[self.sites[place]] = Duration::ZERO;
    }

    fn freeze(&mut self, times: f64) {
        self.add(0, Fault::Freeze(self.sites[0], DETECTION.mul_f64(times)));
    }

    /// Cuts off `count` nodes from the others. Returns the time at which the network is repaired,
    /// in milliseconds after the measurement begins.
    fn split(&mut self, count: usize) -> u64 {
        self.add(0, Fault::Split(self.sites[..count].to_vec()));
        let end = 15_000 + self.below(1_000);
        self.add(end, Fault::Heal);
        end
    }

    fn start_within(&mut self, limit: u64) {
        self.begin = Duration::ZERO;
        for site in self.sites.clone() {
            let at = self.below(limit);
            self.add(at, Fault::Start(site));
        }
    }

    /// Adds up to 24 random faults.
    fn add_chaos(&mut self) {
        let size = self.sites.len();
        let (mut at, mut cut_until) = (0, 0);
        let mut busy_until = vec![0; size];
        for _ in 0..24 {
            let site = self.rng.random_range(0..size);
            let is_free = busy_until[site] <= at;
            let is_whole = cut_until < at;
            match self.below(10) {
                0 | 1 if is_free => {
                    let back = at + 3_000 + self.below(7_000);
                    self.add(at, Fault::Kill(site));
                    self.add(back, Fault::Start(site));
                    busy_until[site] = back + 12_000;
                }
                2 | 3 if is_free => {
                    self.add(at, Fault::Stop(site));
                    self.add(at + 25_000, Fault::Start(site));
                    busy_until[site] = at + 37_000;
                }
                4 if is_free => {
                    let time = 500 + self.below(15_500);
                    self.add(at, Fault::Freeze(site, Duration::from_millis(time)));
                    busy_until[site] = at + time + 1_000;
                }
                kind @ 5..=8 if is_whole => {
                    let other = (site + 1) % size;
                    let fault = match kind {
                        7 => Fault::Mute(site),
                        8 => Fault::CutPair(site, other),
                        _ => {
                            let count = self.rng.random_range(1..=size / 2);
                            Fault::Split((0..count).map(|next| (site + next) % size).collect())
                        }
                    };
                    self.add(at, fault);
                    cut_until = at + 1_000 + self.below(19_000);
                    self.add(cut_until, Fault::Heal);
                }
                _ => {}
            }
            let is_soon = self.below(4) == 0;
            at += self.below(if is_soon { 300 } else { 15_000 });
        }
    }
}
