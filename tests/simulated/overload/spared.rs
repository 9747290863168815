//! What a server never refuses, whether it is behind or not.

use std::num::NonZeroUsize;
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use tokio::time::{Instant, sleep};

use crate::tills::{
    CALLER, Desk, DeskClient, Market, Settings, Till, TillClient, capacity, has_begun, ms, secs,
    sell, serve, set_handler_time, usual_time,
};
use crate::traffic::{next_number, offer};

const HOST: &str = "a";

async fn market() -> Market {
    let settings = Settings {
        fails_on_overload: true,
        ..Settings::default()
    };
    Market::open(1, &[HOST], settings).await
}

/// Returns how many calls a server handles in this time.
fn calls_in(time: Duration) -> usize {
    (time.as_millis() / usual_time().as_millis()) as usize
}

async fn burst(size: usize) -> usize {
    let calls = (0..size).map(|_| serve(next_number()));
    let results = join_all(calls).await;
    results.iter().filter(|result| result.is_ok()).count()
}

#[tokio::test(start_paused = true)]
async fn contract_c93_a_burst_that_fits_its_time_out_is_answered_also_after_an_overload() {
    let market = market().await;
    let fitting = calls_in(ms(4_950));
    assert_eq!(market.on(HOST, burst(fitting)).await, fitting);

    assert!(market.on(HOST, burst(2 * fitting)).await >= fitting);
    sleep(secs(1)).await;
    assert_eq!(market.on(HOST, burst(fitting)).await, fitting);
    assert_eq!(market.on(CALLER, burst(fitting)).await, fitting);
}

#[tokio::test(start_paused = true)]
async fn contract_c93_callers_in_a_loop_stop_failing_after_a_hiccup() {
    let by_default = Market::open(1, &[HOST], Settings::default()).await;
    loop_through_a_hiccup(by_default).await;
    loop_through_a_hiccup(market().await).await;
}

/// Lets callers that only just fit call one after the other, through one slow handler.
async fn loop_through_a_hiccup(market: Market) {
    let began = Instant::now();
    let caller = |_| async move {
        let mut last_failure = Duration::ZERO;
        while began.elapsed() < secs(40) {
            if Desk::of(0).serve(next_number()).await.is_err() {
                last_failure = began.elapsed();
                sleep(ms(20)).await;
            }
        }
        last_failure
    };
    let callers = market.on(HOST, join_all((0..calls_in(ms(4_950))).map(caller)));
    let hiccup = async {
        sleep(secs(6)).await;
        set_handler_time(secs(1));
        sleep(usual_time()).await;
        set_handler_time(usual_time());
    };
    let (last_failures, ()) = tokio::join!(callers, hiccup);
    let last = last_failures.into_iter().max().unwrap();
    assert!((secs(6)..secs(25)).contains(&last), "{last:?}");
}

#[tokio::test(start_paused = true)]
async fn a_burst_of_calls_with_an_id_waits_for_a_full_mailbox_also_with_fail_on_overload() {
    let market = market().await;
    let burst = async {
        let start = Till::start(9).name(Global("till"));
        let till = start.mailbox_capacity(NonZeroUsize::MIN).await.unwrap();
        join_all((0..10).map(|_| till.sell(next_number()).once())).await
    };
    assert_eq!(market.on(HOST, burst).await, vec![Ok(()); 10]);
}

#[tokio::test(start_paused = true)]
async fn a_store_that_stalls_for_less_than_the_time_out_fails_no_call() {
    let market = market().await;
    let load = offer(0.8 * capacity(), secs(12), sell);
    let stall = async {
        sleep(secs(2)).await;
        market.net.cut_store(HOST);
        sleep(secs(2)).await;
        market.net.heal();
    };
    let (outcomes, ()) = tokio::join!(market.on(HOST, load), stall);
    assert!(outcomes.iter().all(|outcome| outcome.result.is_ok()));
}

#[tokio::test(start_paused = true)]
async fn contract_c93_an_overloaded_server_refuses_only_calls_and_keeps_their_order() {
    let market = market().await;
    let load = offer(4.0 * capacity(), secs(60), serve);
    let others = async {
        sleep(secs(15)).await;
        assert!(market.refused_on(HOST) > 0);
        for from in [HOST, CALLER] {
            market.on(from, send_each_kind()).await;
        }
    };
    tokio::join!(market.on(HOST, load), others);

    sleep(secs(1)).await;
    let handled = market.on(HOST, Desk::of(0).handled()).await.unwrap();
    let of_load = handled.iter().filter(|number| **number < u64::MAX - 2);
    assert!(of_load.is_sorted());
}

async fn send_each_kind() {
    let desk = Desk::of(0);
    // No call can succeed in a second, but noex's own call and a snapshot keep waiting.
    assert_eq!(desk.handled().timeout(secs(1)).await, Err(CallError::Full));
    let snapshot = desk.watch().timeout(secs(1)).await;
    assert_eq!(snapshot.map(drop), Err(CallError::Timeout));
    desk.locate().await.unwrap();

    desk.note(u64::MAX).unwrap();
    noex::cast_wait(&desk).note(u64::MAX - 1).await.unwrap();
    let patient = desk.serve(u64::MAX - 2).timeout(Duration::MAX);
    patient.await.unwrap();
    assert!(has_begun(u64::MAX) && has_begun(u64::MAX - 1));
}

#[tokio::test(start_paused = true)]
async fn a_wait_with_until_outlasts_an_overload() {
    let market = market().await;
    let load = offer(4.0 * capacity(), secs(25), sell);
    let wait = async {
        sleep(secs(15)).await;
        let sales = 24 * capacity() as u64;
        let till = Till::of(0);
        let sold = till.totals().until(move |till| till.sales >= sales);
        market.on(CALLER, sold).await
    };
    let (_outcomes, waited) = tokio::join!(market.on(HOST, load), wait);
    waited.unwrap();
}
