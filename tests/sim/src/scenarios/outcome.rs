//! `Outcome`: the measured values and the violations of a run.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::invariants::Violation;
use crate::tally::Tally;
use crate::time::At;
use crate::truth::{EventKind, InstanceIndex, LogEntry};
use crate::world::World;

/// After the last repair, all nodes must have the same view within this time.
const RECOVERY: Duration = Duration::from_secs(120);

/// The measured values and the violations of a run.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Outcome {
    /// The measured values, by name.
    pub figures: BTreeMap<&'static str, Vec<f64>>,
    /// The violations of invariants.
    pub violations: Vec<Violation>,
    /// The number of handled events.
    pub events: u64,
    /// The messages that all nodes have sent.
    pub tally: Tally,
}

impl Outcome {
    /// Adds a measured value.
    pub fn add(&mut self, name: &'static str, figure: f64) {
        self.figures.entry(name).or_default().push(figure);
    }

    /// Adds the results of another run.
    pub fn merge(&mut self, other: Self) {
        for (name, figures) in other.figures {
            self.figures.entry(name).or_default().extend(figures);
        }
        self.violations.extend(other.violations);
        self.events += other.events;
        self.tally.merge(&other.tally);
    }

    /// Adds one value for each live node: the seconds from `since` until it reported `about` as
    /// down.
    pub(crate) fn add_downs(
        &mut self,
        name: &'static str,
        world: &World,
        about: InstanceIndex,
        since: At,
    ) {
        let is_down =
            |entry: &&LogEntry| entry.about == about && matches!(entry.kind, EventKind::Down(_));
        let living = world.live_instances();
        let downs: Vec<&LogEntry> = world.log.iter().filter(is_down).collect();
        for instance in living {
            let entry = downs.iter().find(|entry| entry.to == instance);
            self.add(
                name,
                entry.map_or(f64::INFINITY, |entry| seconds(entry.at - since)),
            );
        }
    }

    /// Adds one value for each report that `about` is down: the seconds since the first such
    /// report.
    pub(crate) fn add_spread(&mut self, name: &'static str, world: &World, about: InstanceIndex) {
        let is_down =
            |entry: &&LogEntry| entry.about == about && matches!(entry.kind, EventKind::Down(_));
        let downs: Vec<At> = world
            .log
            .iter()
            .filter(is_down)
            .map(|entry| entry.at)
            .collect();
        let first = downs.iter().min().copied().unwrap_or_default();
        for at in downs {
            self.add(name, seconds(at - first));
        }
    }

    /// Adds how many times a live node reported that another live node is down.
    pub(crate) fn add_false_downs(&mut self, name: &'static str, world: &World) {
        let is_false = |entry: &&LogEntry| {
            matches!(entry.kind, EventKind::Down(_))
                && !world.truth.is_over(entry.about)
                && !world.truth.is_over(entry.to)
        };
        let count = world.log.iter().filter(is_false).count();
        self.add(name, count_of(count));
    }

    /// Ends a run: repairs all faults, and checks that all nodes reach the same view.
    pub(crate) fn end(mut self, mut world: World) -> Self {
        world.heal();
        if world.run_until_one_view(RECOVERY).is_some() {
            // Let more time pass, to check that the view stays the same.
            world.run_for(Duration::from_secs(5));
        }
        world.check_views();
        self.violations.append(&mut world.violations);
        self.events += world.events;
        self.tally.merge(&world.tally);
        self
    }
}

pub(crate) fn seconds(duration: Duration) -> f64 {
    duration.as_secs_f64()
}

/// Converts a count to a measured value.
#[expect(clippy::cast_precision_loss, reason = "counts are far below 2^52")]
pub(crate) const fn count_of(count: usize) -> f64 {
    count as f64
}
