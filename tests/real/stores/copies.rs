//! Tests nodes on a copy of a store, beside the nodes on the original.

use std::fs;

use noex_testkit::{PgBouncer, PostgresServer, free_port};
use rustix::process::Signal;
use tempfile::TempDir;
use test_stores::wait::eventually;

use crate::stores::bank::Bank;
use crate::stores::holds::keep_primary;
use crate::stores::neighbours::history::{dump, restore};

pub(super) const STARTED: &str = "started Ok(())";
const KEYS: u64 = 20;
pub(super) const YIELDED: &str = "use two copies of one store";
pub(crate) const UNCONFIRMED: &str = "have not confirmed that they use the same database";

/// Copies the tables to a new server, with the two commands of the guide.
pub(crate) async fn restored_dump(server: &PostgresServer) -> PostgresServer {
    let copy = PostgresServer::new().await;
    dump(server);
    fs::copy(server.folder().join("backup"), copy.folder().join("backup")).unwrap();
    restore(&copy);
    copy
}

async fn promoted_snapshot(server: &PostgresServer) -> PostgresServer {
    let copy = PostgresServer::standby(server.port, free_port()).await;
    copy.execute("SELECT pg_promote()").await;
    copy
}

/// Adds 1 to each account, and checks the new balances and the nodes that have answered.
pub(super) async fn add_to_all(bank: &mut Bank, hosts: &[&'static str], balance: u64) {
    let orders = Vec::from_iter((0..KEYS).map(|key| bank.order(hosts[0], [key, 1, 0])));
    for order in orders {
        let answer = bank.answer(order).await;
        let is_expected = |host| answer == format!("{balance} on {host}");
        assert!(hosts.iter().any(is_expected), "{answer}, not {balance}");
    }
}

async fn production(server: &PostgresServer) -> Bank {
    let mut bank = Bank::new("entity");
    for node in ["a", "b"] {
        assert_eq!(bank.start(node, &server.url()).await, STARTED);
    }
    add_to_all(&mut bank, &["a", "b"], 1).await;
    bank
}

/// Starts two nodes on the copy at once, and calls production until both have started or failed to.
async fn start_under_load(
    bank: &mut Bank,
    url: &str,
    seeds: &[u16],
    balance: &mut u64,
) -> [String; 2] {
    let nodes = if seeds.is_empty() {
        ["v", "w"]
    } else {
        ["x", "y"]
    };
    let [first, second] = nodes.map(|name| {
        let node = bank.command(name, url).seed_ports(seeds.iter().copied());
        bank.spawn(name, 0, node)
    });
    eventually("both nodes have started", async || {
        *balance += 1;
        add_to_all(bank, &["a", "b"], *balance).await;
        nodes
            .iter()
            .all(|node| bank.group.output(node).text().contains("started"))
    })
    .await;
    [bank.answer(first).await, bank.answer(second).await]
}

async fn drill(mut bank: Bank, copy: &PostgresServer) {
    let mut balance = 1;
    let started = start_under_load(&mut bank, &copy.url(), &[], &mut balance).await;
    assert_eq!(started, [STARTED; 2]);
    add_to_all(&mut bank, &["v", "w"], 2).await;
    assert_eq!(bank.log("a").matches("node up").count(), 1);
    for node in ["v", "w"] {
        bank.stop(node).await;
    }

    let seeds = [bank.port("a")];
    start_under_load(&mut bank, &copy.url(), &seeds, &mut balance).await;
    for node in ["x", "y"] {
        bank.logs(node, YIELDED).await;
        assert!(bank.add(node, 1).await.starts_with("failed"));
    }

    // The remaining node loads the states from production's store.
    bank.kill("a");
    bank.logs("b", "node down").await;
    add_to_all(&mut bank, &["b"], balance + 1).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c95_nodes_on_a_restored_dump_get_no_calls_of_production() {
    let server = PostgresServer::new().await;
    let bank = production(&server).await;
    drill(bank, &restored_dump(&server).await).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c95_nodes_on_a_physical_snapshot_get_no_calls_of_production() {
    let server = PostgresServer::new().await;
    let bank = production(&server).await;
    drill(bank, &promoted_snapshot(&server).await).await;
}

#[tokio::test]
async fn contract_c95_a_node_on_a_copied_file_gets_no_calls_of_production() {
    for role in ["entity", "named"] {
        let folder = TempDir::new().unwrap();
        let [original, copy] = ["original", "copy"].map(|name| folder.path().join(name));
        let mut bank = Bank::new(role);
        bank.start("a", &format!("file:{}", original.display()))
            .await;
        assert_eq!(bank.add("a", 100).await, "100 on a");
        bank.signal("a", Signal::STOP);
        fs::copy(&original, &copy).unwrap();
        bank.signal("a", Signal::CONT);

        bank.start("x", &format!("file:{}", copy.display())).await;
        bank.logs("x", YIELDED).await;
        bank.logs("a", "has joined with a copy").await;
        assert!(bank.add("x", 1).await.starts_with("failed"));
        assert_eq!(bank.add("a", 5).await, "105 on a");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c95_a_logical_replica_is_a_copy() {
    let (mut server, replica) = tokio::join!(PostgresServer::new(), PostgresServer::new());
    server.stop(Signal::INT);
    server.start(&["--wal_level=logical"]).await;
    let mut bank = production(&server).await;
    server
        .execute("CREATE PUBLICATION copy FOR ALL TABLES")
        .await;
    noex_store::open(&replica.url()).await.unwrap();
    replica.execute("TRUNCATE noex_store").await;
    replica.configure("wal_retrieve_retry_interval", "50").await;
    let url = server.url();
    let subscribe = format!("CREATE SUBSCRIPTION copy CONNECTION '{url}' PUBLICATION copy");
    replica.execute(&subscribe).await;
    eventually("the rows are copied", async || {
        replica
            .count("pg_subscription_rel WHERE srsubstate <> 'r'")
            .await
            == 0
    })
    .await;

    bank.start("x", &replica.url()).await;
    bank.logs("x", YIELDED).await;
    add_to_all(&mut bank, &["a", "b"], 2).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL and PgBouncer"]
async fn contract_c95_a_second_address_is_no_copy_but_a_second_primary_is() {
    let server = PostgresServer::new().await;
    let pooler = PgBouncer::start(&server, 4).await;
    let standby = PostgresServer::standby(server.port, free_port()).await;
    let mut bank = Bank::new("entity");
    bank.start("a", &server.url()).await;
    let url = format!(
        "postgres://admin@127.0.0.1:{},127.0.0.1:{}/postgres",
        pooler.port, standby.port
    );
    assert_eq!(bank.start("b", &url).await, STARTED);
    add_to_all(&mut bank, &["b", "a"], 1).await;

    // With this write, "b" loses its lease when it reconnects to the standby.
    standby.execute("SELECT pg_promote()").await;
    standby.execute("UPDATE noex_lease SET beat = 0").await;
    assert_eq!(keep_primary(&url), Some(0));
    add_to_all(&mut bank, &["b", "a"], 2).await;
    assert!(!bank.log("b").contains("wrong_store"));
    drop(pooler);
    bank.logs("b", YIELDED).await;
    bank.stop("b").await;
    add_to_all(&mut bank, &["a"], 3).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c95_a_restore_in_place_an_outage_and_a_failover_are_no_copies() {
    let mut server = PostgresServer::new().await;
    let standby = PostgresServer::standby(server.port, free_port()).await;
    server.configure("synchronous_standby_names", "*").await;
    let url = format!(
        "postgres://admin@127.0.0.1:{},127.0.0.1:{}/postgres",
        server.port, standby.port
    );
    let mut bank = Bank::new("entity");
    bank.start("a", &url).await;
    add_to_all(&mut bank, &["a"], 1).await;
    dump(&server);
    bank.start("b", &url).await;
    add_to_all(&mut bank, &["a", "b"], 2).await;

    restore(&server);
    assert_eq!(bank.start("c", &url).await, STARTED);
    for node in ["a", "b"] {
        bank.logs(node, "event=store_went_back").await;
    }
    add_to_all(&mut bank, &["c", "a", "b"], 2).await;

    server.stop(Signal::QUIT);
    bank.logs("c", "store_unavailable").await;
    standby.execute("SELECT pg_promote()").await;
    assert_eq!(bank.start("d", &url).await, STARTED);
    let nodes = ["d", "a", "b", "c"];
    add_to_all(&mut bank, &nodes, 3).await;
    for node in nodes {
        assert!(!bank.log(node).contains("wrong_store"), "{node}");
    }
}
