//! Runs the latest release on messages that no server has sent.

use noex::prelude::*;
use noex_testkit::PostgresServer;
use test_stores::wait::eventually;

use super::program::Release;

/// A part of the account of the release's program.
#[derive(Serialize, Deserialize)]
struct Account {
    rung: Vec<String>,
}

#[noex::server(entity, durable, protocol = "release-account")]
impl Account {
    fn init(_name: String) -> Self {
        Self { rung: Vec::new() }
    }

    #[cast]
    fn ring(&mut self, name: String) {
        self.rung.push(name);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL, and the latest release: `scripts/releases.sh node`"]
async fn the_latest_release_handles_messages_from_outside() {
    let server = PostgresServer::new().await;
    let node = Node::start_local().await;
    let store = node.open_store(&server.url()).await.unwrap();
    let account = Account::of("outside");
    let late = store
        .prepare(&account, |to| to.ring("late".into()))
        .unwrap();
    let mut client = server.client().await;
    let tx = client.transaction().await.unwrap();
    tx.execute(late.sql(), &[&late.bytes()]).await.unwrap();
    let delivered = store.deliver(&account, |to| to.ring("delivered".into()));
    delivered.await.unwrap();

    let old = Release::latest()
        .program()
        .node("old", "write-receipts stay");
    let _old = old.store(&server.url()).spawn();
    let is_empty = async || server.count("noex_message").await == 0;
    eventually("the first message is handled", is_empty).await;
    tx.commit().await.unwrap();
    eventually("the late message is handled", is_empty).await;
    let account = store.read::<Account>("outside").await.unwrap();
    assert_eq!(account.unwrap().rung, ["delivered", "late"]);
}
