//! Random trees whose members fail, call and cast. Nothing may end or get lost in silence.

use std::collections::BTreeMap;
use std::time::Duration;

use noex::prelude::*;
use noex_core::EventKind;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;

use super::member::{Plan, SECOND, Tie, kill};
use super::random_trees::{Trouble, members, random_plan, run_seeds};
use super::talker::{self, Action, Books, Ledger, OnError, Talker};

/// A member of a tree that has ended.
#[derive(Debug)]
struct Fate {
    pid: Pid,
    parent: Option<Pid>,
    is_owned: bool,
    is_killed_by_test: bool,
    reason: ExitReason,
}

/// The fields of an event. The log has a line for each event, or merges it into one.
type Fields = BTreeMap<String, String>;

fn random_action(rng: &mut StdRng, pids: &[Pid]) -> Action {
    let on_error = if rng.random() {
        OnError::GoOn
    } else {
        OnError::Fail
    };
    match rng.random_range(0..60) {
        0 => Action::ReturnError,
        1 => Action::StopWithError,
        2 => Action::Panic,
        3 => Action::PanicInTerminate,
        4..10 => Action::CallChildrenInTerminate,
        10..20 => Action::CastToParent(on_error),
        20..30 => Action::CallParent(on_error),
        30..40 => Action::QueueCall(pids[rng.random_range(0..pids.len())]),
        _ => Action::Work(Duration::from_millis(rng.random_range(0..30))),
    }
}

/// Gives the members work, and stops or kills some. Returns those that it has killed.
async fn keep_busy(node: &Node, rng: &mut StdRng, ledger: &Ledger, pids: &[Pid]) -> Vec<Pid> {
    let mut killed = Vec::new();
    for _ in 0..rng.random_range(1..4) {
        sleep(Duration::from_millis(rng.random_range(0..40))).await;
        for _ in 0..pids.len() * 3 {
            let to = pids[rng.random_range(0..pids.len())];
            // A cast that is refused returns an error, so it is not lost in silence.
            let _is_accepted = ledger.cast(to, random_action(rng, pids)).is_ok();
        }

        let victim = pids[rng.random_range(0..pids.len())];
        match rng.random_range(0..6) {
            0 => {
                let local = node.local();
                local.exit(local.pid(), victim, ExitReason::Killed).unwrap();
                killed.push(victim);
            }
            1 | 2 => drop(Talker::at(victim).stop().timeout(Duration::ZERO).await),
            _ => {}
        }
    }
    killed
}

async fn run(seed: u64) {
    let rng = &mut StdRng::seed_from_u64(seed);
    let node = Node::start_local().await;
    let local = node.local();
    local.keep_events();
    let ledger = Ledger::default();
    let root = random_plan(rng, "root".to_owned(), 3, Trouble::Faults);
    talker::start(&root, None, &ledger).await.unwrap();

    let plans = members(&root);
    let pid_of = |plan: &&Plan| local.whereis(&plan.name).unwrap();
    let pids = Vec::from_iter(plans.iter().map(pid_of));
    let parents = Vec::from_iter(pids.iter().map(|pid| local.parent_of(*pid)));
    let ends = Vec::from_iter(pids.iter().map(|pid| local.ended(*pid)));

    let mut killed = keep_busy(&node, rng, &ledger, &pids).await;
    node.stop().await;
    // A linked child can still be stopping when its node has stopped.
    for (plan, pid) in plans.iter().zip(&pids) {
        sleep(SECOND * 10).await;
        if local.is_alive(*pid) {
            kill(&node, &plan.name);
            killed.push(*pid);
        }
    }

    let mut fates = Vec::new();
    for (index, ended) in ends.into_iter().enumerate() {
        fates.push(Fate {
            pid: pids[index],
            parent: parents[index],
            is_owned: plans[index].tie == Tie::Owned,
            is_killed_by_test: killed.contains(&pids[index]),
            reason: ended.await,
        });
    }

    let books = ledger.books();
    check_exits(&node, &books, &fates);
    check_casts(&node, &books);
    check_queued_calls(&node, &books);
}

fn events(node: &Node, kinds: &[EventKind]) -> Vec<Fields> {
    let mut kept = node.local().kept_events();
    kept.retain(|kept| kinds.contains(&kept.event.kind));
    kept.iter().map(|kept| kept.split().1).collect()
}

fn has(event: &Fields, field: &str, pid: Pid) -> bool {
    event.get(field) == Some(&pid.to_string())
}

fn check_exits(node: &Node, books: &Books, fates: &[Fate]) {
    let kinds = [
        EventKind::ExitUnhandled,
        EventKind::ChildFailed,
        EventKind::TerminateSkipped,
        EventKind::UncleanStop,
    ];
    let events = events(node, &kinds);

    // This includes the failures that a later exit reason has replaced.
    let mut reasons = Vec::from_iter(
        events
            .iter()
            .filter_map(|event| event.get("reason").cloned()),
    );
    reasons.extend(
        books
            .handled_exits
            .iter()
            .map(|exit| exit.reason.to_string()),
    );
    for failure in &books.failures {
        let is_known = reasons.iter().any(|reason| reason.contains(failure));
        assert!(is_known, "{failure} is silent: {fates:#?} {events:#?}");
    }

    let has_same_end = |pid: Pid, fate: &Fate| {
        let other = fates.iter().find(|other| other.pid == pid);
        other.is_some_and(|other| other.reason == fate.reason)
    };
    for fate in fates.iter().filter(|fate| !fate.reason.is_orderly()) {
        let names = |event| has(event, "pid", fate.pid) || has(event, "from", fate.pid);
        let is_logged = events.iter().any(names);
        let is_handled = books.handled_exits.iter().any(|exit| exit.from == fate.pid);
        let is_killed = fate.reason == ExitReason::Killed;
        if is_logged || is_handled || (is_killed && fate.is_killed_by_test) {
            continue;
        }

        // The line of the topmost server stands for its tree, except for killed owned children.
        let is_with_parent = fate.parent.is_some_and(|parent| has_same_end(parent, fate));
        assert!(is_with_parent, "{fate:?} is silent: {fates:#?} {events:#?}");
        if is_killed && fate.is_owned && !books.terminated.contains(&fate.pid) {
            let mut children = fates.iter().filter(|other| other.parent == Some(fate.pid));
            let is_with_child = children.any(|child| child.reason == fate.reason);
            assert!(is_with_child, "{fate:?} is silent: {fates:#?} {events:#?}");
        }
    }
}

fn check_casts(node: &Node, books: &Books) {
    let events = events(node, &[EventKind::CastsUnhandled]);
    for (pid, open) in &books.open_casts {
        let own = events
            .iter()
            .filter(|event| has(event, "pid", *pid) && event.contains_key("dropped"));
        let logged: u64 = own
            .map(|event| event["dropped"].parse::<u64>().unwrap())
            .sum();
        assert_eq!(logged, *open, "casts to {pid}: {events:#?}");
    }
}

fn check_queued_calls(node: &Node, books: &Books) {
    let mut lost = 0;
    for call in &books.queued_calls {
        assert!(!call.is_overtaken, "{call:?}");
        match call.outcome {
            Some(Ok(())) => assert!(call.is_handled),
            // The sender has got the error.
            Some(Err(_)) => {}
            None if call.is_handled => {}
            None => lost += 1,
        }
    }

    let mut events = events(node, &[EventKind::CastsUnhandled]);
    // The stopping node also counts the calls that are still open, which end later.
    events.retain(|event| event.contains_key("to"));
    let failed = events.iter().filter(|event| event.contains_key("error"));
    assert_eq!(failed.count(), lost, "{events:#?}");
}

#[test]
fn contract_c98_a_random_tree_logs_each_failure_and_each_dropped_message_that_no_handler_takes() {
    run_seeds(run);
}
