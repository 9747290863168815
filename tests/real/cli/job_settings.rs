//! Tests how `noex store` and the dashboard pause jobs, and change their limits.

use std::future::pending;
use std::net::SocketAddr;
use std::time::Duration;

use noex::job::{Failure, Job};
use noex::prelude::*;
use noex::store::{MessageFilter, Store};
use noex_testkit::{Browser, PostgresServer};
use serde_json::json;
use tempfile::TempDir;
use test_stores::wait::eventually;

use crate::cli::listing::store;
use crate::cli::parked_tools::{TOKEN, send};
use crate::cli::program::{assert_fails, copy, file_url, noex};
use crate::observe::dashboard::sign_in;

const KIND: &str = "noex.job:studio.render";
const MARKUP: &str = "<img src=x>";

#[derive(Serialize, Deserialize)]
struct Studio;

#[noex::server(entity, durable, protocol = "studio")]
impl Studio {
    const fn init(_key: u64) -> Self {
        Self
    }

    #[call]
    fn order(&self, tenant: String, cx: &mut Context<Self>) {
        cx.job().render(tenant);
    }

    #[job(timeout = Duration::from_hours(1), limit = 10, per(_tenant, limit = 1))]
    async fn render(_tenant: String, _job: Job<Self>) -> Result<(), Failure> {
        pending().await
    }
}

/// Starts a node on which two tenants have three jobs each, which never end.
async fn start(url: &str, is_new: bool) -> (Node, SocketAddr) {
    let node = Node::start_local().await;
    node.open_store(url).await.unwrap();
    noex_core::task::within(node.local(), async {
        Studio::host(()).await.unwrap();
        for tenant in [MARKUP, "17"].repeat(if is_new { 3 } else { 0 }) {
            Studio::of(1).order(tenant.into()).await.unwrap();
        }
    })
    .await;
    let observer = node.observer().await;
    let address = observer.listen_with_token(([127, 0, 0, 1], 0).into(), TOKEN.parse().unwrap());
    (node, address.unwrap())
}

async fn until_running(node: &Node, count: u64) {
    let running = MessageFilter::new(KIND).running();
    let store = Store::of(node).unwrap();
    let is_reached = async || store.count_messages(&running).await == Ok(count);
    eventually(&format!("{count} jobs run"), is_reached).await;
}

async fn change(url: &str, words: &str) -> Result<String, String> {
    let mut arguments = Vec::from_iter(words.split(' '));
    arguments.splice(1..1, [url, KIND]);
    noex(&[&["store"], &arguments[..]].concat()).await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn contract_c83_the_program_changes_the_settings_in_a_file_and_a_copy_keeps_them() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    let other = file_url(&folder, "copy");
    let (node, address) = start(&url, true).await;
    until_running(&node, 2).await;
    assert_fails(change(&url, "pause").await, "Use the page Store");

    let body = json!({ "kind": KIND, "each_key": true, "limit": 2 }).to_string();
    assert_eq!(
        send(address, "POST /api/job-settings", "", &body).await.0,
        401
    );
    assert_eq!(send(address, "GET /api/job-settings", "", "").await.0, 401);
    assert_eq!(
        send(address, "POST /api/job-settings", TOKEN, &body)
            .await
            .0,
        200
    );
    until_running(&node, 4).await;
    node.stop().await;

    let done = change(&url, "resume --gradually").await.unwrap();
    assert_eq!(done, format!("{KIND}: resumed gradually\n"));
    let done = change(&url, "pause --key 17").await.unwrap();
    assert_eq!(done, format!("{KIND}, key 17: paused\n"));
    change(&url, "set --each-key --limit 3 --rate 50/s")
        .await
        .unwrap();
    assert_fails(change(&url, "set --rate 5/d").await, "`s`, `min` and `h`");
    assert_fails(change(&url, "set").await, "--limit");
    assert_fails(noex(&["store", "pause", &url, "studio.render"]).await, KIND);

    // A store on which the program has only started still counts as empty.
    let (idle, _) = start(&other, false).await;
    let control = Store::of(&idle).unwrap().job_control("studio", "render");
    control.set_limit(1).await.unwrap();
    idle.stop().await;
    copy(&url, &other).await.unwrap();
    let expected = [
        json!({ "kind": KIND, "each_key": true, "paused": false, "limit": 3, "rate": "50/s" }),
        json!({ "kind": KIND, "key": "17", "paused": true, "limit": null, "rate": null }),
    ];
    assert_eq!(store(&["settings", &other]).await, expected);
    let (node, _) = start(&other, false).await;
    until_running(&node, 3).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn contract_c83_the_program_changes_the_limits_of_a_running_node() {
    let server = PostgresServer::new().await;
    let url = server.url();
    let (node, _) = start(&url, true).await;
    until_running(&node, 2).await;
    change(&url, "set --key 17 --limit 3").await.unwrap();
    until_running(&node, 4).await;
    change(&url, "reset --key 17").await.unwrap();
    assert_eq!(
        Store::of(&node).unwrap().job_settings().await,
        Ok(Vec::new())
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn contract_c83_the_dashboard_pauses_a_function_and_changes_the_limit_of_a_key() {
    let folder = TempDir::new().unwrap();
    let (node, address) = start(&file_url(&folder, "data"), true).await;
    let browser = Browser::start();
    browser.open(&format!(
        "http://localhost:{}/#/jobs?kind={KIND}",
        address.port()
    ));
    sign_in(&browser, TOKEN);

    let fill = |field: &str, text: &str| {
        let field = format!("document.querySelector(\"[aria-label='Another key'] {field}\")");
        browser.until(&format!("{field} !== null"));
        browser.run(&format!("{field}.focus(); {field}.select()"));
        browser.write(text);
    };
    fill("[aria-label=Key]", MARKUP);
    fill("[title]", "fast");
    browser.click("[aria-label='Another key'] button:enabled", "Save");
    browser.sees(".controls [role=alert]", "a rate is a whole number");
    fill("[title]", "9/s");
    fill("[type=number]", "3");
    browser.click("[aria-label='Another key'] button:enabled", "Save");
    browser.sees(".controls b", "Key \"<img src=x>\"");
    browser.until("!document.querySelector('.controls img')");
    until_running(&node, 4).await;

    browser.click("[aria-label='All jobs'] button:enabled", "Pause");
    browser.sees(".jobs .pill", "paused");
    let settings = Store::of(&node).unwrap().job_settings().await.unwrap();
    assert!(settings[0].is_paused && settings[1].rate.as_deref() == Some("9/s"));
    browser.click("[aria-label='All jobs'] button:enabled", "Resume");
    browser.sees(".jobs .pill", "limits changed");

    browser.click("[aria-label='All jobs'] button:enabled", "Pause");
    browser.sees(".jobs .pill", "paused");
    browser.click("[aria-label='All jobs'] button:enabled", "Resume gradually");
    browser.sees(".jobs .pill", "limits changed");
}
