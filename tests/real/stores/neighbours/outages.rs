//! Tests what a node logs about its database, and how often it logs in.

use std::time::Duration;

use noex::prelude::*;
use noex_core::task::within;
use noex_testkit::PostgresServer;
use test_stores::wait::eventually;
use tokio::time::{Instant, interval};

const DISCONNECT: &str =
    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'ann'";

#[derive(Serialize, Deserialize)]
struct Composer(String);

#[noex::server(entity, durable, protocol = "composer")]
impl Composer {
    const fn init(name: String) -> Self {
        Self(name)
    }

    #[view]
    fn view(&self) -> String {
        self.0.clone()
    }

    #[call]
    fn name(&self) -> String {
        self.0.clone()
    }
}

/// Starts a node that keeps its events.
pub(super) async fn start_node(url: &str) -> Node {
    let node = Node::start_local().await;
    node.local().keep_events();
    within(node.local(), node.open_store(url)).await.unwrap();
    node
}

pub(super) fn events_with(node: &Node, text: &str) -> usize {
    let events = node.local().events();
    events
        .iter()
        .filter(|event| event.text.contains(text))
        .count()
}

async fn server_with_ann() -> PostgresServer {
    let server = PostgresServer::new().await;
    let user = "CREATE USER ann PASSWORD 'sesame'; GRANT CREATE ON SCHEMA public TO ann";
    server.execute(user).await;
    server
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c79_each_cause_of_an_outage_is_logged() {
    let server = server_with_ann().await;
    let node = start_node(&server.url().replace("admin", "ann:sesame")).await;
    for (change, cause) in [
        ("CONNECTION LIMIT 0", "too many connections"),
        ("PASSWORD 'other'", "password authentication failed"),
    ] {
        server
            .execute(&format!("ALTER USER ann {change}; COMMIT; {DISCONNECT}"))
            .await;
        let began = Instant::now();
        eventually(cause, async || events_with(&node, cause) > 0).await;
        // The same cause is logged again after this time.
        assert!(began.elapsed() < Duration::from_secs(25), "{cause}");
    }
    assert_eq!(events_with(&node, "too many connections"), 1);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c79_refused_logins_back_off() {
    let server = server_with_ann().await;
    let folder = server.folder().display();
    let address = format!(
        "host={folder} port={} user=ann dbname=postgres",
        server.port
    );
    let store = noex_store::open(&address).await.unwrap();
    server
        .execute(&format!(
            "ALTER USER ann CONNECTION LIMIT 0; COMMIT; {DISCONNECT}"
        ))
        .await;
    eventually("a login is refused", async || {
        store.begin_lease().await.is_err()
    })
    .await;
    let mut retries = interval(Duration::from_millis(10));
    for _retry in 0..200 {
        retries.tick().await;
        store.begin_lease().await.unwrap_err();
    }
    let logins = server.log().matches("too many connections").count();
    assert!((2..60).contains(&logins), "{logins}");

    server.execute("ALTER USER ann CONNECTION LIMIT -1").await;
    eventually("the store is back", async || {
        store.begin_lease().await.is_ok()
    })
    .await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_type_with_a_view_is_warned_of_an_encoding_that_lacks_characters() {
    let server = PostgresServer::new().await;
    server
        .execute("CREATE DATABASE latin ENCODING LATIN1 TEMPLATE template0")
        .await;
    for (database, warnings) in [("postgres", 0), ("latin", 1)] {
        let node = start_node(&format!("{}?dbname={database}", server.url())).await;
        let name = async |name: &str| {
            let call = async { Composer::of(name.to_owned()).name().await };
            within(node.local(), call).await
        };
        within(node.local(), async { Composer::host(()).await })
            .await
            .unwrap();
        assert_eq!(
            events_with(&node, "kind=composer encoding=LATIN1"),
            warnings
        );
        assert_eq!(name("Händel").await.unwrap(), "Händel");
        assert_eq!(name("Dvořák").await.is_err(), warnings == 1);
        assert_eq!(events_with(&node, "not UTF-8"), warnings);
        assert_eq!(events_with(&node, "lacks a character").min(1), warnings);
    }
}
