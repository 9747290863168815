//! The search finds each mistake with its defaults, and blames no right program.
//!
//! `NOEX_TEST_SEEDS=0..20` chooses the first seeds, and `NOEX_EXPLORE_RUNS=10000` the number of
//! runs.

use std::time::Duration;

use noex::testing::{Explore, Fault, explore};
use noex_testkit::seeds;

use crate::explore::programs::{clients, handlers, races, results, steps};
use crate::explore::world::{World, failure_of};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_hours(1);

/// A test suite has no time for the default number of runs of each right program.
const RIGHT_RUNS: usize = 12;

struct Program {
    name: &'static str,
    /// Takes whether the program has its mistake, and the time between its events.
    search: fn(bool, Duration) -> Explore<'static>,
    /// A part of the story that points to the mistake.
    clue: &'static str,
}

macro_rules! programs {
    ($($file:ident::$name:ident: $clue:literal,)*) => {
        const PROGRAMS: &[Program] = &[$(Program {
            name: stringify!($name),
            search: |is_wrong, gap| {
                let world = move || World::new(is_wrong, gap);
                explore(world, $file::$name::host, $file::$name::scenario)
            },
            clue: $clue,
        }),*];
    };
}

programs! {
    steps::step_without_id: "returns 6",
    steps::new_key_in_each_attempt: "attempt 2 begins",
    steps::two_requests_under_one_id: "request \"refund\"",
    steps::branch_outside_of_a_step: "step \"invoice\"",
    steps::owner_read_outside_of_a_step: "request \"receipt 6\"",
    steps::refusal_as_an_error: "checkout of order 1 is parked",
    steps::request_that_lands_late: "request \"upload\"",
    results::webhook_before_the_result: "webhook",
    results::gave_up_in_time: "Err(GaveUp(",
    results::gave_up_after_attempts: "Err(GaveUp(",
    results::cancel_taken_for_done: "cancel; cancels send",
    races::timer_overtakes_payment: "expire, timer \"expiry\"",
    races::late_message_creates_again: "init: it is created again",
    races::timer_rings_late: "timer \"end\"",
    races::two_senders: "the message from shop 1",
    handlers::plain_cast: "sends a plain cast to counter",
    handlers::commit_halfway: "commits before its end",
    handlers::task_for_work_that_must_happen: "spawns a task",
    handlers::plain_timer: "sets a plain timer",
    handlers::work_left_to_continue: "leaves work to `#[continue_]`",
    handlers::call_in_a_handler: "increase(by: 1)",
    handlers::request_in_a_handler: "crashes",
    handlers::change_through_a_shared_reference: "visit_shared",
    handlers::state_in_a_skipped_field: "visit_skipped",
    handlers::series_comes_back: "continue; sets timer \"bill\"",
    clients::order_of_two_clients: "open",
    clients::message_after_the_transaction: "the commit of a transaction",
    clients::repeat_without_an_id: "toggle",
}

fn find_each_mistake(gap: Duration) {
    let mut missed = Vec::new();
    for Program { name, search, clue } in PROGRAMS {
        for seed in seeds(1..2) {
            let report = failure_of(search(true, gap).seed(seed)).unwrap_or_default();
            let first_words = report.split(':').next().unwrap();
            println!("{name}, seed {seed}: {first_words}");
            let is_told = report.contains(clue) && report.contains("To repeat only this run");
            // A handler and its continuation only get a commit each after another fault.
            let is_least = report.contains("One fault is") || *name == "work_left_to_continue";
            if !is_told || !is_least || report.lines().count() > 40 {
                missed.push(format!("{name}, seed {seed}: {report}"));
            }
        }
    }
    assert!(missed.is_empty(), "{}", missed.join("\n\n"));
}

fn blame_no_right_program(gap: Duration, hosts: usize) {
    let mut blamed = Vec::new();
    for Program { name, search, .. } in PROGRAMS {
        for seed in seeds(1..2) {
            let search = search(false, gap).seed(seed).hosts(hosts);
            if let Some(report) = failure_of(search.runs(RIGHT_RUNS / hosts)) {
                blamed.push(format!("{name}, seed {seed}: {report}"));
            }
        }
    }
    assert!(blamed.is_empty(), "{}", blamed.join("\n\n"));
}

#[test]
fn contract_c85_each_mistake_is_found_with_events_a_second_apart() {
    find_each_mistake(SECOND);
}

#[test]
#[ignore = "takes long: hundreds of clusters"]
fn contract_c85_each_mistake_is_found_with_events_an_hour_apart() {
    find_each_mistake(HOUR);
}

#[test]
#[ignore = "takes long: hundreds of clusters"]
fn contract_c85_no_right_program_is_blamed_with_events_a_second_apart() {
    blame_no_right_program(SECOND, 1);
}

#[test]
#[ignore = "takes long: hundreds of clusters"]
fn no_right_program_is_blamed_with_events_an_hour_apart() {
    blame_no_right_program(HOUR, 1);
}

#[test]
#[ignore = "takes long: hundreds of clusters"]
fn no_right_program_is_blamed_on_three_hosts() {
    blame_no_right_program(SECOND, 3);
}

/// Some of these scenarios read with a call that takes `&mut self`, which counts as a blind spot.
#[test]
#[ignore = "takes long: hundreds of clusters"]
fn a_search_of_all_servers_finds_each_durable_mistake_and_blames_no_right_program() {
    let mut wrong = Vec::new();
    for Program { name, search, .. } in PROGRAMS {
        let search = |is_wrong| {
            search(is_wrong, SECOND)
                .faults(Fault::COMMON)
                .allow_blind_spots()
        };
        if failure_of(search(true)).is_none() {
            wrong.push(format!("{name} is not found"));
        }
        wrong.extend(
            failure_of(search(false).runs(RIGHT_RUNS)).map(|report| format!("{name}: {report}")),
        );
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

#[tokio::test]
async fn contract_c85_a_delayed_message_is_not_overtaken_by_the_next_one_of_its_sender() {
    use races::one_sender::{host, scenario};
    let world = || World::new(false, SECOND);
    let explored = explore(world, host, scenario).runs(60).await.to_string();
    assert!(!explored.contains(" 0 delays"), "{explored}");
}

/// A frozen host passes on the first attempt of `erase` after another host has handled its repeat.
#[tokio::test]
#[ignore = "takes long: twenty runs of a search with three hosts"]
async fn a_late_attempt_of_a_deletion_does_not_create_the_entity_again() {
    use races::late_message_creates_again::{host, scenario};
    let world = || World::new(false, SECOND);
    explore(world, host, scenario)
        .hosts(3)
        .seed(1)
        .runs(20)
        .await;
}
