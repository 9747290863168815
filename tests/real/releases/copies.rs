//! Tests a restore drill beside a cluster of the latest release.

use test_stores::wait::eventually;

use super::cluster::Cluster;
use super::program::{Program, Release};
use crate::stores::copies::restored_dump;

const DURABLE_KINDS: [&str; 2] = ["durable", "named"];

/// Reading the outcomes also checks that no call has failed.
async fn assert_no_durable_answer_by(cluster: &Cluster, outsider: usize) {
    for run in cluster.running {
        for outcome in cluster.outcomes(run) {
            let is_durable = DURABLE_KINDS.contains(&outcome.kind.as_str());
            assert!(!is_durable || outcome.by != Some(outsider), "{outcome:?}");
        }
    }
    cluster.served().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL and the node of the latest release"]
async fn contract_c95_a_node_on_a_copy_withdraws_from_a_cluster_of_the_latest_release() {
    let old = Release::latest().program();
    let mut cluster = Cluster::start([&old; 3]).await;
    let copy = restored_dump(&cluster.database).await;

    let alone = cluster.start_on_store("alone", &Program::current(), &copy.url(), &[]);
    eventually("the copied leases have expired", async || {
        copy.count("noex_lease").await == 1
    })
    .await;
    assert_no_durable_answer_by(&cluster, alone).await;
    assert!(!cluster.log(alone).contains("node up"));
    cluster.runs[alone].process.kill();

    let seeds = [cluster.runs[0].port];
    let joined = cluster.start_on_store("joined", &Program::current(), &copy.url(), &seeds);
    eventually("the node withdraws", async || {
        cluster.log(joined).contains("use two copies of one store")
    })
    .await;
    eventually("its program exits", async || {
        cluster.runs[joined].process.has_ended()
    })
    .await;
    assert_no_durable_answer_by(&cluster, joined).await;
}
