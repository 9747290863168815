//! Upgrades a cluster of the latest release node by node, and back, under load.

use std::collections::{BTreeMap, BTreeSet};

use noex_testkit::{NodeGroup, PostgresServer};
use test_stores::wait::eventually;

use super::cluster::{Cluster, Outcome};
use super::program::{Program, Release};

#[tokio::test]
#[ignore = "needs PostgreSQL, an idle machine, and the latest release: `scripts/releases.sh node`"]
async fn contract_c80_an_upgrade_and_the_way_back_fail_no_call_and_lose_no_state() {
    let old = Release::latest().program();
    let new = Program::current();
    let mut cluster = Cluster::start([&old; 3]).await;
    for program in [&new, &old] {
        for node in 0..3 {
            cluster.replace(node, program).await;
        }
    }
    let outcomes: Vec<_> = (0..cluster.runs.len())
        .map(|run| cluster.outcomes(run))
        .collect();
    check_counts(&outcomes, cluster.running);

    let is_new = |run: usize| cluster.runs[run].program == new;
    let mut crossings = BTreeSet::new();
    for (run, outcomes) in outcomes.iter().enumerate() {
        for outcome in outcomes {
            if is_new(run) != is_new(outcome.by.unwrap()) {
                crossings.insert((&*outcome.kind, is_new(run)));
            }
        }
    }
    for kind in "movable durable once delivered step job child named member news".split(' ') {
        for from_new in [false, true] {
            assert!(crossings.contains(&(kind, from_new)), "{crossings:?}");
        }
    }
    println!("{} answers", outcomes.iter().map(Vec::len).sum::<usize>());
}

#[tokio::test]
#[ignore = "needs PostgreSQL, and the latest release: `scripts/releases.sh node`"]
async fn contract_c78_a_node_of_the_latest_release_is_found_before_or_after_a_current_one() {
    let old = Release::latest().program();
    let new = Program::current();
    for programs in [[&old, &new, &old], [&new, &old, &new]] {
        let server = PostgresServer::new().await;
        let mut group = NodeGroup::default();
        let mut nodes = Vec::new();
        for (run, program) in programs.into_iter().enumerate() {
            let node = program.node(&format!("n{run}"), "serve");
            let node = group.spawn(node.store(&server.url()).variable("RELEASE_RUN", run));
            eventually("the node joins", async || {
                node.log().lines_with(&["node up"]).len() == run
            })
            .await;
            nodes.push(node);
        }
        for node in &nodes {
            eventually("a durable entity answers", async || {
                let lines = node.output().lines_with(&["\"durable\"", "\"counts\""]);
                !lines.is_empty()
            })
            .await;
        }
    }
}

/// Checks that each server has counted each call, message, step and result once, and still has the
/// counts of the ended runs.
fn check_counts(outcomes: &[Vec<Outcome>], running: [usize; 3]) {
    let mut answered = BTreeMap::<_, BTreeMap<usize, u64>>::new();
    let mut latest = BTreeMap::new();
    for (run, outcomes) in outcomes.iter().enumerate() {
        for outcome in outcomes.iter().filter(|outcome| outcome.kind != "news") {
            let server = (&*outcome.kind, outcome.item);
            let count = answered.entry(server).or_default().entry(run).or_default();
            *count += 1;
            assert_eq!(outcome.counts[&run], *count, "run {run}: {outcome:?}");
            latest.insert(server, outcome);
        }
    }
    // The members of the group end with their nodes.
    answered.retain(|(kind, _item), _counts| *kind != "member");
    for (server, mut answered) in answered {
        let mut stored = latest[&server].counts.clone();
        stored.retain(|run, _| !running.contains(run));
        answered.retain(|run, _| !running.contains(run));
        assert_eq!(answered.len(), 6, "{server:?}");
        assert_eq!(stored, answered, "{server:?}");
    }
}
