//! One tenant has an import, and others a few orders each, while a node is killed, one stops, and
//! an operator pauses the import. The provider counts the requests.

use std::collections::BTreeMap;
use std::time::Duration;

use noex::job::JobError;
use noex_testkit::PostgresServer;
use test_stores::purchase::{IMPORT, REQUESTS_MAX, TENANT_REQUESTS_MAX, tenant_of};
use tokio::time::Instant;

use super::audit::states;
use super::provider::Provider;
use super::shops::Shops;
use crate::cli::program::noex;

const KIND: &str = "noex.job:metered.collect";

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c83_a_provider_sees_the_limits_the_rates_and_the_turns_of_three_nodes() {
    let database = PostgresServer::new().await;
    let url = database.url();
    let provider = Provider::start().await;
    let mut shops = Shops::new(url.clone(), provider.addr);
    shops.variables = vec![("TEST_METERED", provider.addr.to_string())];
    (shops.open_max, shops.placed_max) = (1_000, 0);
    for _ in 0..3 {
        shops.start().await;
    }
    let charges = |is_of_import: bool| {
        let books = provider.books();
        let orders = books.charges.values().map(|(order, _)| *order);
        orders
            .filter(|order| (tenant_of(*order) == 0) == is_of_import)
            .count()
    };

    // While requests are slow, the limits count.
    provider.books().delay = Duration::from_millis(200);
    let import = IMPORT as usize;
    shops.placed_max = import;
    shops.work(5).await;
    shops.placed_max += 40;
    shops
        .until("the others are charged", |_| charges(false) == 40)
        .await;
    assert!(charges(true) < import / 2, "{}", charges(true));

    let holder = provider.books().requests.last().unwrap().node.clone();
    shops.kill(&holder).await;
    shops.start().await;
    shops.work(10).await;

    // Now the rates count.
    provider.books().delay = Duration::ZERO;
    noex(&["store", "pause", &url, KIND, "--key", "0"])
        .await
        .unwrap();
    shops.placed_max += 100;
    shops
        .until("the others are charged", |_| charges(false) == 140)
        .await;
    let imported = charges(true);
    let holder = provider.books().requests.last().unwrap().node.clone();
    shops.stop(&holder).await;
    shops.placed_max += 300;
    shops
        .until("the others are charged", |_| charges(false) == 440)
        .await;
    assert!(charges(true) == imported && imported < import);

    noex(&["store", "resume", &url, KIND, "--key", "0"])
        .await
        .unwrap();
    shops.finish(import + 440).await;
    check_requests(&provider);

    let store = noex_store::open_to_read(&url).await.unwrap();
    let mut paid = BTreeMap::new();
    for (order, is_paid) in provider.books().charges.values() {
        assert_eq!(paid.insert(*order, vec![Ok(*is_paid)]), None, "{order}");
    }
    test_stores::wait::eventually("each result is stored", async || {
        let bills: Vec<(u64, Vec<Result<bool, JobError>>)> = states(&*store, "metered").await;
        BTreeMap::from_iter(bills) == paid
    })
    .await;
}

fn check_requests(provider: &Provider) {
    let books = provider.books();
    assert_eq!(books.open_max, REQUESTS_MAX);
    let of_tenant = books.requests.iter().map(|request| {
        let own = |order: &&u64| tenant_of(**order) == tenant_of(request.order);
        request.open.iter().filter(own).count()
    });
    assert_eq!(of_tenant.max(), Some(TENANT_REQUESTS_MAX));

    // A second can also have the requests that were delayed on their way, and those of 100 ms that
    // a late queue makes up for.
    let all = Vec::from_iter(books.requests.iter().map(|request| request.time));
    let most = most_in_a_second(&all);
    assert!(most <= 100 + 10 + REQUESTS_MAX, "{most}");
    let import = books
        .requests
        .iter()
        .filter(|request| tenant_of(request.order) == 0);
    let most_of_import = most_in_a_second(&Vec::from_iter(import.map(|request| request.time)));
    assert!(
        most_of_import <= 40 + 4 + TENANT_REQUESTS_MAX,
        "{most_of_import}"
    );
    println!("at most {most} requests in a second, and {most_of_import} of one tenant");
}

fn most_in_a_second(times: &[Instant]) -> usize {
    let second = |(index, first): (usize, &Instant)| {
        times[index..].partition_point(|time| *time < *first + Duration::from_secs(1))
    };
    times.iter().enumerate().map(second).max().unwrap()
}
