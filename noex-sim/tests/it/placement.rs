//! Distributed supervisors in each scenario, with a few seeds. The command `noex-sim placement`
//! uses more seeds.

use noex_sim::placement::{Defect, Run, SCENARIOS, Scenario, table};

const SEEDS: u64 = 8;

/// The number of seeds for clusters of 20 nodes, which take ten times as long.
const SEEDS_OF_MANY: u64 = 2;

fn scenario(name: &str) -> &'static Scenario {
    let scenario = SCENARIOS.iter().find(|scenario| scenario.name == name);
    scenario.expect("the scenario exists")
}

#[track_caller]
fn assert_caught(name: &str, defect: Defect, invariant: &str) {
    let mut runs = (1..=SEEDS).map(|seed| Run::new(scenario(name), seed).with(defect).run());
    let is_caught = runs.any(|outcome| {
        let mut violations = outcome.violations.iter();
        violations.any(|violation| violation.invariant == invariant)
    });
    assert!(is_caught, "{defect:?} is not noticed");
}

#[test]
#[ignore = "takes long: simulates each scenario several times"]
fn all_goals_are_met() {
    for scenario in SCENARIOS {
        let is_large = scenario.size >= 20;
        let seeds = if is_large { SEEDS_OF_MANY } else { SEEDS };
        let outcome = table::measure(scenario, seeds);
        let is_met = table::is_met(&scenario.goal, &outcome);
        assert!(is_met, "{}: {outcome:#?}", scenario.name);
    }
}

#[test]
fn nodes_without_ranks_are_caught() {
    assert_caught(
        "split-2-of-5",
        Defect::NoRank,
        "the copy in the larger part survives",
    );
}

#[test]
fn claims_before_the_initial_sync_are_caught() {
    assert_caught(
        "join",
        Defect::NoInitialSync,
        "no running item is restarted needlessly",
    );
}

#[test]
fn a_host_that_keeps_the_items_that_it_lost_is_caught() {
    assert_caught(
        "split-1-of-3",
        Defect::IgnoredLoss,
        "each item has one copy at the end",
    );
}

#[test]
fn a_host_that_ignores_the_end_of_its_servers_is_caught() {
    assert_caught(
        "stop-in-back-off",
        Defect::IgnoredEnd,
        "an item has a copy again in time",
    );
}

/// Regression test: with these seeds, a node that had been frozen asked an unreachable or dead node
/// for its claims.
#[test]
fn claims_are_fetched_from_another_node_if_the_first_one_does_not_answer() {
    for seed in [29, 311] {
        let outcome = Run::new(scenario("chaos"), seed).run();
        assert!(outcome.violations.is_empty(), "{outcome:#?}");
    }
}
