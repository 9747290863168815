//! `deploy/promote.sh` tells a slow release from a good one that has got a hot key.

use std::time::Duration;

use noex::prelude::*;
use noex_testkit::{Browser, NodeCommand, SECRET, free_port};
use rustix::process::Signal;
use test_stores::customer::{Customer, CustomerClient};
use test_stores::wait::{TIMEOUT, eventually};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use super::bank::KEYS;
use super::operator::Operator;
use super::store_front::StoreFront;
use crate::deploy::http_load::request;
use crate::observe::dashboard::sign_in;
use crate::observe::prometheus::Prometheus;
use crate::releases::program::Release;

/// Calls each of the `keys` once in a `period`, until the result is dropped.
fn ask_for_quotes(keys: &'static [u32], period: Duration) -> JoinSet<()> {
    let mut load = JoinSet::new();
    load.spawn(async move {
        let mut calls = JoinSet::new();
        let mut ticks = interval(period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            ticks.tick().await;
            while calls.try_join_next().is_some() {}
            for key in keys {
                calls.spawn(async { Customer::of(*key).quote().await });
            }
        }
    });
    load
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long, and needs PostgreSQL, Chromium, prometheus and jq"]
async fn contract_c92_the_script_takes_back_a_slow_release() {
    let shop = StoreFront::start("is slow").await;
    let [a, b, _] = shop.ports;
    let prometheus = Prometheus::start(&[("shop", "a", a), ("shop", "b", b)]);
    let _load = ask_for_quotes(&KEYS, Duration::from_secs(1));

    let (code, text) = shop.promote("--watch 180 1.5.0").await;
    assert_eq!(code, 1, "{text}");
    assert!(text.contains("were refused or have expired"), "{text}");
    assert!(!text.contains("== 10%"), "{text}");

    shop.operator.run("share 1% --version 1.5.0");
    assert_eq!(shop.until_status_has("worse: slow").await, 1);
    assert_eq!(shop.operator.status()["releases"][1]["failures"], 0);
    prometheus.wait_for_alert("NoexCanaryFails", r#"reason="slow""#);
    let browser = Browser::start();
    browser.open(&format!("http://localhost:{a}"));
    sign_in(&browser, shop.operator.token);
    browser.sees("[aria-label=Shares]", "worse: slow");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long, and needs PostgreSQL and jq"]
async fn contract_c92_the_script_promotes_a_good_release_with_a_hot_key() {
    let shop = StoreFront::start("none").await;
    shop.operator
        .check("share 1% --version 1.5.0 --wait", 0, "");
    let _load = ask_for_quotes(&KEYS[..1], Duration::from_millis(10));
    eventually("the canary refuses calls", async || {
        let status = shop.operator.status();
        let mut problems = status["problems"].as_array().into_iter().flatten();
        problems.any(|problem| {
            problem["title"] == format!("customer/{} is overloaded", KEYS[0])
                && problem["node"] == status["releases"][1]["nodes"][0]
        })
    })
    .await;

    let (code, text) = shop.promote("--watch 20 1.5.0 1% 100%").await;
    assert_eq!(code, 0, "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long, and needs PostgreSQL and the latest release: `scripts/releases.sh node`"]
async fn a_node_of_the_latest_release_reads_the_evidence_on_a_slow_canary() {
    let program = Release::latest().program().path;
    let shop = StoreFront::start("is slow").await;
    shop.operator
        .check("share 1% --version 1.5.0 --wait", 0, "");
    let _load = ask_for_quotes(&KEYS, Duration::from_secs(1));
    // With this hot key, the brief of an ordinary node has missed calls too.
    let _hot = ask_for_quotes(&KEYS[14..], Duration::from_millis(20));
    // The metrics have the verdict that a node remembers after the canary has gone.
    eventually("the canary is slow", async || {
        let metrics = request(
            ([127, 0, 0, 1], shop.operator.port).into(),
            "GET /metrics",
            TIMEOUT,
        );
        metrics.is_ok_and(|text| text.contains(r#"reason="slow""#))
    })
    .await;
    shop.canary.process().signal(Signal::KILL);

    let port = free_port();
    let old = NodeCommand::new(program, "old")
        .clear_variables()
        .listen("127.0.0.1")
        .secret(Some(SECRET))
        .seed(Node::current().unwrap().id())
        .variable("RELEASE_TASK", "stay")
        .variable("NOEX_HTTP", port)
        .spawn();
    eventually("the old node has the briefs", async || {
        let (_, text) = Operator { port, token: "" }.run("status");
        text.contains("were refused or have expired") && text.contains("customer/554 is overloaded")
    })
    .await;
    assert_eq!(old.log().lines_with(&["bad_message"]), [""; 0]);
}
