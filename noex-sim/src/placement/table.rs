//! The table of goals and measured values.

use std::num::NonZero;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use super::run::{Outcome, Run};
use super::scenarios::{Goal, Scenario};

/// Executes scenarios with this many seeds each, and prints the table. Returns `true` if all goals
/// are met.
#[must_use]
pub fn print(scenarios: &'static [Scenario], seeds: u64) -> bool {
    println!(
        "| scenario | nodes | no copy, s | two copies, s | calls wait, s | load difference \
         | starts per run | |"
    );
    println!("|---|---|---|---|---|---|---|---|");
    let rows = scenarios.iter().map(|scenario| print_row(scenario, seeds));
    rows.fold(true, |all, is_met| all & is_met)
}

fn print_row(scenario: &'static Scenario, seeds: u64) -> bool {
    let outcome = measure(scenario, seeds);
    let Scenario {
        name, size, goal, ..
    } = scenario;
    let time = |measured: Duration, goal: u64| {
        let goal = Duration::from_millis(goal).as_secs_f64();
        format!("{:.2} ≤ {goal:.2}", measured.as_secs_f64())
    };
    let is_met = is_met(goal, &outcome);
    println!(
        "| {name} | {size} | {} | {} | {} | {} ≤ {} | {:.1} | {} |",
        time(outcome.absence, goal.absence),
        time(outcome.duplicates, goal.duplicates),
        time(outcome.wait, goal.wait),
        outcome.imbalance,
        goal.imbalance,
        outcome.starts as f64 / seeds as f64,
        if is_met { "" } else { "**missed**" }
    );
    is_met
}

/// Executes a scenario with this many seeds on all available cores. Prints the violations, and the
/// commands that repeat their runs.
///
/// # Panics
/// If a run panics.
#[must_use]
pub fn measure(scenario: &'static Scenario, seeds: u64) -> Outcome {
    let next = AtomicU64::new(1);
    let threads = thread::available_parallelism().map_or(1, NonZero::get);
    thread::scope(|scope| {
        let work = || run_all(scenario, seeds, &next);
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let mut all = Outcome::default();
        for thread in threads {
            all.merge(thread.join().expect("no run panics"));
        }
        all
    })
}

/// Executes the runs that no other thread has begun, until none is left.
fn run_all(scenario: &'static Scenario, seeds: u64, next: &AtomicU64) -> Outcome {
    let mut all = Outcome::default();
    loop {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if seed > seeds {
            return all;
        }
        let run = Run::new(scenario, seed);
        let outcome = run.run();
        for violation in &outcome.violations {
            eprintln!("violation {violation}\nto repeat this run: {run}");
        }
        if outcome.violations.is_empty() && !is_met(&scenario.goal, &outcome) {
            eprintln!("goal missed: {run}");
        }
        all.merge(outcome);
    }
}

/// Returns `true` if the goals are met, and no invariant is violated.
#[must_use]
pub fn is_met(goal: &Goal, outcome: &Outcome) -> bool {
    let is_within = |measured: Duration, goal: u64| measured <= Duration::from_millis(goal);
    outcome.violations.is_empty()
        && is_within(outcome.absence, goal.absence)
        && is_within(outcome.duplicates, goal.duplicates)
        && is_within(outcome.wait, goal.wait)
        && outcome.imbalance <= goal.imbalance
}
