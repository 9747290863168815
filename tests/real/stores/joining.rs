//! Tests nodes that find each other in their store.

use std::net::SocketAddr;

use noex::prelude::*;
use noex_testkit::{Network, PostgresServer, free_port, host_address};
use rustix::process::Signal;
use test_stores::wait::eventually;

use crate::cli::parked_tools::send;
use crate::stores::bank::{Bank, Order};

const STARTED: &str = "started Ok(())";

/// The rows of the roster that belong to a node, and not to a host.
pub(crate) const NODE_ROWS: &str = "noex_state WHERE kind = 'noex.claim' AND length(key) = 9 \
                                    AND get_byte(key, 0) = 255 AND data IS NOT NULL";

/// Starts a node with the default name and the default port.
fn spawn_plain(bank: &mut Bank, name: &'static str, url: &str) -> Order {
    let node = bank.command(name, url);
    let node = node.variable("NOEX_NAME", "").variable("NOEX_PORT", "");
    bank.spawn(name, 0, node)
}

async fn start_at(bank: &mut Bank, name: &'static str, url: &str, port: u16) {
    let node = bank.command(name, url).port(port);
    let started = bank.spawn(name, port, node);
    assert_eq!(bank.answer(started).await, STARTED);
}

/// Adds 1 to each of 20 accounts from each of these nodes. Returns the sum of the new balances.
async fn add_to_all(bank: &mut Bank, nodes: &[&'static str]) -> u64 {
    let mut orders = Vec::new();
    for node in nodes {
        for key in 0..20 {
            orders.push(bank.order(node, [key, 1, 0]));
        }
    }
    let mut sum = 0;
    for order in orders {
        let answer = bank.answer(order).await;
        let balance = answer.split(' ').next().unwrap().parse::<u64>();
        sum += balance.expect(&answer);
    }
    sum
}

fn assert_no_conflict(bank: &Bank, nodes: &[&str]) {
    for node in nodes {
        let log = bank.log(node);
        for text in ["claim_taken", "name conflict", "seed_unreachable"] {
            assert!(!log.contains(text), "{node}: {log}");
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c78_three_nodes_that_start_at_once_with_only_a_store_are_one_cluster() {
    let server = PostgresServer::new().await;
    let mut bank = Bank::new("entity");
    let nodes = ["a", "b", "c"];
    for node in nodes {
        spawn_plain(&mut bank, node, &server.url());
    }
    // The orders wait in the pipes, so each node calls as soon as its host has started.
    assert_eq!(add_to_all(&mut bank, &nodes).await, 20 * (1 + 2 + 3));
    for node in nodes {
        assert_eq!(bank.log(node).matches("node up").count(), 2, "{node}");
    }
    assert_no_conflict(&bank, &nodes);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c78_nodes_join_after_a_stop_a_kill_and_an_outage_and_their_old_rows_go() {
    let mut server = PostgresServer::new().await;
    let url = server.url();
    let mut bank = Bank::new("entity");
    let port = free_port();
    start_at(&mut bank, "a", &url, port).await;
    assert_eq!(add_to_all(&mut bank, &["a"]).await, 20);
    start_at(&mut bank, "b", &url, 0).await;
    assert_eq!(add_to_all(&mut bank, &["b"]).await, 20 * 2);
    bank.stop("a").await;
    start_at(&mut bank, "a", &url, port).await;
    assert_eq!(add_to_all(&mut bank, &["a"]).await, 20 * 3);
    assert_no_conflict(&bank, &["a", "b"]);

    bank.kill("a");
    start_at(&mut bank, "a", &url, port).await;
    assert_eq!(add_to_all(&mut bank, &["a"]).await, 20 * 4);

    server.stop(Signal::QUIT);
    bank.logs("b", "store_unavailable").await;
    server.start(&[]).await;
    start_at(&mut bank, "c", &url, 0).await;
    assert_eq!(add_to_all(&mut bank, &["c"]).await, 20 * 5);
    assert_no_conflict(&bank, &["a", "c"]);

    bank.stop("c").await;
    eventually("only running nodes have rows", async || {
        server.count(NODE_ROWS).await == 2
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c78_a_node_joins_for_a_name_or_a_child_and_other_programs_stay_apart() {
    let server = PostgresServer::new().await;
    let url = server.url();
    for role in ["named", "child"] {
        let mut bank = Bank::new("entity");
        start_at(&mut bank, "apart", &url, 0).await;
        bank.role = role;
        start_at(&mut bank, "a", &url, 0).await;
        let balance = bank.add("a", 0).await;
        start_at(&mut bank, "b", &url, 0).await;
        assert_eq!(bank.add("b", 0).await, balance, "{role}");
        assert_no_conflict(&bank, &["a", "b"]);
        assert!(!bank.log("apart").contains("node up"), "{role}");
        for node in ["apart", "a", "b"] {
            bank.stop(node).await;
        }
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c78_with_the_store_as_its_seed_a_node_that_only_calls_joins_before_main() {
    let server = PostgresServer::new().await;
    let mut bank = Bank::new("named");
    start_at(&mut bank, "a", &server.url(), 0).await;
    bank.role = "caller";
    let node = bank.command("b", &server.url()).seed("store");
    let started = bank.spawn("b", 0, node);
    assert_eq!(bank.answer(started).await, STARTED);
    assert!(bank.log("b").contains("node up"));

    let start = async |cluster_name: &str| {
        let config = ClusterConfig::new("t").port(0).seed("store");
        let node = Node::start(config.cluster_name(cluster_name))
            .await
            .unwrap();
        node.open_store(&server.url()).await.unwrap();
        node
    };
    let member = start(&bank.group.cluster_name).await;
    assert_eq!(member.cluster().connected_nodes().len(), 2);
    assert!(member.registry().whereis("bank/1").is_some());
    let other = start("other").await;
    assert_eq!(other.cluster().connected_nodes(), []);
}

/// A node logs its id before it opens its store, so no database has to answer.
#[tokio::test]
#[ignore = "needs root, network namespaces and nft"]
async fn without_a_default_route_a_node_advertises_its_address_in_the_network_of_its_store() {
    let network = Network::create(3);
    network.host(0).run("ip address add 10.1.0.1/24 dev eth0");
    let hosts = format!("{} db\n", host_address(2));
    network.host(0).set_etc_file("hosts", &hosts);

    // The second host is only in one network, so its program may name the store later.
    let mut bank = Bank::new("entity");
    for (host, name, url) in [(0, "a", "postgres://ann@db/shop"), (1, "b", "")] {
        let node = bank.command(name, url).listen("0.0.0.0");
        let node = node.secret(Some("the long secret of these two nodes"));
        bank.spawn(name, 0, node.prefix(network.host(host).prefix()));
        bank.logs(name, &format!("{name}@")).await;
        let log = bank.log(name);
        assert!(
            log.contains(&format!("{name}@{}:", host_address(host))),
            "{log}"
        );
    }
}

struct Plain;

#[noex::server]
impl Plain {
    const fn init() -> Self {
        Self
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c78_a_node_joins_for_a_distributed_child_that_is_not_durable() {
    let server = PostgresServer::new().await;
    let mut nodes = Vec::new();
    for (child, connected) in [("x", 0), ("y", 0), ("x", 1)] {
        let node = Node::start(ClusterConfig::new("t").port(0)).await.unwrap();
        node.open_store(&server.url()).await.unwrap();
        let _inside = node.enter();
        let spec = ChildSpec::new(child, || Plain::start(()));
        let supervisor = DistributedSupervisor::builder("s").child(spec);
        supervisor.start().await.unwrap();
        let name = Global(format!("s/{child}"));
        name.wait_for_holder().await.unwrap();
        assert_eq!(node.cluster().connected_nodes().len(), connected);
        nodes.push(node.clone());
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c78_a_node_that_can_not_join_logs_both_addresses_and_is_not_ready() {
    let server = PostgresServer::new().await;
    let mut bank = Bank::new("entity");
    let nodes = ["a", "b"].map(|name| (name, free_port(), free_port()));
    for (name, port, http_port) in nodes {
        let node = bank.command(name, &server.url());
        let node = node.listen("127.0.0.1").port(port);
        let node = node.secret(Some(&format!("the long secret of the node {name}")));
        let started = bank.spawn(name, port, node.variable("NOEX_HTTP", http_port));
        assert_eq!(bank.answer(started).await, STARTED);
    }
    let [a, b] = nodes.map(|(name, port, _)| format!("{name}@127.0.0.1:{port}"));
    for node in ["a", "b"] {
        bank.logs(node, "event=seed_unreachable").await;
        let words = ["can't connect to a node", &a, &b, "NOEX_SECRET"];
        assert_eq!(bank.group.log(node).lines_with(&words).len(), 1);
    }
    bank.logs("b", "has never connected to this one").await;
    assert!(!bank.log("b").contains("network partition"));
    let secrets = "noex_state WHERE position('long secret'::bytea IN data) > 0";
    assert_eq!(server.count(secrets).await, 0);

    let readiness = async |node: usize| {
        let address = SocketAddr::from(([127, 0, 0, 1], nodes[node].2));
        send(address, "GET /readyz", "", "").await
    };
    assert_eq!(readiness(0).await, (200, "running\n".into()));
    assert_eq!(readiness(1).await, (503, "cut off\n".into()));
    bank.stop("a").await;
    eventually("the node is ready", async || readiness(1).await.0 == 200).await;
    assert_eq!(bank.add("b", 1).await, "1 on b");
}
