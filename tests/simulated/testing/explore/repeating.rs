//! The variables that repeat a run, or ask for more runs. Each test starts this program again.

use std::env;
use std::process::Command;
use std::time::Duration;

use noex::testing::explore;

use crate::explore::programs::steps::branch_outside_of_a_step::{host, scenario};
use crate::explore::world::World;

/// Lets the child run the version with the mistake.
const WRONG: &str = "EXPLORE_THE_WRONG_VERSION";

#[tokio::test]
async fn a_short_search() {
    let is_wrong = env::var_os(WRONG).is_some();
    let world = || World::new(is_wrong, Duration::from_secs(1));
    let runs = if is_wrong { 200 } else { 3 };
    explore(world, host, scenario).runs(runs).await;
}

/// Returns whether [`a_short_search`] passes, and its output.
fn search_with(variables: &[(&str, &str)]) -> (bool, String) {
    let output = Command::new(env::current_exe().unwrap())
        .args([
            "--exact",
            "explore::repeating::a_short_search",
            "--nocapture",
        ])
        .env_remove("NOEX_EXPLORE_RUNS")
        .envs(variables.iter().copied())
        .output()
        .unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8(text).unwrap())
}

fn story_in(output: &str) -> &str {
    let (_, rest) = output.split_once("One fault is enough").expect(output);
    rest.split_once("To repeat only").unwrap().0
}

#[test]
fn contract_c85_the_printed_value_repeats_the_run_in_another_process() {
    let (_, first) = search_with(&[(WRONG, "1")]);
    let (_, rest) = first.split_once("set NOEX_EXPLORE=").expect(&first);
    let value = rest.lines().next().unwrap();

    let (passes, again) = search_with(&[(WRONG, "1"), ("NOEX_EXPLORE", value)]);
    assert!(!passes && again.contains("this run fails"), "{again}");
    assert_eq!(story_in(&again), story_in(&first));

    let (passes, mended) = search_with(&[("NOEX_EXPLORE", value)]);
    assert!(passes && mended.contains("1 run"), "{mended}");
}

#[test]
fn a_variable_sets_the_number_of_runs() {
    let (passes, output) = search_with(&[("NOEX_EXPLORE_RUNS", " 7\r")]);
    assert!(passes && output.contains("7 runs found no"), "{output}");
}

#[test]
fn a_value_that_is_invalid_or_for_another_scenario_is_refused() {
    for (name, value, refusal) in [
        ("NOEX_EXPLORE_RUNS", "0", "must be a number above 0"),
        (
            "NOEX_EXPLORE",
            "7-after",
            "must be what a failure has printed",
        ),
        ("NOEX_EXPLORE", "7-ff.1.after.0", "does not have"),
    ] {
        let (passes, output) = search_with(&[(name, value)]);
        assert!(!passes && output.contains(refusal), "{output}");
    }
}
