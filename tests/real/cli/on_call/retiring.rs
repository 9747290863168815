//! `noex store delete KIND --all`.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use noex::prelude::*;
use noex_core::task::within;
use noex_durable::backend::NO_LEASE;
use noex_store::{Retirement, RetirementError};
use noex_testkit::{PgBouncer, PostgresServer};
use tempfile::TempDir;
use tokio::sync::Notify;

use super::shop::{ERASED, Sale, SaleClient, Shop};
use super::terminal::run;
use crate::cli::copy::write;
use crate::cli::listing::store;
use crate::cli::program::file_url;
use crate::stores::checking::{assert_exits, check_store};
use crate::stores::host::start_caller;
use crate::stores::stored_wallets::state;

#[derive(Serialize, Deserialize)]
struct Register;

#[noex::server(durable, protocol = "retired-register")]
impl Register {
    const fn init() -> Self {
        Self
    }
}

fn delete(url: &str, kind: &str) -> (i32, String) {
    run(&["store", "delete", url, kind, "--all", "--yes"])
}

/// Stores enough states for three steps.
async fn add_sales(url: &str) {
    write(
        url,
        &Vec::from_iter((10_000..12_500).map(|key| state("sale", key, 0, ()))),
    )
    .await;
}

/// Drops a deletion in the middle of the states.
async fn interrupt(url: &str) {
    let retirement = Retirement::open(url, "sale").await.unwrap();
    let rows = AtomicU64::new(0);
    let is_far = Notify::new();
    let progress = |more| {
        if rows.fetch_add(more, Relaxed) + more >= 1_000 {
            is_far.notify_one();
        }
    };
    tokio::select! {
        biased;
        () = is_far.notified() => {}
        outcome = retirement.delete(&progress) => panic!("{outcome:?}"),
    }
    retirement.backend().close(NO_LEASE).await.unwrap();
}

async fn retires_the_sales(url: &str, refusal: &str) {
    let shop = Shop::start(url).await;
    shop.have_a_bad_day().await;
    assert_exits(delete(url, "sale"), 2, &["nothing was changed", refusal]);
    shop.node.stop().await;
    add_sales(url).await;
    write(
        url,
        &[
            state("noex.job:sale.v2.mail", 0, 0, ()),
            state("sale.v2", 1, 0, ()),
        ],
    )
    .await;
    assert_exits(
        check_store(url),
        3,
        &["sale: not checked", "sale.ship: not checked"],
    );

    let before = store(&["usage", url]).await;
    let shown = [
        "states: 2559\n",
        "views: 59\n",
        "log entries: 46\n",
        "timers and messages: 4\n",
        "rows of jobs",
        "job summaries: 3\n",
        "add `--yes`",
    ];
    assert_exits(run(&["store", "delete", url, "sale", "--all"]), 2, &shown);
    assert_eq!(store(&["usage", url]).await, before);

    interrupt(url).await;
    assert_exits(delete(url, "sale"), 0, &["all of sale is deleted"]);
    assert_eq!(store(&["usage", url]).await, before[1..]);
    assert_exits(delete(url, "sale"), 1, &["nothing of the kind"]);
    assert_exits(
        delete(url, "sale.v2"),
        0,
        &["states: 1\n", "their queues: 1\n"],
    );
    assert_exits(check_store(url), 0, &["passed"]);

    // The name can be used again.
    let shop = Shop::start(url).await;
    assert_eq!(shop.erased_address().await, None);
    assert_eq!(shop.store.backlog().await, Ok(vec![]));
    shop.until_logged("delete all of sale").await;
    shop.have_a_bad_day().await;
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn contract_c95_a_retired_type_is_deleted_from_a_file() {
    let folder = TempDir::new().unwrap();
    retires_the_sales(&file_url(&folder, "data"), "has this file open").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn contract_c95_a_retired_type_is_deleted_from_postgresql() {
    let server = PostgresServer::new().await;
    retires_the_sales(&server.url(), "without a network").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn contract_c95_a_deletion_stops_for_a_node_that_hosts_the_type_meanwhile() {
    let server = PostgresServer::new().await;
    let url = server.url();
    add_sales(&url).await;
    let retirement = Retirement::open(&url, "sale").await.unwrap();
    let assert_stops = async || {
        let outcome = retirement.delete(&|_| {}).await;
        assert!(
            matches!(outcome, Err(RetirementError::HostedMeanwhile)),
            "{outcome:?}"
        );
    };

    let node = start_caller().await;
    node.open_store(&url).await.unwrap();
    assert_eq!(retirement.count(&|_| {}).await.unwrap().states, 2_500);
    within(node.local(), Sale::host(Arc::default()).into_future())
        .await
        .unwrap();
    within(node.local(), async { Sale::of(ERASED).move_to(1).await })
        .await
        .unwrap();
    assert_stops().await;
    assert_exits(delete(&url, "sale"), 2, &["the node t@", "hosts this type"]);

    // What the node has written is safe after it has gone, too.
    node.stop().await;
    assert_stops().await;
    assert_eq!(
        server
            .count("noex_state WHERE kind = 'sale' AND data IS NOT NULL")
            .await,
        2_501
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_running_named_server_protects_only_its_own_type_also_with_a_pooler_and_patches() {
    let server = PostgresServer::new().await;
    let pooler = PgBouncer::start(&server, 4).await;
    add_sales(&server.url()).await;
    noex_store::set_patches(&server.url(), true).await.unwrap();
    server
        .execute("UPDATE noex_state SET base = data, data = '\\xc1dbffff' WHERE kind = 'sale'")
        .await;
    let node = start_caller().await;
    node.open_store(&server.url()).await.unwrap();
    within(node.local(), async {
        Register::start(()).name("front desk").await
    })
    .await
    .unwrap();

    assert_exits(
        delete(&pooler.url(), "retired-register"),
        2,
        &["nothing was changed", "\"front desk\""],
    );
    assert_exits(delete(&pooler.url(), "sale"), 0, &["states: 2500\n"]);
    assert_eq!(
        server
            .count("noex_state WHERE kind = 'sale' AND deleted IS NULL")
            .await,
        0
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistaken_command_deletes_and_creates_nothing() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "typo");
    assert_exits(
        run(&["store", "delete", &url, "sale", "--yes"]),
        2,
        &["KEY"],
    );
    assert_exits(
        run(&["store", "delete", &url, "sale", "7", "--all"]),
        2,
        &["--all"],
    );
    for kind in ["noex.claim", "noex.job:sale.mail"] {
        assert_exits(delete(&url, kind), 2, &["noex itself"]);
    }
    assert_exits(delete(&url, "sale"), 2, &["typo"]);
    assert_eq!(folder.path().read_dir().unwrap().count(), 0);
}
