//! Tests how `noex store`, the metrics, the dashboard and `NOEX_CHECK_STORE` show jobs.

use std::net::SocketAddr;

use bytes::Bytes;
use noex::job::JobId;
use noex::prelude::*;
use noex::store::{MessageFilter, Store};
use noex_core::codec::encode_value;
use noex_durable::backend::auxiliary::{
    AuxiliaryRows, Message, MessageId, MessageNumber, NextAttempt,
};
use noex_durable::backend::{Commit, StoredTime};
use noex_testkit::{Browser, PostgresServer};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_stores::courier::{Courier, CourierClient};
use test_stores::wait::eventually;

use crate::cli::listing::store;
use crate::cli::parked_tools::{TOKEN, send};
use crate::cli::program::{assert_fails, file_url, noex};
use crate::observe::dashboard::sign_in;
use crate::stores::checking::{assert_exits, check_store};
use crate::stores::stored_wallets::state;
use crate::stores::waiting::{SINCE, commit};

const KIND: &str = "noex.job:courier.ship";
const MARKUP: &str = "<img src=x>";

/// A node with a job that is retried, one that runs, and two that wait.
struct Depot {
    node: Node,
    address: SocketAddr,
    ids: Vec<JobId>,
}

impl Depot {
    async fn start(url: &str) -> Self {
        let node = Node::start_local().await;
        node.open_store(url).await.unwrap();
        Courier::host(()).await.unwrap();
        let mut ids = Vec::new();
        for address in [MARKUP, "Oslo", "Rome", "Bern"] {
            ids.push(Courier::of(7).order(address.into()).await.unwrap());
        }
        let store = Store::of(node.local()).unwrap();
        let second = MessageFilter::jobs("courier", "ship").job(ids[1]);
        eventually("the second job has a step", async || {
            let listed = store.messages(&second, None).await.unwrap();
            !listed[0].job.as_ref().unwrap().steps.is_empty()
        })
        .await;
        let observer = node.observer().await;
        let address =
            observer.listen_with_token(([127, 0, 0, 1], 0).into(), TOKEN.parse().unwrap());
        let address = address.unwrap();
        Self { node, address, ids }
    }
}

async fn shows_jobs(url: &str) {
    let Depot { node, address, ids } = Depot::start(url).await;
    assert_eq!(
        store(&["jobs", url]).await,
        [json!({ "kind": KIND, "waiting": 2, "running": 1, "retried": 1, "parked": 0 })]
    );
    assert_eq!(store(&["jobs", url, KIND]).await.len(), 4);
    let running = &store(&["jobs", url, "--running"]).await[0];
    assert_eq!(running["job"], ids[1].to_string());
    assert!(running["running"] == true && running["failures"] == 0);
    let failed = &store(&["jobs", url, "--job", &ids[0].to_string()]).await[0];
    assert_eq!(failed["sender"], json!({ "kind": "courier", "key": 7 }));
    assert_eq!(failed["cast"], json!({ "Ship": { "address": MARKUP } }));
    assert_eq!(
        failed["steps"],
        json!([{ "name": "label", "value": "to <img src=x>" }])
    );
    assert_eq!(failed["error"], "no way to <img src=x>");
    assert_fails(noex(&["store", "jobs", url, "--job", "x"]).await, "--help");
    assert_eq!(store(&["list", url]).await.len(), 1);

    let metrics = async || send(address, "GET /metrics", "", "").await.1;
    let sample = "noex_store_jobs{function=\"courier.ship\",status=\"waiting\"} 2\n";
    eventually(sample, async || metrics().await.contains(sample)).await;
    assert!(metrics().await.contains("status=\"running\"} 1\n"));
    assert!(!metrics().await.contains("kind=\"noex.job"));
    let request = format!("GET /api/messages?kind={KIND}&job={}", ids[0]);
    assert_eq!(send(address, &request, "", "").await.0, 401);
    assert!(
        send(address, &request, TOKEN, "")
            .await
            .1
            .contains("to <img")
    );

    assert_exits(check_store(url), 0, &["noex.job:courier.ship: 4 jobs\n"]);
    drop(node);
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn contract_c77_the_program_the_metrics_and_the_check_show_the_jobs_in_a_file() {
    let folder = TempDir::new().unwrap();
    Box::pin(shows_jobs(&file_url(&folder, "data"))).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn contract_c77_the_program_the_metrics_and_the_check_show_the_jobs_in_a_database() {
    let server = PostgresServer::new().await;
    Box::pin(shows_jobs(&server.url())).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn contract_c77_the_dashboard_shows_jobs_and_their_steps_as_text_and_changes_them() {
    let folder = TempDir::new().unwrap();
    let depot = Depot::start(&file_url(&folder, "data")).await;
    let browser = Browser::start();
    browser.open(&format!("http://localhost:{}/#/jobs", depot.address.port()));
    sign_in(&browser, TOKEN);
    browser.until("/courier.ship\\s*2\\s*1\\s*1\\s*0/.test(pick('.jobs', '')?.innerText)");
    browser.click(".jobs a", "courier.ship");
    browser.sees(".message", "running");
    browser.click(".choice button", "Retried");
    browser.until("document.querySelectorAll('.message').length === 1");
    browser.click(".message a", &depot.ids[0].to_string());
    browser.sees(".steps", "label\"to <img src=x>\"");
    browser.sees(".message .toned", "no way to <img src=x>");
    browser.until("!document.querySelector('.stored img')");

    browser.click(".message button", "Park");
    browser.sees(".bulk", "job parked");
    browser.press("1");
    browser.click(".problem h3", "A job is parked");
    browser.click(".message button", "Retry");
    browser.sees(".bulk", "job will be tried again");
    browser.click(".choice button", "Running");
    browser.sees(".message", "Oslo");
    browser.click(".message button", "Discard");
    browser.sees(".message", "1\u{a0}owner will be told");
    browser.click(".message button", "Yes, discard");
    browser.sees(".bulk", "job discarded");
    browser.press("3");
    browser.until("pick('.tree tr', 'courier/7') && !pick('.tree tr', 'noex.job')");
    browser.click(".check", "own");
    browser.sees(".tree tr", "noex.job:courier");
    browser.until("!pick('.tree tr', 'ship/0')");
    assert_eq!(browser.console.take(), [""; 0]);
}

/// Writes a job of courier 7 that has begun in 1970, and is parked.
async fn write_parked(url: &str, kind: &str, arguments: Value) {
    #[derive(Serialize)]
    struct Data {
        stored: Bytes,
        advanced: u64,
    }
    let data = Data {
        stored: encode_value(&json!({ "cast": arguments })).unwrap(),
        advanced: SINCE,
    };
    let id = MessageId {
        lane: [&b"\0\xfd"[..], &[0; 16], b"\x01courier\xff\x07"]
            .concat()
            .into(),
        number: MessageNumber::TIMER,
    };
    let job = Message {
        id: id.clone(),
        due: NextAttempt::PARKED,
        since: StoredTime::from_millis(SINCE),
        failures: 20,
        error: Some("no way".into()),
        data: encode_value(&data).unwrap(),
    };
    let auxiliary = AuxiliaryRows {
        own: [(id, Some(job))].into(),
        ..AuxiliaryRows::default()
    };
    let queue = Commit {
        row: state(kind, 0, 0, ()),
        auxiliary: Some(auxiliary.into()),
    };
    let backend = noex_store::open(url).await.unwrap();
    let lease = commit(&*backend, [queue]).await;
    backend.close(lease).await.unwrap();
}

#[tokio::test]
async fn contract_c77_a_check_reports_jobs_without_a_function_and_arguments_that_do_not_decode() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    write_parked(&url, "noex.job:courier.fax", json!("Fax")).await;
    let missing = "noex.job:courier.fax: not checked: this program has no such function";
    assert_exits(check_store(&url), 3, &[missing]);
    write_parked(&url, KIND, json!({ "Ship": { "address": 5 } })).await;
    assert_exits(
        check_store(&url),
        1,
        &["can't be decoded: 1", "0000 (courier 7): "],
    );
}

#[tokio::test]
async fn the_program_asks_before_it_retries_a_job_whose_ids_may_have_expired() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    write_parked(&url, KIND, json!({ "Ship": { "address": "Oslo" } })).await;
    let refused = noex(&["store", "retry", &url, KIND, "--all"]).await;
    assert_fails(refused, "can repeat the effect");
    let retried = noex(&["store", "retry", &url, KIND, "--all", "--yes"]).await;
    assert!(retried.unwrap().ends_with("1 job will be tried again\n"));
}

#[tokio::test]
async fn contract_c103_the_program_says_how_many_owners_it_tells_and_can_tell_none() {
    let folder = TempDir::new().unwrap();
    // A job whose owner is told stays until its queue has done that.
    for (name, flags, line, left) in [
        ("told", &["--yes"][..], "1 owner will be told", 1),
        ("silent", &["--yes", "--silently"], "no owner will be", 0),
    ] {
        let url = file_url(&folder, name);
        write_parked(&url, KIND, json!({ "Ship": { "address": "Oslo" } })).await;
        let discard = ["store", "discard", &url, KIND, "--all"];
        assert_fails(noex(&discard).await, "add `--yes`");
        let output = noex(&[&discard[..], flags].concat()).await.unwrap();
        assert!(output.contains(line), "{output}");
        assert!(output.ends_with("1 job discarded\n"), "{output}");

        let rows = noex_store::open_to_read(&url).await.unwrap();
        let backlog = rows.auxiliary().backlog(StoredTime::from_millis(SINCE));
        assert_eq!(backlog.await.unwrap().len(), left);
    }
}
