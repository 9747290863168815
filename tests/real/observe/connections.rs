//! The metrics and the dashboard count the connections to servers.

use std::net::SocketAddr;

use noex::Connection;
use noex::prelude::*;
use noex::testing::TestCluster;
use noex_testkit::{Browser, eventually};
use serde_json::Value;

use crate::cli::parked_tools::{TOKEN, send};
use crate::observe::dashboard::sign_in;

#[derive(Serialize, Deserialize)]
struct Board {
    notes: u32,
}

#[noex::server(entity, durable, protocol = "board")]
impl Board {
    fn init(_number: u8) -> Self {
        Self { notes: 0 }
    }

    #[connect]
    fn join(&self, _user: String) -> u32 {
        self.notes
    }

    #[call]
    fn add_note(&mut self) {
        self.notes += 1;
    }

    #[cast]
    fn end(&self) -> Flow {
        Flow::Stop(ExitReason::Normal)
    }
}

/// Node "a" has the boards, "b" has their clients, and "c" does not know the type. Board 7 has two
/// connections with one label, and board 8 has one.
async fn start() -> (TestCluster, Vec<Connection<u32>>) {
    let net = noex::testing::cluster(3).await;
    for name in ["a", "b", "c"] {
        net.open_store(name).await.unwrap();
        net.node(name).observer().await;
    }
    net.run_on("a", Board::host(())).await.unwrap();

    let mut connections = Vec::new();
    for number in [7, 7, 8] {
        let connect = async {
            Board::of(number).add_note().await.unwrap();
            let mut connection = Board::of(number).join("ann".into()).await.unwrap();
            connection.recv().await.unwrap();
            connection
        };
        connections.push(net.run_on("b", connect).await);
    }
    (net, connections)
}

async fn has_sample(node: &Node, sample: &str) -> bool {
    let metrics = node.observer().await.metrics().await;
    metrics.lines().any(|line| line == sample)
}

async fn serve(node: &Node) -> SocketAddr {
    let observer = node.observer().await;
    observer
        .listen_with_token(([127, 0, 0, 1], 0).into(), TOKEN.parse().unwrap())
        .unwrap()
}

async fn get(address: SocketAddr, route: &str) -> Value {
    let (_status, body) = send(address, &format!("GET /api/{route}"), TOKEN, "").await;
    serde_json::from_str(&body).unwrap()
}

async fn pid_of_board(net: &TestCluster, number: u8) -> String {
    let board = net.run_on("a", Board::of(number).locate()).await.unwrap();
    board.pid().to_string().replace(['<', '>'], "")
}

#[tokio::test]
async fn the_metrics_count_connections_at_the_server_and_reconnects_at_the_client() {
    let (net, mut connections) = start().await;
    let host = net.node("a");
    let client = net.node("b");
    assert!(has_sample(&host, "noex_connections 3").await);
    assert!(has_sample(&client, "noex_connections 0").await);
    assert!(has_sample(&client, "noex_connection_reconnects_total 0").await);

    net.run_on("b", async {
        Board::of(8).end().unwrap();
        assert_eq!(connections[2].recv().await, Ok(Some(1)));
    })
    .await;
    assert!(has_sample(&client, "noex_connection_reconnects_total 1").await);
    assert!(has_sample(&host, "noex_connection_reconnects_total 0").await);
    assert!(has_sample(&host, "noex_connections 3").await);

    drop(connections);
    eventually("none is listed", async || {
        has_sample(&host, "noex_connections 0").await
    })
    .await;
}

#[tokio::test]
async fn any_node_tells_the_connections_of_an_entity_and_starts_none() {
    let (net, _connections) = start().await;
    let pid = pid_of_board(&net, 7).await;
    for name in ["a", "c"] {
        let address = serve(&net.node(name)).await;
        for (id, count) in [(7, 2), (8, 1), (9, 0)] {
            let route = format!("entity/connections?kind=board&id={id}");
            eventually(&route, async || {
                get(address, &route).await["count"] == count
            })
            .await;
        }
        let route = format!("process?pid={pid}");
        eventually(&route, async || {
            get(address, &route).await["connections"] == 2
        })
        .await;

        let unknown = get(address, "entity/connections?kind=other&id=7").await;
        assert_eq!(unknown.get("count"), Some(&Value::Null));
        let without_id = "GET /api/entity/connections?kind=board";
        assert_eq!(send(address, without_id, TOKEN, "").await.0, 400);
        assert_eq!(send(address, without_id, "", "").await.0, 401);
    }
    assert!(has_sample(&net.node("a"), "noex_entities{entity=\"board\"} 2").await);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn the_page_of_an_entity_and_the_panel_of_its_process_show_its_connections() {
    let browser = Browser::start();
    let (net, mut connections) = start().await;
    let port = serve(&net.node("c")).await.port();
    let pid = pid_of_board(&net, 7).await;
    browser.open(&format!(
        "http://localhost:{port}/#/entity?kind=board&id=7&pid={pid}"
    ));
    sign_in(&browser, TOKEN);
    browser.sees(".facts", "Connections2");

    browser.sees(".title", "2\u{a0}connections");
    drop(connections.remove(0));
    browser.sees(".title", "1\u{a0}connection");
    assert_eq!(browser.console.take(), [""; 0]);
}
