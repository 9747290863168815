//! Each task in a browser.

use std::fs;

use noex::store::MessageFilter;
use noex_testkit::Browser;
use serde_json::json;
use tempfile::TempDir;
use test_stores::wait::eventually;

use super::shop::{ADDRESS, CHECKOUT, MARKUP, Shop};
use crate::cli::parked_tools::{TOKEN, send};
use crate::cli::program::file_url;
use crate::observe::dashboard::sign_in;

fn find(browser: &Browser, key: &str) {
    browser.press("f");
    browser.write(key);
    browser.press("Enter");
}

/// Checks that the page has no markup of a user, and fits a phone.
pub(super) fn check_layout(browser: &Browser) {
    let size = json!({ "width": 390, "height": 800, "deviceScaleFactor": 1, "mobile": false });
    browser.send("Emulation.setDeviceMetricsOverride", &size);
    browser.until("innerWidth === 390 && !pick('main img', '')");
    browser.until("pick('main', '').scrollWidth <= pick('main', '').clientWidth");
    browser.send("Emulation.clearDeviceMetricsOverride", &json!({}));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn contract_c84_the_dashboard_does_each_task() {
    let folder = TempDir::new().unwrap();
    let shop = Shop::start(&file_url(&folder, "data")).await;
    shop.have_a_bad_day().await;
    for request in [
        "GET /api/entities?text=77",
        "GET /api/entity?kind=sale&id=77",
        "GET /api/timers?kind=sale",
        "GET /api/job-groups?kind=x&by=key",
        "POST /api/entity/delete?kind=sale&id=77",
    ] {
        assert_eq!(send(shop.address, request, "", "").await.0, 401);
    }
    let browser = Browser::start();
    browser.open(&format!("http://localhost:{}/#/jobs", shop.address.port()));
    sign_in(&browser, TOKEN);

    // Which tenant has the backlog?
    browser.click(".jobs a", "sale.export");
    browser.sees(
        ".group:first-of-type",
        &format!("30\"{MARKUP}\"29 waiting · 1 running"),
    );
    check_layout(&browser);

    // Why did it take so long?
    find(&browser, "1234");
    browser.sees(".story li", "8\u{a0}failures");
    browser.sees(".story li", "Last error: step \"charge\": status 507");
    browser.sees(".story li", &format!("Entry 1 \"placed {MARKUP}\""));
    browser.until(
        "document.querySelectorAll('.lane .failure').length === 8 && pick('.bars', 'charge')",
    );
    browser.until("!pick('.story time', 'no time')");
    check_layout(&browser);

    // Which timers ring next, and have they run?
    browser.click("nav a", "Store");
    browser.click(".choice button", "Next timers");
    browser.until("/often.*\\d:\\d\\d.*\\d:\\d\\d.*reminder.*nightly.*weekly/.test(pick('.timers', '')?.textContent)");
    check_layout(&browser);

    // Erase one person, while the entity and two of its jobs run.
    assert_eq!(shop.erased_address().await.as_deref(), Some(ADDRESS));
    find(&browser, "sale 77");
    browser.click(".title button", "Delete…");
    browser.sees("dialog[open] li", "39 jobs");
    browser.sees("dialog[open] li", "1 stored reply, for up to a day");
    browser.click("dialog[open] button", "Yes, delete");
    browser.sees(".title", "Deleted.");
    browser.until(&format!("!pick('main', '{ADDRESS}')"));
    assert_eq!(shop.erased_address().await, None);
    shop.until_logged("delete sale 77").await;
    let is_erased = |bytes: Vec<u8>| {
        !bytes
            .windows(ADDRESS.len())
            .any(|part| part == ADDRESS.as_bytes())
    };
    let path = folder.path().join("data");
    eventually("the file has no address", async || {
        is_erased(fs::read(&path).unwrap())
    })
    .await;

    // The provider is down.
    browser.click("nav a", "Overview");
    browser.sees(
        ".problem",
        "the step “send” fails with “status 503 for request #”",
    );
    browser.click(".problem", "Jobs of sale.mail fail");
    browser.sees(".group", "10step \"send\": status 503 for request #");

    // Retry only the jobs that a bad release has failed.
    shop.mend();
    browser.click(".jobs a", "sale.checkout");
    browser.sees(".group:first-of-type", "40step \"price\": no price");
    browser.click(".group:first-of-type button", "Retry now");
    browser.sees(".groups", "40\u{a0}jobs will be tried again now");
    shop.until_count(MessageFilter::new(CHECKOUT), 3).await;
    browser.click(".group a", "unknown card");
    browser.sees(".message", MARKUP);
    browser.click("nav a", "Overview");
    browser.sees(".lines", "Operator: RetryNow kind");
    assert_eq!(browser.console.take(), [""; 0]);
}
