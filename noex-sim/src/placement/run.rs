//! `Run`: one run of a scenario, and what was measured.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use noex_placement::sim::ItemId;

use super::copies::Span;
use super::defect::Defect;
use super::event::Event;
use super::invariants::Record;
use super::scenarios::{Plan, Scenario};
use super::world::World;
use crate::invariants::Violation;
use crate::time::At;

/// One run of a scenario.
#[derive(Debug, Clone, Copy)]
pub struct Run {
    scenario: &'static Scenario,
    seed: u64,
    defect: Defect,
    is_traced: bool,
}

/// What was measured in one or more runs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outcome {
    /// The longest time in which an item had no copy.
    pub absence: Duration,
    /// The longest time in which an item had two copies that could reach each other.
    pub duplicates: Duration,
    /// The longest time in which callers had to wait for an item that was handed over.
    pub wait: Duration,
    /// The highest minus the lowest number of items on a node, at the end of the run.
    pub imbalance: usize,
    /// The number of servers that were started after the cluster had formed.
    pub starts: usize,
    /// The number of copies that were stopped because they conflicted with another copy.
    pub conflicts: usize,
    /// The violated rules.
    pub violations: Vec<Violation>,
}

impl Run {
    /// Creates a run without a defect.
    #[must_use]
    pub const fn new(scenario: &'static Scenario, seed: u64) -> Self {
        Self {
            scenario,
            seed,
            defect: Defect::None,
            is_traced: false,
        }
    }

    /// Adds a deliberate mistake to the simulated nodes.
    #[must_use]
    pub const fn with(self, defect: Defect) -> Self {
        Self { defect, ..self }
    }

    /// Makes the run print its events.
    #[must_use]
    pub const fn traced(self) -> Self {
        Self {
            is_traced: true,
            ..self
        }
    }

    /// Executes the run.
    #[must_use]
    pub fn run(&self) -> Outcome {
        let plan = Plan::of(self.scenario, self.seed);
        let mut world = World::new(plan.items, self.seed, self.defect);
        world.is_traced = self.is_traced;
        world.clock_errors.clone_from(&plan.clock_errors);
        for (at, fault) in plan.faults {
            world.after(at, Event::Fault(fault));
        }
        world.run_until(At::START + plan.begin);
        let started = world.copies.all.len();
        world.waits.clear();
        world.run_until(At::START + plan.end);
        outcome(&world, At::START + plan.begin, started)
    }
}

fn outcome(world: &World, begin: At, started: usize) -> Outcome {
    let open = world.copies.open_spans(world.now);
    let spans = world.copies.spans.iter().cloned().chain(open);
    let spans: Vec<Span> = spans.filter(|span| span.until > begin).collect();
    let running = &world.copies.running;
    let count = |item: &ItemId| running.get(item).map_or(0, Vec::len);
    let live = (0..world.nodes.len()).filter(|node| world.nodes[*node].is_live());
    let live: Vec<usize> = live.collect();
    let holders = |node: &usize| (*node, world.nodes[*node].registry.item_holders());
    let record = Record {
        end: world.now,
        copies: &world.copies.all,
        counts: world
            .items
            .iter()
            .map(|item| (ItemId::clone(item), count(item)))
            .collect(),
        registries: live.iter().map(holders).collect(),
        conflicts: &world.conflicts,
        spans: &spans,
        faults: &world.faults,
    };
    let checked = world
        .invariants
        .iter()
        .map(|rule| (rule.name(), rule.check(&record)));
    let violations = checked.filter_map(|(name, result)| {
        let (at, what) = result.err()?;
        Some(Violation::new(name, at, what))
    });
    let longest = |count: usize| {
        let spans = spans.iter().filter(|span| span.count == count);
        spans
            .map(|span| span.until - span.since.max(begin))
            .max()
            .unwrap_or_default()
    };
    let mut loads: BTreeMap<usize, usize> = live.iter().map(|node| (*node, 0)).collect();
    for copy in running.values().flatten() {
        *loads.entry(world.copies.all[*copy].node).or_default() += 1;
    }
    let (most, fewest) = (loads.values().max(), loads.values().min());
    Outcome {
        absence: longest(0),
        duplicates: longest(2),
        wait: world.waits.iter().copied().max().unwrap_or_default(),
        imbalance: most.zip(fewest).map_or(0, |(most, fewest)| most - fewest),
        starts: world.copies.all.len() - started,
        conflicts: world.conflicts.len(),
        violations: violations.collect(),
    }
}

impl Outcome {
    /// Adds the results of another run.
    pub fn merge(&mut self, other: Self) {
        self.absence = self.absence.max(other.absence);
        self.duplicates = self.duplicates.max(other.duplicates);
        self.wait = self.wait.max(other.wait);
        self.imbalance = self.imbalance.max(other.imbalance);
        self.starts += other.starts;
        self.conflicts += other.conflicts;
        self.violations.extend(other.violations);
    }
}

impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, seed) = (self.scenario.name, self.seed);
        write!(
            f,
            "cargo run --release -p noex-sim -- placement --scenario {name} --seed {seed}"
        )
    }
}
