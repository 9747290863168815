//! A function with little traffic, whose jobs give up.

use std::future::pending;
use std::net::SocketAddr;
use std::time::Duration;

use noex::job::{Failure, Job};
use noex::prelude::*;
use noex_core::task::within;
use noex_testkit::Browser;
use tempfile::TempDir;
use test_stores::wait::eventually;

use super::page::check_layout;
use super::shop::MARKUP;
use super::terminal::run;
use crate::cli::parked_tools::TOKEN;
use crate::cli::program::file_url;
use crate::observe::dashboard::sign_in;

#[derive(Serialize, Deserialize)]
struct Invoice;

#[noex::server(entity, durable, protocol = "invoice")]
impl Invoice {
    fn init(_customer: String) -> Self {
        Self
    }

    #[call]
    fn issue(&self, cx: &mut Context<Self>) {
        cx.job().mail();
    }

    #[job(timeout = Duration::from_millis(50), attempts = 1)]
    async fn mail(job: Job<Self>) -> Result<(), Failure> {
        job.step("send", async |_| pending::<Result<(), Failure>>().await)
            .await
    }
}

async fn start(folder: &TempDir) -> (Node, SocketAddr) {
    let node = Node::start_local().await;
    node.open_store(&file_url(folder, "data")).await.unwrap();
    within(node.local(), async {
        Invoice::host(()).await.unwrap();
        for customer in ["ann", MARKUP] {
            Invoice::of(customer).issue().await.unwrap();
        }
    })
    .await;
    let observer = node.observer().await;
    let address = observer.listen_with_token(([127, 0, 0, 1], 0).into(), TOKEN.parse().unwrap());
    (node, address.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_counts_the_jobs_that_gave_up_and_fails_only_on_request() {
    let folder = TempDir::new().unwrap();
    let (_node, address) = start(&folder).await;
    let address = address.to_string();
    let count = "2 jobs have given up in the last hour";
    eventually(count, async || run(&["status", &address]).1.contains(count)).await;

    let (code, text) = run(&["status", &address]);
    assert!(
        code == 0 && text.contains("Jobs of invoice.mail fail"),
        "{text}"
    );
    assert!(text.contains("it has stored no step within 50ms"), "{text}");
    assert_eq!(run(&["status", &address, "--fail-on-jobs"]).0, 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn the_dashboard_counts_and_lists_the_jobs_that_gave_up() {
    let folder = TempDir::new().unwrap();
    let (_node, address) = start(&folder).await;
    let browser = Browser::start();
    browser.open(&format!("http://localhost:{}/", address.port()));
    sign_in(&browser, TOKEN);
    browser.sees(".problem", "2 jobs have given up");
    browser.click(".problem", "Jobs of invoice.mail fail");
    browser.sees(".jobs .gave-up", "2");
    browser.sees(".plots .figure", "Gave up, last hour2");
    browser.sees(".given-up li", "no step within 50ms");
    browser.sees(".given-up li", MARKUP);
    check_layout(&browser);

    browser.sees(".controls", "All jobs");
    browser.click(".given-up a", "ann");
    browser.sees(".story li", "gave up after");
    assert_eq!(browser.console.take(), [""; 0]);
}
