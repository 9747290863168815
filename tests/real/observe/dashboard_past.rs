//! The dashboard finds a running key, and shows the lists of a node that was killed.

use noex_testkit::Browser;

use crate::observe::dashboard::{TOKEN, get, shop, sign_in};
use crate::observe::dashboard_tables::check_tables;

fn find(browser: &Browser, key: &str) {
    browser.press("f");
    browser.write(key);
    browser.press("Enter");
}

#[tokio::test]
#[ignore = "needs Chromium"]
async fn contract_c103_a_key_is_found_on_its_node_whose_lists_outlive_a_kill() {
    let browser = Browser::start();
    let a = shop("a", 2, None);
    let mut b = shop("b", 2, Some(&a));
    browser.open(&format!("http://localhost:{}", a.port));
    sign_in(&browser, TOKEN);

    // The time bar has the problem once `a` has fetched it, and `a` then copies the lists of `b`.
    assert_eq!(b.request("/b/odd-texts").await, "Ok(())");
    browser.until(
        "(await (await import('./api.js')).get('timeline', { from: 1, to: Date.now() }))
            .incidents.some((it) => it.title.endsWith('is suspended'))",
    );

    // The shop has no store. Many keys contain this one.
    find(&browser, "7");
    browser.sees(".running tbody tr:only-child a", "Cart/7");
    let found = get(&a, "search?text=7");
    let is_on_a = found[a.node.id.to_string()]["exact"][0].is_object();
    let node = if is_on_a { "a" } else { "b" };
    check_tables(&browser, ".running", &format!("Cart/7{node}"));
    browser.click(".running a", "Cart/7");
    browser.sees(".panel pre", "total");
    find(&browser, "Cart 8");
    browser.sees(".running tbody tr:only-child a", "Cart/8");
    find(&browser, "payments/b");
    browser.sees(".running tbody tr:only-child", "payments/bb");
    find(&browser, "payme");
    browser.sees(".running", "No running process has this key.");

    b.node.kill();
    browser.click("nav a", "Overview");
    browser.click(".problem", "b is down");
    browser.click(".panel a", "Show the moment before");
    browser.click(".panel a", "Its processes");
    browser.sees(".toolbar .copied", "Last lists: b from");
    browser.click(".processes a", "payments/b");
    browser.sees(".panel header", "Payments on b");
    browser.click("nav a", "Tree");
    browser.sees(".tree tr", "checkout");

    for tab in ["Store", "Jobs"] {
        browser.click("nav a", tab);
        browser.sees("main h1", tab);
        browser.sees(".present", "This is the present");
    }
    assert_eq!(browser.console.take(), [""; 0]);
}
