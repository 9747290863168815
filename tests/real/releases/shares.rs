//! Shares in a cluster of current nodes and those of the latest release, under load.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster::{Cluster, TOKEN};
use super::program::{Program, Release};
use crate::shares::operator::Operator;

#[tokio::test]
#[ignore = "needs PostgreSQL, an idle machine, and the latest release: `scripts/releases.sh node`"]
async fn contract_c92_the_latest_release_and_the_current_code_follow_the_shares_of_each_other() {
    let old = Release::latest().program();
    let cluster = Cluster::start([&old, &old, &Program::current()]).await;
    let [at_old, at_new] = [0, 2].map(|run| Operator {
        port: cluster.runs[run].http_port,
        token: TOKEN,
    });

    at_old.check("share 0% --node n2 --wait", 0, "done");
    let runs = answering_runs(&cluster, &["movable", "durable", "child"]).await;
    assert!(!runs.is_empty() && !runs.contains(&2), "{runs:?}");

    at_new.check("share 100% --node n2 --wait", 0, "done");
    at_new.check("share 0% --node n0 --wait", 0, "done");
    let runs = answering_runs(&cluster, &["movable", "durable"]).await;
    assert_eq!(runs, [2].into());

    // No state was lost: each server has counted all calls of this node.
    let mut calls = BTreeMap::new();
    for outcome in cluster.outcomes(0) {
        if outcome.kind != "news" {
            let count = calls.entry((outcome.kind, outcome.item)).or_insert(0);
            *count += 1;
            assert_eq!(outcome.counts[&0], *count);
        }
    }
}

/// Returns the runs whose servers of these kinds answer from now on.
async fn answering_runs(cluster: &Cluster, kinds: &[&str]) -> BTreeSet<usize> {
    // An earlier answer can still be on its way to the output.
    cluster.served().await;
    let earlier = cluster.outcomes(1).len();
    cluster.served().await;

    let mut outcomes = cluster.outcomes(1).split_off(earlier);
    outcomes.retain(|outcome| kinds.contains(&&*outcome.kind));
    outcomes.iter().filter_map(|outcome| outcome.by).collect()
}
