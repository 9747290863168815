//! The search finds each mistake of a plain program, and blames no right one.
//!
//! `NOEX_TEST_SEEDS=0..20` chooses the seeds, and `NOEX_EXPLORE_RUNS=2000` the number of runs.

use std::time::Duration;

use noex::testing::Fault::{Crash, Delay, Deploy, Failure, Kill, Split, Timeout};
use noex::testing::{Explore, Fault, explore};
use noex_testkit::{quick_or_thorough, seeds};

use crate::explore::plain::{moves, names, order, supervision};
use crate::explore::world::{World, failure_of};

struct Program {
    name: &'static str,
    /// Takes whether the program has its mistake.
    search: fn(bool) -> Explore<'static>,
    /// A part of the story that points to the mistake.
    clue: &'static str,
}

macro_rules! programs {
    ($($file:ident::$name:ident($faults:expr, $hosts:literal): $clue:literal,)*) => {
        const PROGRAMS: &[Program] = &[$(Program {
            name: stringify!($name),
            search: |is_wrong| {
                let world = move || World::new(is_wrong, Duration::ZERO);
                let search = explore(world, $file::$name::host, $file::$name::scenario);
                search.faults($faults).hosts($hosts).expect_panic("let it crash")
            },
            clue: $clue,
        }),*];
    };
}

programs! {
    supervision::no_supervisor([Kill, Delay], 1): "a call to Prices fails: no such process",
    supervision::wrong_strategy([Kill, Crash, Delay], 1): "Prices #2  starts",
    supervision::kept_pid(Fault::COMMON, 1): "a call to Prices fails",
    supervision::member_without_a_monitor(Fault::COMMON, 1): "admit(player: Player #3 on",
    supervision::no_second_sign_up(Fault::COMMON, 1): "Down of Lobby on host1",
    supervision::linked_helper([Failure, Delay], 1): "Album     ends: panicked: let it crash",
    supervision::dynamic_child_is_not_added_again([Kill, Crash], 1): "gives up",
    supervision::confirmed_before_the_work([Crash], 1): "crashes",
    moves::field_that_does_not_move([Deploy], 1): "`#[serde(skip)]`",
    moves::timer_that_does_not_move([Deploy], 1): "starts with the state that has moved",
    moves::buffer_is_not_flushed([Deploy], 1): "assertion `left == right` failed",
    order::servers_call_each_other(Fault::COMMON, 1): ", which waits for Player",
    order::read_and_then_write([Delay], 1): "set(count: 1) (2 times)",
    order::retry_with_a_new_id([Timeout, Delay], 1): "add begins 11 s late",
    order::cast_is_overtaken([Delay], 2): "are 400 ms late",
    order::check_before_a_task([Delay], 1): "redeem(order: 1); spawns a task",
    names::look_up_and_then_start([Delay], 2): "its name is taken",
    names::name_taken_for_a_lock([Split], 1): "lost its name to Tickets",
    names::missed_is_ignored(Fault::COMMON, 1): "publishes to \"prices\"",
}

#[test]
fn contract_c85_each_mistake_of_a_plain_program_is_found() {
    let mut missed = Vec::new();
    for Program { name, search, clue } in PROGRAMS {
        for seed in seeds(quick_or_thorough(1..2, 0..3)) {
            let report = failure_of(search(true).seed(seed)).unwrap_or_default();
            println!("{name}, seed {seed}: {report}\n");
            let parts = [*clue, "One fault is enough", "To repeat only this run"];
            if !parts.iter().all(|part| report.contains(part)) || report.lines().count() > 40 {
                missed.push(format!("{name}, seed {seed}"));
            }
        }
    }
    assert_eq!(missed, [""; 0]);
}

#[test]
fn contract_c85_no_right_plain_program_is_blamed() {
    let mut blamed = Vec::new();
    for Program { name, search, .. } in PROGRAMS {
        if let Some(report) = failure_of(search(false).runs(quick_or_thorough(4, 100))) {
            blamed.push(format!("{name}: {report}"));
        }
    }
    assert!(blamed.is_empty(), "{}", blamed.join("\n\n"));
}
