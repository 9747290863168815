//! Each task with `noex`.

use std::time::Duration;

use noex::prelude::*;
use noex::store::MessageFilter;
use noex_core::task::within;
use noex_testkit::PostgresServer;
use serde_json::{Value, json};
use tempfile::TempDir;
use test_stores::wait::eventually;

use super::shop::{ADDRESS, CHECKOUT, ERASED, MARKUP, NO_PRICE, Sale, SaleClient, Shop};
use crate::cli::listing::store;
use crate::cli::parked_tools::{TOKEN, send};
use crate::cli::program::{assert_fails, command, copy, file_url, noex};

/// Returns the exit code and all output.
pub(super) fn run(arguments: &[&str]) -> (i32, String) {
    let mut command = command(arguments);
    command.env("NOEX_HTTP_TOKEN", TOKEN);
    let output = tokio::task::block_in_place(|| command.output().unwrap());
    let text = String::from_utf8([output.stdout, output.stderr].concat());
    (output.status.code().unwrap(), text.unwrap())
}

fn field(lines: &[Value], name: &str) -> Value {
    lines.iter().map(|line| line[name].clone()).collect()
}

async fn sees_that_the_provider_is_down(shop: &Shop, url: &str) {
    let address = shop.address.to_string();
    let problem = "Jobs of sale.mail fail";
    // The node may have counted the timer that the deletion had parked.
    eventually(problem, async || {
        let text = run(&["status", &address]).1;
        text.contains(problem) && !text.contains("parked")
    })
    .await;
    let (code, text) = run(&["status", &address]);
    let cause = "the step “send” fails with “status 503 for request #”";
    assert!(code == 0 && text.contains(cause), "{text}");
    assert_eq!(run(&["status", &address, "--fail-on-jobs"]).0, 1);

    let metrics = send(shop.address, "GET /metrics", "", "").await.1;
    for sample in [
        "noex_jobs_failing{function=\"sale.mail\",error=\"the dashboard has the errors\"} 1\n",
        "noex_jobs_ended_total{function=\"sale.checkout\",outcome=\"done\"} 2\n",
        "noex_job_failures_total{function=\"sale.checkout\"} 59\n",
    ] {
        assert!(metrics.contains(sample), "{sample}\n{metrics}");
    }

    let mail = "noex.job:sale.mail";
    assert_eq!(run(&["store", "pause", url, mail]).0, 0);
    assert_eq!(run(&["store", "retry", url, mail, "--all", "--now"]).0, 0);
    let problem = "Jobs of sale.mail are paused";
    eventually(problem, async || {
        run(&["status", &address]).1.contains(problem)
    })
    .await;
    assert_eq!(run(&["status", &address]).0, 0);
}

async fn explains_the_slow_sale(url: &str) -> Vec<Value> {
    let lines = store(&["show", url, "sale", "1234", "--all"]).await;
    let [head, events @ ..] = &lines[..] else {
        unreachable!()
    };
    let find = |what| events.iter().find(|line| line["what"] == what).unwrap();
    let entry = find("entry");
    let job = find("summary");
    assert_eq!(
        (&head["state"], events.len()),
        (&json!({ "address": "" }), 2)
    );
    assert_eq!(
        (&job["outcome"], &job["failures"]),
        (&json!("done"), &json!(8))
    );
    assert_eq!(job["first_error"], "step \"charge\": status 500");
    assert_eq!(job["last_error"], "step \"charge\": status 507");
    assert_eq!(
        [&job["steps"][0][0], &job["steps"][1][0]],
        ["price", "charge"]
    );
    assert_eq!(
        [&job["attempts"][7][0], &job["attempts"][8][0]],
        ["failed", "done"]
    );
    let time = |line: &Value| line["time"].as_u64().unwrap();
    assert!(time(entry).abs_diff(time(job)) < 60_000, "{entry}");
    lines
}

async fn lists_timers_keys_and_room(url: &str) {
    let timers = store(&["timers", url, "--within", "12h"]).await;
    assert_eq!(
        field(&timers, "timer"),
        json!(["often", "reminder", "nightly"])
    );
    assert!(timers[0]["last_run"].as_u64().unwrap() < timers[0]["since"].as_u64().unwrap());
    assert!(timers[2]["last_run"].is_null());
    assert_eq!(store(&["timers", url, "sale"]).await.len(), 4);
    assert_fails(
        noex(&["store", "timers", url, "--within", "12"]).await,
        "12h",
    );

    assert!(
        run(&["store", "timers", url, "sales"])
            .1
            .contains("its kinds are")
    );

    let keys = store(&["jobs", url, "noex.job:sale.export", "--by", "key"]).await;
    assert_eq!(field(&keys, "key"), json!([MARKUP, "medium", "small"]));
    assert_eq!(field(&keys, "count"), json!([30, 9, 2]));
    let owners = store(&["jobs", url, "noex.job:sale.ship", "--by", "key"]).await;
    assert_eq!(
        (&owners[0]["key"], &owners[0]["count"]),
        (&json!(ERASED), &json!(39))
    );

    let [usage] = &store(&["usage", url]).await[..] else {
        unreachable!()
    };
    let rows = [
        "states",
        "views",
        "logs",
        "receipts",
        "messages",
        "summaries",
    ]
    .map(|part| &usage[part]["rows"]);
    assert_eq!(rows, [59, 59, 46, 1, 4, 2]);
    assert!(usage["jobs"]["rows"].as_u64() >= Some(133) && usage["bytes"].as_u64() > Some(10_000));
}

async fn retries_one_group(url: &str) {
    let errors = store(&["jobs", url, CHECKOUT, "--by", "error"]).await;
    assert_eq!(errors[0]["error"], NO_PRICE);
    assert_eq!(field(&errors, "count"), json!([40, 3]));
    let (code, text) = run(&["store", "retry", url, CHECKOUT, "--error", NO_PRICE]);
    assert!(code == 1 && text.contains("add `--now`"), "{text}");
    let retried = noex(&[
        "store", "retry", url, CHECKOUT, "--error", NO_PRICE, "--now",
    ])
    .await;
    assert_eq!(retried.unwrap(), "40 jobs will be tried again\n");
}

fn erases_one_person(url: &str) {
    let (code, text) = run(&["store", "delete", url, CHECKOUT, "0", "--yes"]);
    assert!(code == 2 && !text.contains("to remove"), "{text}");
    let show = || run(&["store", "show", url, "sale", "77", "--all"]).1;
    assert_eq!(show().matches("\"what\":\"job\"").count(), 39);
    let (code, asked) = run(&["store", "delete", url, "sale", "77"]);
    assert!(
        code == 2 && asked.contains("add `--yes`") && show().contains(ADDRESS),
        "{asked}"
    );

    let (code, text) = run(&["store", "delete", url, "sale", "77", "--yes"]);
    let removed = "the state\n  the view\n  2 entries of the log\n  1 timer\n  39 jobs\n  1 summary of a job\n";
    assert!(code == 0 && text.contains(removed), "{text}");
    assert!(
        text.contains("to stay:\n  1 stored reply, for up to a day"),
        "{text}"
    );
    let left = json!({ "kind": "sale", "key": 77, "replies": 1, "more": [] });
    assert_eq!(serde_json::from_str::<Value>(&show()).unwrap(), left);
    assert_eq!(run(&["store", "delete", url, "sale", "77", "--yes"]).0, 1);
}

async fn has_retried_and_erased(shop: &Shop) {
    shop.until_count(MessageFilter::new(CHECKOUT), 3).await;
    assert_eq!(shop.erased_address().await, None);
    shop.until_logged("retry now kind").await;
    shop.until_logged("delete sale 77").await;
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn contract_c84_the_program_does_each_task_with_a_file() {
    let folder = TempDir::new().unwrap();
    let url = file_url(&folder, "data");
    let other = file_url(&folder, "copy");
    let shop = Shop::start(&url).await;
    shop.have_a_bad_day().await;
    let story = explains_the_slow_sale(&url).await;
    lists_timers_keys_and_room(&url).await;
    assert_fails(
        noex(&["store", "delete", &url, "sale", "77", "--yes"]).await,
        "dashboard",
    );
    shop.node.stop().await;

    retries_one_group(&url).await;
    erases_one_person(&url);
    copy(&url, &other).await.unwrap();
    assert_eq!(explains_the_slow_sale(&other).await, story);
    let shop = Shop::start_with(&url, true).await;
    has_retried_and_erased(&shop).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn contract_c84_the_program_does_each_task_while_a_node_uses_the_database() {
    let server = PostgresServer::new().await;
    let url = server.url();
    let shop = Shop::start(&url).await;
    shop.have_a_bad_day().await;
    let story = explains_the_slow_sale(&url).await;
    lists_timers_keys_and_room(&url).await;

    assert_eq!(shop.erased_address().await.as_deref(), Some(ADDRESS));
    erases_one_person(&url);
    for rows in [
        "noex_message WHERE position('Elm' IN data) > 0",
        "noex_log WHERE key = '\\x4d'",
        "noex_view WHERE key = '\\x4d'",
    ] {
        assert_eq!(server.count(rows).await, 0, "{rows}");
    }
    sees_that_the_provider_is_down(&shop, &url).await;
    shop.mend();
    retries_one_group(&url).await;
    has_retried_and_erased(&shop).await;

    let guide = include_str!("../../../../docs/guide/life-of-a-job.md");
    let query = guide.split_once("```sql").unwrap().1;
    let query = query.split_once(" > 60000;").unwrap().0;
    let query = query.replace("'order'", "'sale'");
    let slow = format!("({query} > 0) slow WHERE key = '1234' AND failures = '8'");
    assert_eq!(server.count(&slow).await, 1);

    // Setting a timer again keeps its last run.
    let plan = async {
        Sale::of(4)
            .plan("often".into(), Duration::from_hours(1))
            .await
    };
    within(shop.node.local(), plan).await.unwrap();
    let often = MessageFilter::new("sale").timer("often");
    assert!(
        shop.store.messages(&often, None).await.unwrap()[0]
            .last_run
            .is_some()
    );

    shop.node.stop().await;
    let folder = TempDir::new().unwrap();
    let file = file_url(&folder, "copy");
    let second = PostgresServer::new().await;
    copy(&url, &file).await.unwrap();
    copy(&file, &second.url()).await.unwrap();
    assert_eq!(explains_the_slow_sale(&second.url()).await, story);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn contract_c84_an_entity_that_never_stops_committing_is_deleted_and_stays_so() {
    let server = PostgresServer::new().await;
    let url = server.url();
    let shop = Shop::start(&url).await;
    let call = async { Sale::of(ERASED).move_to(0).await };
    within(shop.node.local(), call).await.unwrap();
    // Each commit then keeps the row locked for long enough that the next one is already waiting.
    server
        .execute(
            "CREATE FUNCTION slow() RETURNS trigger AS 'BEGIN PERFORM pg_sleep(0.05); RETURN NULL; END'
                LANGUAGE plpgsql;
            CREATE TRIGGER slow AFTER INSERT ON noex_log FOR EACH STATEMENT EXECUTE FUNCTION slow()",
        )
        .await;
    let callers = Vec::from_iter((0..8).map(|_| {
        noex_core::task::spawn(shop.node.local(), async {
            let mut number = 0;
            while Sale::of(ERASED).move_to(number).if_exists().await != Ok(None) {
                number += 1;
            }
        })
    }));

    let (code, text) = run(&["store", "delete", &url, "sale", "77", "--yes"]);
    assert_eq!(code, 0, "{text}");
    for caller in callers {
        caller.await.unwrap();
    }
    assert_eq!(run(&["store", "show", &url, "sale", "77", "--all"]).0, 1);
}
