//! Orders go through an outage of the provider, a bad release and its roll-back, a join, a pause of
//! the database and a deployment. Nothing but the nodes changes the store.

use std::collections::BTreeMap;
use std::time::Duration;

use noex::job::JobError;
use noex_testkit::{PostgresServer, is_long_run};
use test_stores::purchase::REQUESTS_MAX;
use tokio::time::Instant;

use super::audit::states;
use super::provider::Provider;
use super::shops::Shops;
use crate::stores::checking::{assert_exits, check_store};
use crate::stores::connections::Connections;

/// It is longer than a lease, and than the time that a stop gives to jobs by default.
const LONG: Duration = Duration::from_secs(6);

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c82_each_order_is_charged_once_and_gets_its_result_through_a_bad_day() {
    survive_a_bad_day(Connections::Default).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long, and needs PostgreSQL"]
async fn with_16_connections_each_order_is_charged_once_through_a_bad_day() {
    survive_a_bad_day(Connections::Sixteen).await;
}

async fn survive_a_bad_day(connections: Connections) {
    let mut orders = match connections {
        Connections::Default => 1_000,
        // Each step of a job waits for a delayed batch.
        Connections::Sixteen => 300,
    };
    if is_long_run() {
        orders *= 10;
    }
    let mut database = PostgresServer::new().await;
    connections.prepare(&database, &database.url()).await;
    let provider = Provider::start().await;
    let mut shops = Shops::new(database.url(), provider.addr);
    shops.variables = vec![
        ("TEST_BILLING", provider.addr.to_string()),
        ("NOEX_JOB_STOP_TIMEOUT", "1m".into()),
    ];
    shops.open_max = orders / 10;
    shops.placed_max = orders / 2;
    shops.variables.extend(connections.variables());
    for _ in 0..3 {
        shops.start().await;
    }
    shops.during(connections.wait_until_used(&database)).await;
    shops.work(orders / 10).await;

    provider.books().is_down = true;
    let failures = provider.books().failures + orders / 10;
    let have_failed = |_: &Shops| provider.books().failures >= failures;
    shops.until("charges fail", have_failed).await;

    // The program has both releases, so its check has a line for each.
    let warning = r#"step "quote": its stored value can't be decoded"#;
    assert_exits(check_store(&database.url()), 1, &[warning, "tax"]);
    shops.variables.push(("TEST_BAD_RELEASE", "1".into()));
    deploy(&mut shops).await;
    provider.books().is_down = false;
    let is_noticed = |shops: &Shops| shops.has_logged("job does not fit this release");
    shops.until("the release fails", is_noticed).await;
    shops.variables.pop();
    deploy(&mut shops).await;

    // Some charges are open during all of the rest.
    provider.hold();
    shops.placed_max = orders * 3 / 4;
    let is_full = |_: &Shops| provider.held().len() == REQUESTS_MAX;
    shops.until("charges are open", is_full).await;
    let holder = provider.held().remove(0);

    let new = shops.start().await;
    let has_share = |shops: &Shops| shops.log_of(&new).contains("took over children");
    shops.until("the new node has its share", has_share).await;
    database.pause(LONG).await;

    shops.begin_to_stop(&holder);
    let began = Instant::now();
    shops
        .until("its time is over", |_| began.elapsed() > LONG)
        .await;
    assert_eq!(provider.held_and_connected(), REQUESTS_MAX);
    provider.release();
    let log = shops.wait_for_stop(&holder).await;
    assert!(
        !log.contains("crash") && !log.contains("unclean_stop"),
        "{log}"
    );

    shops.finish(orders).await;
    let store = noex_store::open_to_read(&database.url()).await.unwrap();
    let mut charges = BTreeMap::new();
    for (order, is_paid) in provider.books().charges.values() {
        assert_eq!(charges.insert(*order, vec![Ok(*is_paid)]), None, "{order}");
    }
    test_stores::wait::eventually("each result is stored", async || {
        let bills: Vec<(u64, Vec<Result<bool, JobError>>)> = states(&*store, "bill").await;
        BTreeMap::from_iter(bills) == charges
    })
    .await;
    assert_eq!(charges.len(), orders);
    println!(
        "{orders} orders; {} requests have failed",
        provider.books().failures
    );
}

async fn deploy(shops: &mut Shops) {
    for node in Vec::from_iter(shops.running()) {
        shops.stop(&node).await;
        shops.start().await;
    }
}
