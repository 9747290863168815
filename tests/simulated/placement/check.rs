//! Runs a scenario with its seeds, and reports the runs that fail.

use std::ops::Range;
use std::time::Duration;

use noex_testkit::{SEEDS, seeds};

use crate::history::{RunHistory, Span};
use crate::invariants::{Violation, violations};
use crate::plan::{Plan, millis};
use crate::world;

/// The longest times that a scenario allows, in milliseconds. The longest delay of a message is
/// added to each, unless it is 0.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Goal {
    /// How long a child has no copy in a part of the cluster.
    pub(crate) absence: u64,
    /// How long a child has two copies in one part.
    pub(crate) duplicates: u64,
    /// How long it takes from the beginning of a node's stop until its children run elsewhere.
    pub(crate) handover: u64,
}

/// Checks a scenario on `size` sites with one seed.
pub(crate) fn check(size: usize, goal: Goal, scenario: impl Fn(&mut Plan)) {
    check_seeds(0..1, size, goal, scenario);
}

pub(crate) fn check_seeds(
    default: Range<u64>,
    size: usize,
    goal: Goal,
    scenario: impl Fn(&mut Plan),
) {
    let mut failed = Vec::new();
    for seed in seeds(default) {
        let mut plan = Plan::new(size, seed);
        scenario(&mut plan);
        print!("seed {seed}, delay {:?}:", plan.delay);
        let history = world::run(&plan);
        let spans = history.spans(plan.begin);
        let mut violations = violations(&history, &spans);
        violations.extend(missed_goals(goal, &plan, &history, &spans));
        if !violations.is_empty() {
            print_failure(plan, &history, &violations);
            failed.push(seed);
        }
    }
    assert!(failed.is_empty(), "set {SEEDS} to one of {failed:?}");
}

fn missed_goals(goal: Goal, plan: &Plan, history: &RunHistory, spans: &[Span]) -> Vec<Violation> {
    let lengths = |is_absent| -> Vec<(usize, Duration)> {
        let spans = spans.iter().filter(|span| span.is_absent == is_absent);
        spans
            .map(|span| (span.child, span.until - span.since))
            .collect()
    };
    let mut missed = Vec::new();
    for (name, times, goal) in [
        ("absence", lengths(true), goal.absence),
        ("duplicates", lengths(false), goal.duplicates),
        ("handover", history.handovers(), goal.handover),
    ] {
        let longest = times.into_iter().max_by_key(|(_, time)| *time);
        let (child, time) = longest.unwrap_or_default();
        let limit = millis(goal) + plan.delay * u32::from(goal > 0);
        print!(" {name} {time:?}");
        if time > limit {
            missed.push((format!("{name} exceeds {limit:?}"), Some(child)));
        }
    }
    println!();
    missed
}

fn print_failure(mut plan: Plan, history: &RunHistory, violations: &[Violation]) {
    println!("  a silent node is down after {:?}", plan.detection_time);
    plan.faults.sort_by_key(|(at, _)| *at);
    for (at, fault) in &plan.faults {
        println!("  {at:?} {fault:?}");
    }
    for (text, child) in violations {
        println!("  FAILED: {text}");
        for copy in child.iter().flat_map(|child| history.copies_of(*child)) {
            let child = copy.child;
            let site = copy.site;
            let reason = &copy.reason;
            let time = copy.started..copy.ended.min(history.end);
            println!("    child {child} on {site} {time:?}: {reason:?}");
        }
    }
}
