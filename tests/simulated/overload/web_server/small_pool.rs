//! The handlers of a node share a pool, which is too small for all requests.

use std::time::Duration;

use super::shop::{Calls, Pool, SECOND, Shop, goodput};

/// Each node can handle 50 calls a second.
const POOL: Pool = Pool {
    size: 5,
    time: Duration::from_millis(100),
};

#[tokio::test(start_paused = true)]
async fn contract_c93_a_web_server_with_a_small_pool_answers_as_many_requests_as_it_can() {
    let shop = Shop::start(&["a"], POOL, Calls::Plain).await;
    let end = 12 * SECOND;

    let responses = shop.clients(1_500, end, 0..600, 3).await;

    let goodput = goodput(&responses, 9 * SECOND..end);
    assert!(goodput >= 45.0, "{goodput}");
    for response in responses {
        assert!([200, 503].contains(&response.status), "{response:?}");
    }
}

async fn lose_a_node(calls: Calls) {
    let killed = SECOND;
    let restarted = killed + 60 * SECOND;
    let recovered = restarted + 60 * SECOND;
    let end = recovered + 10 * SECOND;

    let shop = Shop::start(&["a", "b", "c"], POOL, calls).await;
    let faults = async {
        shop.wait_until(killed).await;
        shop.kill("c");
        shop.wait_until(restarted).await;
        shop.start_node("c").await;
    };
    // The load is 80 % of the capacity of three nodes.
    let count = 120 * end.as_secs() as u32;
    let (responses, ()) = tokio::join!(shop.clients(count, end, 0..600, 3), faults);

    let meanwhile = goodput(&responses, killed..restarted);
    let at_last = goodput(&responses, restarted - 10 * SECOND..restarted);
    let failures = responses.iter().filter(|response| response.status != 200);
    let last_failure = failures.map(|response| response.received).max();
    let slow = responses
        .iter()
        .filter(|response| response.received - response.sent > 5 * SECOND);
    let last_slow = slow.map(|response| response.received).max();
    println!(
        "{calls:?}: {meanwhile} and at last {at_last} answers/s; restart at \
             {restarted:?}, last failure at {last_failure:?}, last slow answer at {last_slow:?}"
    );
    assert!(meanwhile >= 80.0 && at_last >= 80.0);
    assert!(last_failure < Some(recovered) && last_slow < Some(recovered));
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: two minutes of load on three nodes"]
async fn contract_c93_plain_calls_to_small_pools_recover_from_the_loss_of_a_node() {
    lose_a_node(Calls::Plain).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: two minutes of load on three nodes"]
async fn contract_c93_calls_with_once_to_small_pools_recover_from_the_loss_of_a_node() {
    lose_a_node(Calls::Once).await;
}
