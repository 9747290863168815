//! Lets a released program without `per` take over jobs that wait for the turn of their key.

use std::future::pending;
use std::time::Duration;

use noex::job::{Failure, Job};
use noex::prelude::*;
use noex::store::Store;
use noex_durable::backend::auxiliary_tables::MessageList;
use noex_testkit::PostgresServer;
use serde_json::json;
use tempfile::TempDir;
use test_stores::wait::eventually;

use super::program::Release;
use crate::cli::program::file_url;

#[path = "../../releases/node/value.rs"]
mod value;

/// The order of `tests/releases/node/jobs.rs`, with `per`.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct Order(serde_json::Value);

#[noex::server(entity, durable, protocol = "release-order")]
impl Order {
    fn init(_stage: String) -> Self {
        Self(json!({ "job": null, "reservations": 0, "charges": [], "results": [] }))
    }

    #[call]
    fn place(&mut self, cx: &mut Context<Self>) {
        cx.job()
            .checkout("filed".into(), value::Value::new("argument"));
    }

    #[job(timeout = Duration::from_hours(1), per(stage))]
    async fn checkout(stage: String, value: value::Value, _job: Job<Self>) -> Result<(), Failure> {
        drop((stage, value));
        pending().await
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL, and the latest release: `scripts/releases.sh node`"]
async fn contract_c83_the_latest_release_runs_a_job_that_this_one_has_filed() {
    let old = Release::latest().program();
    let folder = TempDir::new().unwrap();
    let server = PostgresServer::new().await;
    for url in [file_url(&folder, "data"), server.url()] {
        let node = Node::start_local().await;
        let store = node.open_store(&url).await.unwrap();
        noex_core::task::within(node.local(), file_a_job(&store)).await;
        node.stop().await;
        old.run("filed-job-finish", &url).unwrap();
    }
}

async fn file_a_job(store: &Store) {
    Order::host(()).await.unwrap();
    let control = store.job_control("release-order", "checkout");
    control.key("filed").pause().await.unwrap();
    Order::of("filed").place().await.unwrap();

    let list = MessageList {
        kind: "noex.job:release-order.checkout".into(),
        is_parked_only: false,
        after: None,
    };
    let rows = async || {
        store
            .backend()
            .auxiliary()
            .list_messages(&list)
            .await
            .unwrap()
    };
    eventually("it has a ticket, a head and a turn", async || {
        rows().await.len() == 4
    })
    .await;
}
