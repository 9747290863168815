//! What dynamic children leave in a real store, and what the tools make of it.

use std::process::Command;
use std::time::Duration;

use noex::prelude::*;
use noex_testkit::{PostgresServer, eventually_within, example};
use tempfile::TempDir;

use crate::cli::program::{assert_fails, copy, file_url, noex};

const PATIENCE: Duration = Duration::from_secs(90);
const LISTS: &str = "noex.dynamic_children";

#[derive(Serialize, Deserialize)]
struct Feed(u64);

#[noex::server(durable, protocol = "feed")]
impl Feed {
    fn init() -> Self {
        Self(0)
    }

    /// Returns the number of calls so far, and the epoch.
    #[call]
    fn visit(&mut self, cx: &mut Context<Self>) -> (u64, u64) {
        self.0 += 1;
        (self.0, cx.epoch())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long: claims expire after 10 s; needs PostgreSQL"]
async fn contract_c97_postgres_purges_the_claims_of_terminated_children() {
    let server = PostgresServer::new().await;
    let node = host(&server.url()).await;
    let mut epoch = 0;
    for _ in 0..10 {
        run_once(&node, "acme").await;
        (_, epoch) = run_once(&node, "zeta").await;
    }

    let claims = "noex_state WHERE kind = 'noex.claim' AND key LIKE 'feeds/%'";
    eventually_within(PATIENCE, "the claims are deleted", async || {
        server.count(&format!("{claims} AND data IS NULL")).await == 2
    })
    .await;
    node.stop().await;
    server
        .execute("UPDATE noex_state SET deleted = deleted - interval '1 day'")
        .await;
    let node = host(&server.url()).await;
    eventually_within(PATIENCE, "the claims are purged", async || {
        server.count(claims).await == 0
    })
    .await;

    let (visits, next_epoch) = run_once(&node, "zeta").await;
    assert_eq!(visits, 11);
    assert!(next_epoch > epoch, "{next_epoch} follows {epoch}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn contract_c97_the_tools_edit_check_and_copy_the_list_of_dynamic_children() {
    let folder = TempDir::new().unwrap();
    let [from, to] = ["from.redb", "to.redb"].map(|name| file_url(&folder, name));
    let node = host(&from).await;
    let (_, epoch) = run_once(&node, "gone").await;
    let feeds = DynamicChildren::<()>::of("feeds");
    for id in ["acme", "poison"] {
        node.within(feeds.start_child(id, ())).await.unwrap();
    }
    let store = noex::store::Store::of(node.local()).unwrap();
    assert_eq!(store.states("noex.claim", None).await.unwrap(), []);
    node.stop().await;

    noex(&[
        "children",
        "feeds",
        "--store",
        &from,
        "--terminate",
        "poison",
    ])
    .await
    .unwrap();
    let listed = noex(&["children", "feeds", "--store", &from])
        .await
        .unwrap();
    assert_eq!(listed.trim(), r#"{"id":"acme"}"#);
    assert_fails(
        noex(&["children", "feed", "--store", &from]).await,
        "no list",
    );

    let shown = noex(&["store", "show", &from, LISTS]).await.unwrap();
    assert!(shown.contains("acme") && !shown.contains("gone"), "{shown}");
    assert!(
        noex(&["store", "usage", &from])
            .await
            .unwrap()
            .contains(LISTS)
    );
    for key in ["feeds/0", "--all"] {
        let deleted = noex(&["store", "delete", &from, LISTS, key, "--yes"]).await;
        assert_fails(deleted, "noex children");
    }

    let check = Command::new(example("test_node"))
        .env("TEST_PROGRAM", "troubled_feeds")
        .env("NOEX_STORE", &from)
        .env("NOEX_CHECK_STORE", "true")
        .output()
        .unwrap();
    let text = String::from_utf8(check.stdout).unwrap();
    assert!(text.contains(&format!("{LISTS}: 1 listed")), "{text}");

    copy(&from, &to).await.unwrap();
    let node = host(&to).await;
    let children = node.within(feeds.which_children()).await.unwrap();
    assert_eq!(
        Vec::from_iter(children.iter().map(|child| &*child.id)),
        ["acme"]
    );
    let (visits, next_epoch) = run_once(&node, "gone").await;
    assert_eq!(visits, 2);
    assert!(next_epoch > epoch, "{next_epoch} follows {epoch}");
    node.stop().await;
}

async fn host(url: &str) -> Node {
    let node = Node::start_private().await;
    node.open_store(url).await.unwrap();
    let feeds =
        DistributedSupervisor::dynamic("feeds", |id, ()| ChildSpec::new(id, || Feed::start(())));
    node.within(async { feeds.start().await }).await.unwrap();
    node
}

/// Starts a child, calls it, and terminates it.
async fn run_once(node: &Node, id: &str) -> (u64, u64) {
    node.within(async {
        let feeds = DynamicChildren::<()>::of("feeds");
        feeds.start_child(id, ()).await.unwrap();
        let visit = Global(format!("feeds/{id}")).visit().await.unwrap();
        feeds.terminate_child(id).await.unwrap();
        visit
    })
    .await
}
