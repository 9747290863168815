//! `Row`: a row of the result table, with a scenario, a measurement and a goal.

use std::time::Duration;

use crate::balancer::Balancing;
use crate::goals::{
    Figures, Measured, balanced, closing_idle, crash_messages, deaf, false_downs, idle, join, kill,
    leave, observers, power_off, power_off_of_few, restarts, sound, split, spread,
};
use crate::scenarios::Scenario;

/// How many runs are executed for the result table, and how long they are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Plan {
    /// All seeds, and runs of the full length that the goals require.
    Full,
    /// The same rows with fewer seeds and shorter runs. Takes less than two minutes on two cores.
    Quick,
}

/// A row of the table.
#[derive(Debug)]
pub(crate) struct Row {
    pub what: &'static str,
    pub goal: &'static str,
    pub scenario: Scenario,
    pub sizes: &'static [usize],
    /// The largest cluster size in the quick plan.
    pub quick_max: usize,
    /// The length of a run in seconds, in the full and in the quick plan. Scenarios with a fixed
    /// length ignore it.
    pub lengths: (u64, u64),
    /// The factor by which this row multiplies the default number of seeds.
    pub times: u64,
    pub measure: fn(&Figures) -> Measured,
}

/// The number and the length of the runs for one cluster size.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sample {
    pub seeds: u64,
    pub length: Duration,
}

impl Row {
    /// Returns the cluster sizes of this plan.
    pub(crate) fn sizes(&self, plan: Plan) -> impl Iterator<Item = usize> + use<> {
        let largest = match plan {
            Plan::Full => usize::MAX,
            Plan::Quick => self.quick_max,
        };
        self.sizes
            .iter()
            .copied()
            .filter(move |size| *size <= largest)
    }

    /// Returns the number and the length of the runs for a cluster size.
    pub(crate) fn sample(&self, plan: Plan, size: usize) -> Sample {
        let (full, quick) = self.lengths;
        let sample = match plan {
            Plan::Full => Sample {
                seeds: if size > 1_000 { 1 } else { 10 },
                length: Duration::from_secs(full),
            },
            Plan::Quick => Sample {
                seeds: if size > 100 { 1 } else { 3 },
                length: Duration::from_secs(quick),
            },
        };
        Sample {
            seeds: self.times * sample.seeds,
            ..sample
        }
    }
}

const ALL: &[usize] = &[3, 10, 100, 1_000];
const LARGE: &[usize] = &[1_000];

const fn row(
    what: &'static str,
    goal: &'static str,
    scenario: Scenario,
    measure: fn(&Figures) -> Measured,
) -> Row {
    Row {
        what,
        goal,
        scenario,
        sizes: LARGE,
        quick_max: 1_000,
        lengths: (600, 60),
        times: 1,
        measure,
    }
}

impl Row {
    const fn at(self, sizes: &'static [usize]) -> Self {
        Self { sizes, ..self }
    }

    const fn quick_up_to(self, quick_max: usize) -> Self {
        Self { quick_max, ..self }
    }

    const fn with_many_seeds(self) -> Self {
        Self { times: 20, ..self }
    }

    const fn lasting(self, full: u64, quick: u64) -> Self {
        let lengths = (full, quick);
        Self { lengths, ..self }
    }
}

/// The run lengths in seconds for 100 nodes (`LONG`) and for 1,000 nodes (`LONG_OF_MANY`), which
/// equal 1,000 and 200 node-hours. With ten seeds and two loss rates (1 % and 5 %), each of the two
/// heartbeat settings is tested for 24,000 node-hours.
const LONG: u64 = 10 * 3_600;
const LONG_OF_MANY: u64 = 12 * 60;

/// All rows of the table.
pub(crate) const ROWS: &[Row] = &[
    row(
        "idle messages sent per node",
        "≤ 10/s, ≤ 2 KB/s",
        Scenario::Idle,
        idle,
    )
    .at(&[3, 10, 100, 1_000, 5_000]),
    row(
        "messages per node for one crash",
        "mean ≤ 40, max ≤ 60",
        Scenario::Endings,
        crash_messages,
    ),
    row(
        "power-off → down on all live nodes",
        "p50 ≤ 4.6 s, p99 ≤ 5.05 s, max ≤ 5.1 s, min ≥ 4 s",
        Scenario::Endings,
        power_off,
    ),
    row(
        "power-off → down, in small clusters",
        "max ≤ 5.1 s, min ≥ 4 s",
        Scenario::Endings,
        power_off_of_few,
    )
    .at(&[3, 10, 100]),
    row(
        "kill → down on all live nodes",
        "p50 ≤ 20 ms, p99 ≤ 100 ms",
        Scenario::Endings,
        kill,
    )
    .at(ALL),
    row(
        "leave → down on all live nodes",
        "p99 ≤ 20 ms",
        Scenario::Endings,
        leave,
    )
    .at(&[10, 100, 1_000]),
    row(
        "first → last node that reports a down, p99",
        "≤ 50 ms",
        Scenario::Endings,
        spread,
    )
    .at(ALL),
    row(
        "5 pairs without a connection for an hour",
        "0 downs",
        Scenario::BadPairs,
        false_downs,
    )
    .at(&[10, 100])
    .lasting(3_600, 900),
    row(
        "5 pairs blocked in one direction for an hour",
        "0 downs",
        Scenario::OneWay,
        false_downs,
    )
    .at(&[10, 100])
    .lasting(3_600, 900),
    row(
        "1 % with 80 % ingress loss",
        "0 downs, ≤ 2 × idle",
        Scenario::Deaf,
        deaf,
    )
    .at(&[100, 1_000]),
    row(
        "1 % paused for up to 0.6 × detection time",
        "0 downs",
        Scenario::ShortPauses,
        false_downs,
    )
    .at(&[100, 1_000]),
    row(
        "1 % paused for up to 0.76 × detection time",
        "0 downs",
        Scenario::LongPauses,
        false_downs,
    )
    .at(&[100, 1_000]),
    row(
        "all suspended, resumed over 3 s",
        "0 downs",
        Scenario::Suspension,
        false_downs,
    )
    .at(&[3, 10, 100]),
    row("split of 1 %", SPLIT, Scenario::Split(1), split).at(&[100, 1_000]),
    row("split of 3 %", SPLIT, Scenario::Split(3), split)
        .at(&[100, 1_000])
        .quick_up_to(100),
    row("split of 10 %", SPLIT, Scenario::Split(10), split)
        .at(&[10, 100, 1_000])
        .quick_up_to(100),
    row("split of 30 %", SPLIT, Scenario::Split(30), split)
        .at(&[10, 100, 1_000])
        .quick_up_to(100),
    row("split of 50 %", SPLIT, Scenario::Split(50), split)
        .at(&[10, 100, 1_000])
        .quick_up_to(100),
    row(
        "split of a third for 10 minutes",
        SPLIT,
        Scenario::LongSplit(33),
        split,
    )
    .at(&[3, 10, 100]),
    row(
        "split of 20 %, two observers each",
        SPLIT,
        Scenario::SparseSplit(20),
        split,
    )
    .at(&[5]),
    row(
        "power-off of a node and its observers",
        "≤ detection time + 2 intervals, 0 false downs",
        Scenario::Observers,
        observers,
    )
    .at(&[100, 1_000]),
    row(
        "rolling restart",
        "0 false downs, same view ≤ 1 s",
        Scenario::RollingRestart,
        restarts,
    )
    .at(&[100]),
    row(
        "all nodes start within 5 s, with 3 seeds",
        "≤ 10 s",
        Scenario::Join,
        join,
    )
    .at(&[10, 100, 1_000])
    .quick_up_to(100),
    row(
        "the seed is a round-robin balancer",
        MERGED,
        Scenario::Balanced(Balancing::RoundRobin),
        balanced,
    )
    .at(&[4, 10, 100]),
    row(
        "the seed is a random balancer",
        MERGED,
        Scenario::Balanced(Balancing::Random),
        balanced,
    )
    .at(&[4, 10, 100]),
    row(
        "the seed is a balancer that first pairs the nodes",
        MERGED,
        Scenario::Balanced(Balancing::Pairs),
        balanced,
    )
    .at(&[4, 10, 100]),
    row(
        "sessions lost while idle ones are closed",
        "0, no idle session left",
        Scenario::ClosingIdle,
        closing_idle,
    )
    .at(&[30, 100]),
    row(
        "all faults at random: violations",
        "none",
        Scenario::Chaos,
        sound,
    )
    .at(&[3, 10, 30])
    .with_many_seeds(),
    row("false downs at 1 % loss", "0", Scenario::Loss1, false_downs)
        .at(&[100])
        .lasting(LONG, 1_200),
    row("false downs at 1 % loss", "0", Scenario::Loss1, false_downs).lasting(LONG_OF_MANY, 60),
    row("false downs at 5 % loss", "0", Scenario::Loss5, false_downs)
        .at(&[100])
        .lasting(LONG, 1_200),
    row("false downs at 5 % loss", "0", Scenario::Loss5, false_downs).lasting(LONG_OF_MANY, 60),
    row(LOSS_1_SLOW, "0", Scenario::Loss1Slow, false_downs)
        .at(&[100])
        .lasting(LONG, 1_200),
    row(LOSS_1_SLOW, "0", Scenario::Loss1Slow, false_downs).lasting(LONG_OF_MANY, 60),
    row(LOSS_5_SLOW, "0", Scenario::Loss5Slow, false_downs)
        .at(&[100])
        .lasting(LONG, 1_200),
    row(LOSS_5_SLOW, "0", Scenario::Loss5Slow, false_downs).lasting(LONG_OF_MANY, 60),
];

const LOSS_1_SLOW: &str = "false downs at 1 % loss, 5 s × 3";
const LOSS_5_SLOW: &str = "false downs at 5 % loss, 5 s × 3";
const MERGED: &str = "one cluster ≤ 3 min, 0 false";
const SPLIT: &str = "stable ≤ detection time + 1 interval, healed ≤ 2 s";
