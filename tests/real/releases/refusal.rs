//! Lets real nodes from before the latest release meet current ones.

use test_stores::wait::eventually;

use super::cluster::Cluster;
use super::program::{Program, Release};

const REFUSAL: &str = "upgrade all nodes to 0.1.8 first";

/// Waits for the refusal in the log of a run, and checks that the old node has not joined.
async fn assert_refuses(cluster: &Cluster, run: usize) {
    eventually("the refusal is logged", async || {
        cluster.log(run).contains(REFUSAL)
    })
    .await;
    let log = cluster.log(run);
    let lines: Vec<_> = log.lines().filter(|line| line.contains(REFUSAL)).collect();
    assert_eq!(lines.len(), 1, "{log}");
    assert!(lines[0].contains("incompatible_node"), "{log}");
    assert!(!log.contains("old@"), "{log}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL, an idle machine, and an older release: `scripts/releases.sh node`"]
async fn a_node_of_an_older_release_is_refused_no_matter_which_node_dials_and_disturbs_no_call() {
    for releases in Release::older().chunks(3) {
        check_refusals(releases).await;
    }
}

/// Takes at most three releases. Each dials another member, because a node limits its warnings
/// about one host.
async fn check_refusals(releases: &[Release]) {
    let current = Program::current();
    let mut cluster = Cluster::start([&current; 3]).await;

    for (member, release) in releases.iter().enumerate() {
        let old = release.program();

        // It registers the same names as the nodes of the cluster.
        let dialler = cluster.start_outsider("old", &old, "serve", &[cluster.runs[member].port]);
        assert_refuses(&cluster, member).await;

        let acceptor = cluster.start_outsider("old", &old, "stay", &[]);
        let seeds = [cluster.runs[acceptor].port];
        let joiner = cluster.start_outsider("new", &current, "stay", &seeds);
        assert_refuses(&cluster, joiner).await;

        cluster.served().await;
        for run in [dialler, acceptor] {
            let log = cluster.log(run);
            assert!(!log.contains("node up"), "{log}");
        }
    }
}
