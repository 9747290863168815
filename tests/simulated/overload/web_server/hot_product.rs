//! One product gets more requests than it can handle, or a burst that it can.

use std::time::Duration;

use noex_testkit::quick_or_thorough;

use super::shop::{Calls, Pool, SECOND, Shop, goodput};

/// Each product can handle 100 calls a second.
const LARGE_POOL: Pool = Pool {
    size: 100,
    time: Duration::from_millis(10),
};

/// Offers twice the capacity. From `steady` on, the queue has its final length.
async fn twice_the_capacity(nodes: &[&'static str], calls: Calls, steady: u32) {
    let seconds = steady + quick_or_thorough(3, 30);
    let steady = steady * SECOND;
    let end = seconds * SECOND;
    let shop = Shop::start(nodes, LARGE_POOL, calls).await;

    let (hot, cold) = tokio::join!(
        shop.clients(200 * seconds, end, 0..1, 0),
        shop.clients(5 * seconds, end, 1..3, 0),
    );

    let goodput = goodput(&hot, steady..end);
    let count = |status| hot.iter().filter(|hot| hot.status == status).count();
    let later = hot.iter().filter(|hot| hot.sent > steady);
    let failures = Vec::from_iter(later.filter(|hot| hot.status != 200));
    let late = failures
        .iter()
        .filter(|hot| hot.received - hot.sent > SECOND / 10)
        .count();
    let sold = shop.sold(0).await;
    println!(
        "goodput {goodput}, 200: {}, 503: {}, 504: {}, sold {sold}, {late} of {} failures are late",
        count(200),
        count(503),
        count(504),
        failures.len(),
    );
    assert!(goodput >= 90.0);
    assert!(failures.iter().all(|failure| failure.status == 503));
    assert!(!failures.is_empty() && late <= failures.len() / 20);
    assert!((count(200)..=count(200) + count(504)).contains(&sold));
    for cold in cold {
        assert_eq!(cold.status, 200);
        assert!(cold.received - cold.sent < SECOND / 5, "{cold:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c93_a_web_server_refuses_the_excess_of_a_hot_key_at_once() {
    // After 5 s, the web server has 500 open calls.
    twice_the_capacity(&["a"], Calls::Once, 6).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: 4,000 calls on three nodes"]
async fn contract_c93_three_web_servers_refuse_the_excess_of_a_hot_key_at_once() {
    // After 10 s, a call has run out of time in the mailbox, and noex refuses the excess. The calls
    // that it has accepted until then take 5 s more.
    twice_the_capacity(&["a", "b", "c"], Calls::Plain, 16).await;
}

#[tokio::test(start_paused = true)]
async fn a_web_server_refuses_no_burst_that_fits_the_time_out() {
    let pool = Pool {
        size: 1,
        ..LARGE_POOL
    };
    for (count, keys, calls) in [(450, 0..1_000, Calls::Plain), (700, 0..1, Calls::Once)] {
        let shop = Shop::start(&["a"], pool, calls).await;
        let responses = shop.clients(count, Duration::ZERO, keys, 0).await;
        assert!(responses.iter().all(|response| response.status == 200));
    }
}

#[tokio::test(start_paused = true)]
async fn a_web_server_refuses_no_call_that_outlasts_a_stall_of_the_store() {
    let shop = Shop::start(&["a"], LARGE_POOL, Calls::Once).await;
    shop.stall_commits(9 * SECOND);
    let responses = shop.clients(300, 10 * SECOND, 0..40, 0).await;
    assert!(responses.iter().all(|response| response.status == 200));
}
