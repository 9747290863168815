//! Lets real nodes of release 0.1.0 meet current ones.

use super::cluster::Cluster;
use super::program::{Program, Release};
use crate::support::eventually;

const REFUSAL: &str = "upgrade all nodes to 0.1.1 first";

/// Waits for the refusal in the log of a run, and checks that no other line names the old node.
async fn assert_refuses(cluster: &Cluster, run: usize) {
    eventually("the refusal is logged", async || {
        cluster.log(run).contains(REFUSAL)
    })
    .await;
    let log = cluster.log(run);
    let lines: Vec<_> = log.lines().filter(|line| line.contains("old@")).collect();
    assert!(lines[0].contains("incompatible_node"), "{log}");
    for line in lines {
        assert!(
            line.contains(REFUSAL) || line.contains("connection lost"),
            "{log}"
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL, and `scripts/releases.sh node`"]
async fn a_node_of_0_1_0_is_refused_no_matter_which_node_dials_and_disturbs_no_call() {
    let old = Release::first().program();
    let current = Program::current();
    let mut cluster = Cluster::start([&current; 3]).await;

    // It registers the same names as the nodes of the cluster.
    let dialler = cluster.start_outsider("old", &old, "serve", &[cluster.runs[0].port]);
    assert_refuses(&cluster, 0).await;
    cluster.served().await;

    let acceptor = cluster.start_outsider("old", &old, "stay", &[]);
    let seeds = [cluster.runs[acceptor].port];
    let joiner = cluster.start_outsider("new", &current, "stay", &seeds);
    assert_refuses(&cluster, joiner).await;

    for run in [dialler, acceptor] {
        eventually("the old node gives the new one up", async || {
            cluster.log(run).contains("node down")
        })
        .await;
    }
    cluster.served().await;
    for run in [0, joiner] {
        assert_refuses(&cluster, run).await;
        assert_eq!(cluster.log(run).matches(REFUSAL).count(), 1);
    }
    for run in [dialler, acceptor] {
        assert_eq!(cluster.log(run).matches("node up").count(), 1);
    }
}
