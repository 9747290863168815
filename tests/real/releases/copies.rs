//! Tests that nodes of this tree and of the latest release compare their stores.

use std::fs;

use noex_testkit::{PostgresServer, free_port};
use rustix::process::Signal;
use test_stores::wait::{TIMEOUT, eventually};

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

/// Starts a node of the program `drill` on a copy of the store of a cluster of `production`.
async fn assert_drill_withdraws(production: &Program, drill: &Program) {
    let mut cluster = Cluster::start([production; 3]).await;
    let copy = restored_dump(&cluster.database).await;

    let alone = cluster.start_on_store("alone", drill, &copy.url(), &[]);
    eventually("the copied leases have expired", async || {
        copy.count("noex_lease").await == 1
    })
    .await;
    assert_no_durable_answer_by(&cluster, alone).await;
    assert!(!cluster.log(alone).contains("node up"));
    cluster.runs[alone].process.kill();

    let seeds = [cluster.runs[0].port];
    let joined = cluster.start_on_store("joined", drill, &copy.url(), &seeds);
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

#[tokio::test]
#[ignore = "needs PostgreSQL, an idle machine, and the node of the latest release"]
async fn contract_c95_a_node_on_a_copy_withdraws_from_a_cluster_of_the_latest_release() {
    assert_drill_withdraws(&Release::latest().program(), &Program::current()).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL, an idle machine, and the node of the latest release"]
async fn a_node_of_the_latest_release_on_a_copy_withdraws_from_a_current_cluster() {
    assert_drill_withdraws(&Program::current(), &Release::latest().program()).await;
}

/// The old host reports where it has renewed its lease, which proves that the store is the same.
async fn assert_takes_over_in_a_lockout(old: &Program, new: &Program) {
    let mut database = PostgresServer::new().await;
    let port = free_port();
    let host = old.node("old", "write stay").port(port);
    let host = host.store(&database.url()).spawn();
    assert_eq!(host.read_line(TIMEOUT).unwrap(), "written");

    database.execute("CREATE USER next SUPERUSER").await;
    let rules = "host all next all trust";
    fs::write(database.folder().join("pg_hba.conf"), rules).unwrap();
    database.stop(Signal::INT);
    database.start(&[]).await;

    let url = database.url().replace("admin", "next");
    let next = new.node("new", "take-over stay").seed_ports([port]);
    let next = next.store(&url).spawn();
    assert_eq!(next.read_line(TIMEOUT).unwrap(), "written");
    assert!(!host.has_ended());
    for node in [&host, &next] {
        let log = node.log().text();
        assert!(log.contains("node up"), "{log}");
        assert!(!log.contains("node down"), "{log}");
        assert!(!log.contains("wrong_store"), "{log}");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL and the node of the latest release"]
async fn contract_c95_a_new_node_serves_beside_a_host_of_the_latest_release_that_is_locked_out() {
    assert_takes_over_in_a_lockout(&Release::latest().program(), &Program::current()).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL and the node of the latest release"]
async fn a_node_of_the_latest_release_serves_beside_a_current_host_that_is_locked_out() {
    assert_takes_over_in_a_lockout(&Program::current(), &Release::latest().program()).await;
}
