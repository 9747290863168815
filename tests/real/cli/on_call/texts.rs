//! What the dashboard says about durable servers and paused jobs is true.

use noex_testkit::Browser;
use tempfile::TempDir;
use test_stores::wait::eventually;

use super::shop::Shop;
use crate::cli::parked_tools::{TOKEN, send};
use crate::cli::program::file_url;
use crate::observe::dashboard::sign_in;
use crate::observe::dashboard_tables::check_tables;

#[tokio::test(flavor = "multi_thread")]
async fn contract_c103_a_function_is_reported_as_paused_before_any_of_its_jobs_is_due() {
    let folder = TempDir::new().unwrap();
    let shop = Shop::start(&file_url(&folder, "data")).await;
    // The failed checkouts are due in an hour.
    shop.have_a_bad_day().await;
    let control = shop.store.job_control("sale", "checkout");
    control.pause().await.unwrap();

    let problem = "Jobs of sale.checkout are paused";
    eventually(problem, async || {
        let moment = send(shop.address, "GET /api/moment", TOKEN, "").await.1;
        moment.contains(problem)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn contract_c103_the_page_is_true_about_a_restart_a_paused_retry_and_the_present() {
    let folder = TempDir::new().unwrap();
    let shop = Shop::start(&file_url(&folder, "data")).await;
    shop.have_a_bad_day().await;
    let browser = Browser::start();
    let page = format!("http://localhost:{}", shop.address.port());
    browser.open(&format!("{page}/#/entity?find=100"));
    sign_in(&browser, TOKEN);

    browser.sees(".server h2", "sale 100");
    browser.click(".running a", "sale/100");
    for action in ["Restart", "Stop"] {
        browser.click(".actions button", action);
        browser.sees(".actions", "sale/100? It keeps its stored state.");
        browser.click(".actions button", "Cancel");
    }

    browser.click("nav a", "Jobs");
    browser.click(".jobs a", "sale.checkout");
    browser.sees(".title h2", "sale.checkout");
    browser.click("[aria-label='All jobs'] button:enabled", "Pause");
    check_tables(&browser, ".jobs", "paused");
    browser.until("!pick('.jobs tr', 'sale.checkout').textContent.includes('failing')");
    browser.sees(".message", "paused · attempt");
    let later = "jobs will be tried again after you resume the function.";
    browser.click(".group:first-of-type button", "Retry now");
    browser.sees(".groups", later);
    browser.click(".bulk button", "Retry failed now");
    browser.click(".bulk button", "Yes, retry");
    browser.sees(".bulk", later);

    browser.click("nav a", "Store");
    browser.click(".choice button", "Next timers");
    check_tables(&browser, ".timers", "weekly");

    browser.click(".timers a", "77");
    browser.sees(".server h2", "sale 77");
    browser.until("!pick('.present', '')");
    browser.run("import('./route.js').then((it) => it.go({ at: Date.now() }))");
    browser.sees(".present", "This is the present, not");
    browser.click(".present a", "Go live");
    browser.until("!pick('.present', '')");
    assert_eq!(browser.console.take(), [""; 0]);
}
