//! `deploy/promote.sh` and the verdict meet good and bad releases, with a real 1 % of the keys.

use noex_testkit::Browser;
use rustix::process::Signal;
use test_stores::wait::eventually;

use super::store_front::StoreFront;
use crate::observe::dashboard::sign_in;
use crate::observe::prometheus::Prometheus;

/// Long enough for each mistake, so that only the verdict ends a step.
const WATCH: &str = "--watch 180 --timeout 30s 1.5.0";

#[track_caller]
fn check((code, text): (i32, String), expected: i32, parts: &[&str]) {
    assert_eq!(code, expected, "{text}");
    for part in parts {
        assert!(text.contains(part), "{part}:\n{text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL, Chromium, prometheus and jq"]
async fn contract_c92_a_release_that_aborts_is_worse_after_its_restart_until_it_is_taken_back() {
    let mut shop = StoreFront::start("aborts").await;
    let [a, b, _] = shop.ports;
    let prometheus = Prometheus::start(&[("shop", "a", a), ("shop", "b", b)]);
    shop.operator.run("share 1% --version 1.5.0");
    shop.restart_canary().await;

    assert_eq!(shop.until_status_has("reset its share to 0%").await, 1);
    shop.operator.check("status", 1, "worse: crash");
    prometheus.wait_for_alert(
        "NoexCanaryFails",
        r#"program_version="1.5.0",reason="crash""#,
    );
    let browser = Browser::start();
    browser.open(&format!("http://localhost:{a}"));
    sign_in(&browser, shop.operator.token);
    browser.sees("[aria-label=Shares]", "worse: crash");
    browser.sees(".node.up.failure", "share 0%");
    browser.until("document.querySelectorAll('.node.up.failure').length === 1");

    check(shop.promote(WATCH).await, 1, &["crashed", "is taken back"]);
    eventually("the verdict ends", async || {
        !shop.operator.run("status").1.contains("worse")
    })
    .await;
    prometheus.wait_for(r#"absent(ALERTS{alertname="NoexCanaryFails"})"#);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long, and needs PostgreSQL and jq"]
async fn contract_c92_the_script_stops_a_release_whose_main_returns() {
    let mut shop = StoreFront::start("exits").await;
    let promotion = shop.promote(WATCH);
    shop.restart_canary().await;
    let (code, text) = promotion.await;
    assert!(text.contains("canary has exited by itself"), "{text}");
    // The script can be faster than the restart.
    let end = ["is taken back", "left to do"][code as usize - 1];
    assert!(text.contains(end), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long, and needs PostgreSQL and jq"]
async fn contract_c92_the_script_says_to_kill_a_frozen_canary() {
    let shop = StoreFront::start("none").await;
    let promotion = shop.promote(WATCH);
    // A canary that freezes before its slots have arrived fails the step instead.
    shop.until_script_says("1.5.0 is ").await;
    shop.canary.process().signal(Signal::STOP);
    check(promotion.await, 2, &["stopped answering", "Kill one"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long, and needs PostgreSQL and jq"]
async fn contract_c92_the_script_takes_the_slots_of_a_release_that_hangs() {
    let shop = StoreFront::start("hangs").await;
    let parts = ["have been stuck", "Stop a canary whose handlers hang"];
    check(shop.promote(WATCH).await, 2, &parts);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long, and needs PostgreSQL and jq"]
async fn contract_c92_the_script_takes_back_a_release_whose_messages_are_not_decoded() {
    let shop = StoreFront::start("sends news").await;
    let parts = ["can't decode durable messages for customer", "stay stuck"];
    check(shop.promote(WATCH).await, 2, &parts);
    shop.until_status_has("Durable messages can't be decoded")
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long, and needs PostgreSQL and jq"]
async fn contract_c92_the_script_takes_back_a_release_whose_jobs_fail_after_the_drain() {
    let shop = StoreFront::start("breaks jobs").await;
    let promotion = shop.promote("--watch 25 1.5.0 1% 100% drain");
    let parts = [
        "== drain",
        "Jobs of customer.ship have failed",
        "is taken back",
    ];
    check(promotion.await, 1, &parts);
    assert_eq!(*shop.errors.lock(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long, and needs PostgreSQL and jq"]
async fn contract_c92_the_script_promotes_a_good_release_without_a_failed_call() {
    let shop = StoreFront::start("none").await;
    let promotion = shop.promote("--watch 25 1.5.0 1% 10% 100% drain");
    check(
        promotion.await,
        0,
        &["not yet judged", "has passed all steps"],
    );
    assert_eq!(*shop.errors.lock(), []);
}
