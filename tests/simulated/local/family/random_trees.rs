//! Random trees of linked and owned children, whose members are stopped, killed and crashed.

use std::time::Duration;

use noex::prelude::*;
use noex_testkit::{quick_or_thorough, seeds};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::runtime::Builder;
use tokio::time::sleep;

use super::member::{Event, FOREVER, Journal, Member, MemberClient, Plan, SECOND, Tie, kill};

/// What happens to a tree, besides its stop at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trouble {
    None,
    /// Random members are stopped, killed and crashed, and some hang in `terminate`.
    Faults,
}

pub(super) fn random_plan(rng: &mut StdRng, name: String, depth: u32, trouble: Trouble) -> Plan {
    let count = if depth == 0 {
        0
    } else {
        rng.random_range(0..4)
    };
    let children = (0..count)
        .map(|number| random_plan(rng, format!("{name}.{number}"), depth - 1, trouble))
        .collect();
    let hangs = trouble == Trouble::Faults && rng.random_ratio(1, 20);
    let is_owned = rng.random_ratio(2, 3);
    let stops_in = Duration::from_millis(rng.random_range(0..30));
    Plan {
        name,
        tie: if is_owned { Tie::Owned } else { Tie::Linked },
        // Without that, a linked child is documented to skip its mailbox and its `terminate`.
        traps_exits: rng.random() || (!is_owned && trouble == Trouble::None),
        stops_in: if hangs { FOREVER } else { stops_in },
        children,
        ..Plan::default()
    }
}

pub(super) fn members(plan: &Plan) -> Vec<&Plan> {
    let below = plan.children.iter().flat_map(members);
    [plan].into_iter().chain(below).collect()
}

fn owned(plan: &Plan) -> Vec<&Plan> {
    let children = plan.children.iter();
    children.filter(|child| child.tie == Tie::Owned).collect()
}

/// Checks that the owned children of `plan` are gone when its exit is announced.
fn watch(node: &Node, plan: &Plan) -> tokio::task::JoinHandle<()> {
    let local = node.local().clone();
    let ended = local.ended(local.whereis(&plan.name).unwrap());
    let names = Vec::from_iter(owned(plan).iter().map(|child| child.name.clone()));
    noex::spawn(async move {
        ended.await;
        for name in names {
            assert_eq!(local.whereis(&name), None, "{name} has outlived its owner");
        }
    })
}

/// Returns the members that it has hit.
async fn cause_faults(node: &Node, rng: &mut StdRng, members: &[&Plan]) -> Vec<String> {
    let mut victims = Vec::new();
    for _ in 0..rng.random_range(1..4) {
        let name = &members[rng.random_range(0..members.len())].name;
        let member = Member::at(name.as_str());
        // Each of these fails if the member is gone, or is too busy to answer at once.
        match rng.random_range(0..4) {
            0 => kill(node, name),
            1 => drop(member.crash().timeout(Duration::from_millis(1)).await),
            2 => drop(member.fail()),
            _ => drop(member.stop().timeout(Duration::from_millis(1)).await),
        }
        victims.push(name.clone());
        sleep(Duration::from_millis(rng.random_range(0..40))).await;
    }
    victims
}

/// An owner only asks a child to stop after its own `terminate`, and after the newer children.
fn check_order(journal: &Journal, parent: &Plan, victims: &[String]) {
    let children = owned(parent);
    for (index, child) in children.iter().enumerate() {
        let Some(began) = journal.position(&child.name, Event::Terminating) else {
            continue;
        };
        if victims.contains(&child.name) {
            continue;
        }
        let mut earlier = vec![parent];
        earlier.extend(&children[index + 1..]);
        for other in earlier {
            let dropped = journal.position(&other.name, Event::Dropped).unwrap();
            assert!(dropped < began, "{} before {}", child.name, other.name);
        }
    }
}

/// A linked child that doesn't trap exits outlives a parent that stops normally, and keeps its own
/// children. Only these may survive the node's stop.
async fn end_survivors(node: &Node, members: &[&Plan]) {
    for member in members {
        if member.tie == Tie::Linked && !member.traps_exits {
            kill(node, &member.name);
            sleep(SECOND).await;
            node.local().wait_for_orphans(SECOND * 5, FOREVER).await;
        }
    }
}

async fn run(seed: u64, trouble: Trouble) {
    let rng = &mut StdRng::seed_from_u64(seed);
    let node = Node::start_local().await;
    let journal = Journal::default();
    let root = random_plan(rng, "root".to_owned(), 3, trouble);
    root.start(&journal).await.unwrap();
    let members = members(&root);
    let watchers = Vec::from_iter(members.iter().map(|member| watch(&node, member)));

    for member in &members {
        for _ in 0..3 {
            let time = Duration::from_millis(rng.random_range(0..10));
            Member::at(member.name.as_str()).work(time).unwrap();
        }
    }
    let victims = match trouble {
        Trouble::None => Vec::new(),
        Trouble::Faults => cause_faults(&node, rng, &members).await,
    };
    node.stop().await;

    if trouble == Trouble::Faults {
        end_survivors(&node, &members).await;
    }

    // At the end of its time, a node does not wait for the servers that it has killed.
    sleep(SECOND).await;
    assert_eq!(node.local().processes(), []);
    for watcher in watchers {
        watcher.await.unwrap();
    }
    for member in members {
        let name = &member.name;
        assert!(journal.count(name, Event::Terminating) <= 1, "{name}");
        assert_eq!(journal.count(name, Event::Dropped), 1, "{name}");
        check_order(&journal, member, &victims);
        if trouble == Trouble::None {
            assert_eq!(journal.count(name, Event::Worked), 3, "{name}");
            assert_eq!(journal.count(name, Event::Terminated), 1, "{name}");
        }
    }
}

pub(super) fn run_seeds(run: impl AsyncFn(u64)) {
    for seed in seeds(quick_or_thorough(0..150, 0..5_000)) {
        println!("seed {seed}");
        let mut builder = Builder::new_current_thread();
        let runtime = builder.enable_all().start_paused(true).build().unwrap();
        runtime.block_on(run(seed));
    }
}

#[test]
fn contract_c98_a_random_tree_stops_in_order_and_loses_no_message() {
    run_seeds(async |seed| run(seed, Trouble::None).await);
}

#[test]
fn contract_c98_a_random_tree_keeps_its_order_and_leaves_no_process_after_faults() {
    run_seeds(async |seed| run(seed, Trouble::Faults).await);
}
