//! Checks that the simulator detects a broken membership machine. Each injected fault must violate
//! an invariant in runs that pass without the fault.

use std::collections::BTreeSet;
use std::time::Duration;

use noex_cluster::sim::InjectedFault;
use noex_sim::scenarios::{Outcome, Run, Scenario};

const LIVES: &str = "no live node is reported down";
const VIEW: &str = "all nodes have the same view at the end";

/// Runs a scenario with three seeds. The clusters are small enough for a debug build.
fn outcome(scenario: Scenario, size: usize, fault: InjectedFault) -> Outcome {
    let mut all = Outcome::default();
    for seed in 1..=3 {
        let run = Run::new(scenario, size, seed).lasting(Duration::from_secs(120));
        all.merge(run.broken(fault).run());
    }
    all
}

/// Returns the names of the violated invariants.
fn findings(scenario: Scenario, size: usize, fault: InjectedFault) -> BTreeSet<&'static str> {
    let violations = outcome(scenario, size, fault).violations.into_iter();
    violations.map(|violation| violation.invariant).collect()
}

#[track_caller]
fn assert_caught(scenario: Scenario, size: usize, fault: InjectedFault, invariant: &str) {
    let [sound, broken] = std::thread::scope(|scope| {
        let start = |fault| scope.spawn(move || findings(scenario, size, fault));
        let runs = [InjectedFault::None, fault].map(start);
        runs.map(|run| run.join().expect("a run does not panic"))
    });
    assert!(sound.is_empty(), "violated without a fault: {sound:?}");
    assert_eq!(broken, BTreeSet::from([invariant]), "{fault:?}");
}

#[test]
#[ignore = "takes long: simulates large clusters"]
fn a_node_that_does_not_refute_is_caught() {
    assert_caught(
        Scenario::LongPauses,
        30,
        InjectedFault::SkipRefutation,
        LIVES,
    );
}

#[test]
fn a_node_that_reuses_its_incarnation_is_caught() {
    assert_caught(
        Scenario::Split(50),
        10,
        InjectedFault::ReuseIncarnation,
        LIVES,
    );
}

#[test]
#[ignore = "takes long: simulates large clusters"]
fn a_verdict_by_one_vote_is_caught() {
    assert_caught(Scenario::Deaf, 60, InjectedFault::OneVote, LIVES);
}

#[test]
fn downs_that_are_merged_as_facts_are_caught() {
    assert_caught(Scenario::Split(30), 10, InjectedFault::MergeDowns, LIVES);
}

#[test]
fn a_node_that_takes_its_own_pause_for_silence_is_caught() {
    assert_caught(Scenario::Suspension, 10, InjectedFault::IgnoreResume, LIVES);
}

#[test]
#[ignore = "takes long: simulates large clusters"]
fn votes_that_are_not_passed_on_are_caught() {
    // This needs a large cluster: in a small one, most nodes receive the votes directly from the
    // voters.
    assert_caught(Scenario::Deaf, 100, InjectedFault::RelayNothing, LIVES);
}

#[test]
fn lost_members_that_are_not_searched_for_are_caught() {
    assert_caught(Scenario::Split(50), 10, InjectedFault::SkipSearch, VIEW);
}
