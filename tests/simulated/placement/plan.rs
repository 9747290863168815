//! `Plan`, the faults of one run.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

/// The name of a site, and of the nodes that run on it.
pub(crate) type Site = &'static str;

const SITES: &str = "abcdefghijklmnopqrst";

/// Within this time after the last fault, the nodes have balanced their children. They begin after
/// 30 s without a change of the nodes.
const BALANCED: Duration = Duration::from_secs(45);

pub(crate) const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// A fault, or a repair.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fault {
    /// Starts a node and its supervisor.
    Start(Site),
    Stop(Site),
    /// Begins to stop a node, and kills it after this time.
    KillWhileStopping(Site, Duration),
    Kill(Site),
    PowerOff(Site),
    Freeze(Site, Duration),
    /// Crashes the children that run on a site.
    Crash(Site),
    /// Stops the messages from the first site of each pair to the second one.
    Cut(Vec<(Site, Site)>),
    Heal,
    /// Makes each message take this time, until the network is healed.
    Slow(Duration),
}

#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    /// All sites, in a random order.
    pub(crate) sites: Vec<Site>,
    /// How far the wall clock of each site is ahead.
    pub(crate) clocks: BTreeMap<Site, Duration>,
    /// The longest delay of a message.
    pub(crate) delay: Duration,
    pub(crate) detection_time: Duration,
    /// When the cluster has formed, and the measurement begins.
    pub(crate) begin: Duration,
    pub(crate) faults: Vec<(Duration, Fault)>,
    rng: StdRng,
}

impl Plan {
    /// Creates a plan in which all nodes start at about the same time.
    pub(crate) fn new(size: usize, seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut sites: Vec<Site> = (0..size).map(|index| &SITES[index..=index]).collect();
        sites.shuffle(&mut rng);
        let clock = |site: &Site| (*site, Duration::from_secs(rng.random_range(600..3_600)));
        let mut plan = Self {
            seed,
            clocks: sites.iter().map(clock).collect(),
            sites,
            delay: millis([3, 20, 60][rng.random_range(0..3)]),
            detection_time: millis(rng.random_range(4_000..5_000)),
            begin: Duration::ZERO,
            faults: Vec::new(),
            rng,
        };
        plan.start_within(100);
        plan.begin = millis(35_000 + plan.below(1_000));
        plan
    }

    /// Adds a fault, `at` milliseconds after the measurement begins.
    pub(crate) fn add(&mut self, at: u64, fault: Fault) {
        self.faults.push((self.begin + millis(at), fault));
    }

    pub(crate) fn below(&mut self, limit: u64) -> u64 {
        self.rng.random_range(0..limit)
    }

    /// Returns a random time within a handover, which takes about four messages in a row.
    pub(crate) fn within_handover(&mut self) -> u64 {
        self.below(4 * u64::try_from(self.delay.as_millis()).unwrap())
    }

    /// Starts all nodes within `limit` milliseconds, and measures from the start.
    pub(crate) fn start_within(&mut self, limit: u64) {
        self.begin = Duration::ZERO;
        self.faults = Vec::new();
        for site in self.sites.clone() {
            let at = self.below(limit);
            self.add(at, Fault::Start(site));
        }
    }

    /// Gives a site the slowest clock, so that its claims look older than they are.
    pub(crate) fn slow_clock(&mut self, site: Site) {
        self.clocks.insert(site, Duration::ZERO);
    }

    /// Starts the node of a site, which has a slow clock, only when the measurement begins.
    pub(crate) fn join(&mut self, site: Site) {
        self.faults
            .retain(|(_, fault)| *fault != Fault::Start(site));
        self.slow_clock(site);
        self.add(0, Fault::Start(site));
    }

    /// Cuts off the first `count` sites. Returns when the network is healed.
    pub(crate) fn split(&mut self, count: usize) -> u64 {
        self.add(0, self.cut_off(&self.sites[..count]));
        let end = 15_000 + self.below(1_000);
        self.add(end, Fault::Heal);
        end
    }

    /// Adds up to 24 random faults.
    pub(crate) fn chaos(&mut self) {
        let mut at = 0;
        let mut cut_until = 0;
        let mut busy_until = BTreeMap::new();
        for _ in 0..24 {
            self.sites.shuffle(&mut self.rng);
            let site = self.sites[0];
            let is_free = busy_until.get(site).is_none_or(|until| *until <= at);
            match self.below(10) {
                0 | 1 if is_free => {
                    let back = at + 3_000 + self.below(7_000);
                    self.add(at, Fault::Kill(site));
                    self.add(back, Fault::Start(site));
                    busy_until.insert(site, back + 12_000);
                }
                2 | 3 if is_free => {
                    self.add(at, Fault::Stop(site));
                    self.add(at + 25_000, Fault::Start(site));
                    busy_until.insert(site, at + 37_000);
                }
                4 if is_free => {
                    let time = 500 + self.below(15_500);
                    self.add(at, Fault::Freeze(site, millis(time)));
                    busy_until.insert(site, at + time + 1_000);
                }
                kind @ 5..=8 if cut_until < at => {
                    let count = self.rng.random_range(1..=self.sites.len() / 2);
                    let fault = match kind {
                        7 => self.mute(site),
                        8 => cut_between(site, self.sites[1]),
                        _ => self.cut_off(&self.sites[..count]),
                    };
                    self.add(at, fault);
                    cut_until = at + 1_000 + self.below(19_000);
                    self.add(cut_until, Fault::Heal);
                    let postponed = self.postpone_starts(at, cut_until + 1).into_iter();
                    busy_until.extend(postponed.map(|site| (site, cut_until + 12_000)));
                }
                _ => {}
            }
            let is_soon = self.below(4) == 0;
            at += self.below(if is_soon { 300 } else { 15_000 });
        }
    }

    /// Returns the fault that separates these sites from the others.
    pub(crate) fn cut_off(&self, part: &[Site]) -> Fault {
        self.cut(|from, to| part.contains(&from) != part.contains(&to))
    }

    /// Returns the fault that lets a site receive, but not send.
    pub(crate) fn mute(&self, site: Site) -> Fault {
        self.cut(|from, to| from == site && to != site)
    }

    pub(crate) fn end(&self) -> Duration {
        let end = |(at, fault): &(Duration, Fault)| match fault {
            Fault::Freeze(_, time) => *at + *time,
            _ => *at,
        };
        self.faults.iter().map(end).max().unwrap() + BALANCED
    }

    /// Moves the starts that are planned during a cut to its end, and returns their sites. The test
    /// cluster only cuts nodes that run, so these nodes would connect both sides for a moment.
    fn postpone_starts(&mut self, since: u64, until: u64) -> Vec<Site> {
        let cut = self.begin + millis(since)..self.begin + millis(until);
        let mut sites = Vec::new();
        for (at, fault) in self.faults.iter_mut().filter(|(at, _)| cut.contains(at)) {
            if let Fault::Start(site) = fault {
                *at = cut.end;
                sites.push(*site);
            }
        }
        sites
    }

    fn cut(&self, is_cut: impl Fn(Site, Site) -> bool) -> Fault {
        let sites = || self.sites.iter().copied();
        let pairs = sites().flat_map(|from| sites().map(move |to| (from, to)));
        Fault::Cut(pairs.filter(|(from, to)| is_cut(from, to)).collect())
    }
}

/// Returns the fault that separates two sites, which still reach all others.
pub(crate) fn cut_between(one: Site, other: Site) -> Fault {
    Fault::Cut(vec![(one, other), (other, one)])
}
