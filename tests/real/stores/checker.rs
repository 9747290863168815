//! Checks the events that the nodes recorded against the guarantees of durable state, and against
//! the final contents of the store.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use noex::Node;
use serde_json::Value;
use test_stores::nodes::Nodes;
use test_stores::protocol::{Changes, Entry, Event, Run};

/// Kills all nodes, and checks the events that they recorded. `frozen` lists the nodes that were
/// frozen at some point in the test.
pub(crate) async fn check(nodes: &mut Nodes, frozen: &[Run]) {
    verdict(nodes, frozen).await.unwrap();
}

/// Like [`check`], but returns the first violation.
pub(crate) async fn verdict(nodes: &mut Nodes, frozen: &[Run]) -> Result<(), String> {
    nodes.running.clear();
    let stored = stored_changes(&nodes.url).await;
    check_changes(nodes.history(), &stored)?;
    check_copies(nodes.history(), frozen)
}

async fn stored_changes(url: &str) -> BTreeMap<String, Changes> {
    let node = Node::start_local().await;
    let store = node.open_store(url).await.unwrap();
    let mut stored = BTreeMap::new();
    for kind in store.kinds().await.unwrap() {
        for info in store.states(&kind, None).await.unwrap() {
            let item = info.key().unwrap();
            let mut state: Value = store.read_as(&kind, info.key).await.unwrap().unwrap();
            let changes = match state.get("auction") {
                Some(auction) => {
                    assert_eq!(auction["is_sold"], auction["bid_count"] != 0, "{item}");
                    Changes::of_auction(auction)
                }
                None => serde_json::from_value(state["changes"].take()).unwrap(),
            };
            stored.insert(item, changes);
        }
    }
    node.stop().await;
    stored
}

/// Checks that all replies and the store agree on the sequence of changes of each item, and that no
/// reply reports more changes than the store contains.
fn check_changes(history: &[Entry], stored: &BTreeMap<String, Changes>) -> Result<(), String> {
    let mut seen = Vec::from_iter(stored);
    for entry in history {
        match &entry.event {
            Event::Answered { item, changes, .. } => seen.push((item, changes)),
            Event::Sold { item, price } if stored[item].latest[0] != *price => {
                return Err(format!("{item} was sold twice"));
            }
            _ => {}
        }
    }
    let mut amounts = BTreeMap::new();
    for (item, Changes { count, latest }) in seen {
        if stored.get(item).is_none_or(|it| it.count < *count) {
            return Err(format!("change {count} of {item} is lost"));
        }
        for (number, amount) in (1..=*count).rev().zip(latest) {
            if *amounts.entry((item, number)).or_insert(amount) != amount {
                return Err(format!("change {number} of {item} was replaced"));
            }
        }
    }
    Ok(())
}

/// Checks that two copies (processes) of an item never overlap: once a new copy has run a handler,
/// earlier copies must not run any more. A copy on a frozen node may finish one interrupted
/// handler. A new copy on another node must have a higher epoch.
fn check_copies(history: &[Entry], frozen: &[Run]) -> Result<(), String> {
    let mut current = BTreeMap::new();
    let mut replaced = BTreeSet::new();
    let mut excused = BTreeSet::new();
    for Entry { run, at, event } in history {
        let Event::Handling { item, copy, epoch } = event else {
            continue;
        };
        if replaced.contains(copy) {
            if frozen.contains(run) && excused.insert(copy) {
                continue;
            }
            return Err(format!("two copies of {item} at {at:?}"));
        }
        if let Some((old, old_run, old_epoch)) = current.insert(item, (copy, run, epoch))
            && old != copy
        {
            replaced.insert(old);
            if old_run != run && epoch.is_some() && epoch <= old_epoch {
                return Err(format!("the epoch of {item} did not rise at {at:?}"));
            }
        }
    }
    Ok(())
}

#[test]
fn the_checker_finds_lost_replaced_and_half_changes() {
    let changes = |count, latest: &[u64]| Changes {
        count,
        latest: latest.into(),
    };
    let at = Duration::ZERO;
    let event = Event::Answered {
        item: "a".into(),
        sent: at,
        changes: changes(2, &[8, 7]),
    };
    let history = [Entry { run: 1, at, event }];
    let is_ok = |stored| check_changes(&history, &[("a".into(), stored)].into()).is_ok();
    assert!(is_ok(changes(3, &[9, 8, 7])));
    assert!(!is_ok(changes(1, &[7])));
    assert!(!is_ok(changes(2, &[9, 7])));
    assert!(!is_ok(changes(3, &[8, 7])));
}

#[test]
fn the_checker_finds_two_copies() {
    let entry = |&run: &Run| Entry {
        run,
        at: Duration::ZERO,
        event: Event::Handling {
            item: "a".into(),
            copy: run.to_string(),
            epoch: Some(run as u64),
        },
    };
    let is_ok = |runs: &[Run], frozen: &[Run]| {
        check_copies(&Vec::from_iter(runs.iter().map(entry)), frozen).is_ok()
    };
    assert!(is_ok(&[1, 1, 2], &[]) && is_ok(&[1, 2, 1], &[1]));
    assert!(!is_ok(&[1, 2, 1], &[]));
    assert!(!is_ok(&[1, 2, 1, 1], &[1]));
    assert!(!is_ok(&[2, 1], &[]));
}
