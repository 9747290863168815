//! Three good nodes meet a new release, under load.

use std::time::Instant;

use noex::prelude::*;
use noex_testkit::Browser;
use test_stores::wait::{TIMEOUT, eventually};
use test_stores::wallet::{Wallet, WalletClient};

use super::bank::{Bank, KEYS, TOKEN};
use super::load::Load;
use crate::observe::dashboard::sign_in;

const WORSE: &str = "1.5.0 fails more often than the ordinary nodes";
const NO_KEYS: [u32; 0] = [];

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c92_a_release_that_panics_fails_only_ten_slots_until_they_are_taken_back() {
    let bank = Bank::start("panicking").await;
    let operator = bank.operator;
    assert_eq!(Load::start().finish().await, NO_KEYS);
    assert_eq!(bank.metric("noex_share", "1.5.0"), Some(0.0));

    let load = Load::start();
    bank.set_share("1%");
    eventually(WORSE, async || {
        let (code, text) = operator.run("status");
        assert!(code == 1 || !text.contains(WORSE), "{text}");
        text.contains(WORSE)
    })
    .await;
    assert_eq!(bank.metric("noex_share", "1.5.0"), Some(0.01));
    assert_eq!(bank.metric("noex_share", "1.4.0"), None);
    assert!(bank.metric("noex_failures_total", "1.5.0") > Some(3.0));
    assert_eq!(bank.metric("noex_failures_total", "1.4.0"), Some(0.0));
    assert!(bank.metric("noex_handled_messages_total", "1.4.0") > Some(0.0));

    bank.set_share("0%");
    let taken_back = Instant::now();
    eventually("the status is good", async || operator.run("status").0 == 0).await;
    let (failed, latest) = load.finish_with_time().await;
    assert_eq!(failed, KEYS[..10]);
    assert!(latest < Some(taken_back));

    // Without a share, the same failures leave the exit code as it is in earlier releases.
    bank.set_share("1%");
    bank.set_share("off");
    let load = Load::start();
    eventually("the canary is ordinary", async || {
        let (code, text) = operator.run("status");
        let is_row = |line: &str| line.contains("1.5.0") && line.contains(" off ");
        code == 0 && text.lines().any(is_row)
    })
    .await;
    assert_ne!(load.finish().await, NO_KEYS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c92_a_good_release_goes_from_0_to_100_percent_without_a_failed_call() {
    let mut bank = Bank::start("2").await;
    let load = Load::start();
    for (share, count) in [("0%", 0), ("1%", 10), ("0%", 0), ("10%", 12), ("100%", 15)] {
        bank.set_share(share);
        bank.until_canary_has("wallet", &KEYS[..count]).await;
        bank.until_canary_has("match", &KEYS[..count]).await;
        assert!(!bank.operator.run("status").1.contains(WORSE));
    }

    for host in bank.hosts.drain(..3) {
        host.terminate().await;
    }
    assert_eq!(load.finish().await, NO_KEYS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c92_a_state_in_a_newer_format_brings_only_its_slot_back_to_the_canary() {
    let bank = Bank::start("3").await;
    bank.set_share("1%");
    let wallet = Wallet::of(KEYS[0]);
    assert_eq!(wallet.deposit(7).timeout(TIMEOUT).await, Ok(7));
    wallet.stop().await.unwrap();
    bank.set_share("0%");
    bank.until_canary_has("wallet", &[]).await;

    assert_eq!(wallet.cents().timeout(TIMEOUT).await, Ok(7));
    let load = Load::start();
    let warning = "canary can't give everything back";
    eventually(warning, async || {
        bank.operator.run("status").1.contains(warning)
    })
    .await;
    bank.until_canary_has("wallet", &KEYS[..1]).await;
    assert_eq!(load.finish().await, NO_KEYS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL and Chromium"]
async fn contract_c92_the_dashboard_sets_a_share_and_shows_that_the_canary_is_worse() {
    let bank = Bank::start("panicking").await;
    let browser = Browser::start();
    browser.open(&format!("http://localhost:{}", bank.operator.port));
    sign_in(&browser, TOKEN);
    browser.sees("[aria-label=Shares] option", "1.5.0");
    let submit = |share: &str| {
        browser.run(
            "pick('[aria-label=Shares] option', '1.5.0').selected = true;
             pick('[aria-label=Shares] select', '').dispatchEvent(new Event('change'));
             pick('[aria-label=Shares] input', '').select()",
        );
        browser.write(share);
        browser.press("Enter");
    };

    submit("150%");
    browser.sees("[role=status]", "between 0% and 100%");

    submit("1 %");
    bank.until_canary_has("wallet", &KEYS[..10]).await;
    assert_eq!(Load::start().finish().await, KEYS[..10]);
    browser.sees(".problem", WORSE);
    browser.sees("[aria-label=Shares]", "worse");

    submit("0%");
    bank.until_canary_has("wallet", &[]).await;
    browser.until(&format!("!pick('.problem', '{WORSE}')"));
}
