//! Watching a deployment: the versions and formats of the nodes, and the map of an entity type.

use noex_testkit::{Browser, NodeCommand, SECRET, eventually, free_port};
use serde_json::{Value, json};

use crate::nodes::plan::Plan;
use crate::observe::dashboard::{INTERVAL, TOKEN, get, shop, sign_in, status};
use crate::observe::observing::Observed;
use crate::releases::program::Release;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Returns the lines of `noex status`, with single spaces between their words.
fn status_lines(port: u16) -> Vec<String> {
    let text = status(&[&port.to_string()], &[]).1;
    let lines = text.lines().map(|it| Vec::from_iter(it.split_whitespace()));
    lines.map(|words| words.join(" ")).collect()
}

#[tokio::test]
#[ignore = "needs Chromium, and `cargo build -p noex-cli`"]
async fn contract_c72_the_page_shows_versions_formats_and_the_entity_type_with_the_problem() {
    let browser = Browser::start();
    let a = shop("a", 1, None);
    let plan = Plan::new("b").seed(&a.node.id);
    let plan = plan.variable("NOEX_JOIN_TIMEOUT", "20s");
    let b = Observed::start(
        plan.interval(INTERVAL)
            .variable("TEST_CUSTOMERS", "100")
            .variable("TEST_HOSTS", "1")
            .variable("NOEX_PROGRAM_VERSION", "5e1f"),
    );
    assert_eq!(b.request("/b/host-wishes").await, "Ok(())");
    browser.open(&format!("http://localhost:{}", a.port));
    sign_in(&browser, TOKEN);
    browser.sees(".node", "noex-tests 5e1f");
    browser.sees(
        ".versions",
        &format!("noex-tests {VERSION} on anoex-tests 5e1f on b"),
    );
    // No invoice has started, and only one node has used wishlists.
    browser.sees(".versions", "invoiceformat 0");
    browser.sees(".versions", "wishlistformat 2, writes 1 on b");
    let lines = status_lines(b.port);
    let has_formats = |it: &str| it.contains("invoice 0,") && it.contains("wishlist 2 (writes 1)");
    let start = format!("b {VERSION} noex-tests 5e1f ");
    let is_b = |it: &String| it.starts_with(&start) && has_formats(it);
    assert!(lines.iter().any(is_b), "{lines:#?}");

    browser.sees(".cluster .legend", "slots of Cart");
    assert_eq!(b.request("/b/suspend-wishes").await, "Ok(())");
    browser.sees(".cluster .legend", "slots of wishlist");
    browser.press("4");
    browser.sees("[aria-pressed=true]", "wishlist problem");
    browser.click(".choice button", "Cart");
    browser.sees(".cluster .legend", "slots of Cart");
    assert_eq!(browser.console.take(), [""; 0]);
}

#[tokio::test]
#[ignore = "needs the latest release: `scripts/releases.sh node`, and `cargo build -p noex-cli`"]
async fn contract_c72_a_node_of_the_latest_release_shows_its_version_and_reads_the_reports_of_a_new_one()
 {
    let new = shop("new", 1, None);
    let port = free_port();
    let folder = tempfile::tempdir().unwrap();
    assert_eq!(new.request("/new/odd-texts").await, "Ok(())");
    let program = Release::latest().program().path;
    let _old = NodeCommand::new(program, "old")
        .clear_variables()
        .listen("127.0.0.1")
        .secret(Some(SECRET))
        .seed(&new.node.id)
        .store(&format!("file:{}/a", folder.path().display()))
        .variable("RELEASE_TASK", "serve")
        .variable("RELEASE_RUN", 0)
        .variable("NOEX_HTTP", port)
        .spawn()
        .quiet();

    // A node only has the lists of another one if both have decoded the request and the report.
    eventually("the new node has the report of the old one", async || {
        let old = &get(&new, "moment?view=overview")["nodes"][1];
        old["name"] == "old" && old["lists"].is_object() && old["versions"].is_object()
    })
    .await;
    let lines = status_lines(new.port);
    let has = |lines: &[String], start: &str| lines.iter().any(|it| it.starts_with(start));
    assert!(has(&lines, "old 0.1.9 noex"), "{lines:#?}");
    assert!(has(&lines, &format!("new {VERSION} noex")), "{lines:#?}");

    eventually("the old node shows a problem of the new one", async || {
        let text = status(&["--json", &port.to_string()], &[]).1;
        let moment: Value = serde_json::from_str(&text).unwrap_or_default();
        let mut problems = moment["problems"].as_array().into_iter().flatten();
        problems.any(|it| it["node"] == json!(new.node.id))
    })
    .await;
    assert!(has(&status_lines(port), &format!("new {VERSION} noex")));
}
