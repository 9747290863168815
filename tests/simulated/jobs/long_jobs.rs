//! Jobs with more steps than fit into their rows.

use std::collections::BTreeSet;

use noex::job::JobId;
use noex::prelude::*;
use noex::testing::TestCluster;
use noex_durable::backend::auxiliary_tables::MessageList;
use noex_testkit::eventually_within;
use tokio::time::sleep;

use crate::lab::Function::{Abortable, Hasty, Plain, Thrice};
use crate::lab::{
    Act, HASTE, Lab, LabClient, add_host, all_of, attempts, done, effects, final_results, given_up,
    laboratory, secs, slow_step, step, store_of, submit, until,
};

/// Returns the number of rows that the store has for a function, up to a page.
async fn rows(net: &TestCluster, function: &str) -> usize {
    let list = MessageList {
        kind: format!("noex.job:lab.{function}").into(),
        is_parked_only: false,
        after: None,
    };
    let store = store_of(net);
    store
        .backend()
        .auxiliary()
        .list_messages(&list)
        .await
        .unwrap()
        .len()
}

async fn until_empty(net: &TestCluster, function: &str) {
    let is_empty = async || rows(net, function).await == 0;
    eventually_within(secs(5), "no row is left", is_empty).await;
}

fn has_repeated_a_step(id: JobId) -> bool {
    let mut effects = effects(id);
    effects.retain(|step| step.starts_with("item"));
    BTreeSet::from_iter(&effects).len() < effects.len()
}

#[tokio::test(start_paused = true)]
async fn contract_c82_no_step_of_a_long_job_runs_again_after_a_failure_a_stop_or_a_crash() {
    // The steps return to the row between the attempts, unless they are too large for it.
    for (count, size) in [(30, 0), (600, 0), (30, 255 << 10)] {
        let net = laboratory(0, &["b"]).await;
        let script = vec![
            Act::LargeStep(size),
            Act::Loop(count),
            step(&format!("item {}", "n".repeat(2_000))),
            Act::FailAfter(secs(5)),
            slow_step("stop", secs(10)),
            step("item after the stop"),
            slow_step("crash", secs(10)),
        ];
        let id = submit(&net, Thrice, script).await;

        let has_begun = |name: &str| effects(id).iter().any(|step| step == name);
        until(|| has_begun("stop")).await;
        net.stop("b").await;
        if count < 256 {
            assert_eq!(rows(&net, "thrice").await == 1, size == 0, "{size}");
        }
        add_host(&net, "b").await;
        until(|| has_begun("crash")).await;
        net.kill("b");
        add_host(&net, "b").await;

        assert_eq!(final_results(&net).await, [done(id)]);
        assert_eq!(attempts(id).len(), 4);
        assert!(!has_repeated_a_step(id));
        until_empty(&net, "thrice").await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_tools_show_a_long_job_as_one_row_with_its_steps() {
    let net = laboratory(0, &["b"]).await;
    let store = store_of(&net);
    let id = submit(&net, Plain, vec![Act::Loop(300), Act::Hang]).await;
    until(|| effects(id).len() == 300).await;
    sleep(secs(1)).await;

    let mut listed = store.messages(&all_of("plain"), None).await.unwrap();
    let steps = listed.remove(0).job.unwrap().steps;
    assert_eq!((steps.len(), &*steps[299].0), (300, "item 299"));
    assert_eq!(store.count_messages(&all_of("plain")).await, Ok(1));
    assert_eq!(store.backlog().await.unwrap()[0].waiting, 1);

    // The steps of a parked job are not waited for.
    assert_eq!(store.park_messages(&all_of("plain")).await, Ok(1));
    assert_eq!(final_results(&net).await, []);
}

#[tokio::test(start_paused = true)]
async fn no_step_stays_stored_after_a_discard_a_cancellation_or_a_deadline() {
    let net = laboratory(0, &["b"]).await;
    let long = vec![Act::LargeStep(255 << 10), Act::Loop(600), Act::Hang];
    submit(&net, Plain, long.clone()).await;
    submit(&net, Hasty, long.clone()).await;
    let cancelled = submit(&net, Abortable, long).await;
    until(|| effects(cancelled).len() == 600).await;

    net.run_on("a", Lab::of(0).cancel(cancelled)).await.unwrap();
    assert_eq!(
        store_of(&net).discard_messages(&all_of("plain")).await,
        Ok(1)
    );
    sleep(HASTE).await;
    let results = final_results(&net).await;
    assert_eq!((results.len(), given_up(&results).len()), (3, 2));
    for function in ["plain", "hasty", "abortable"] {
        until_empty(&net, function).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_second_discard_removes_a_long_job_whose_function_no_node_has() {
    let net = laboratory(0, &["b"]).await;
    let id = submit(&net, Plain, vec![Act::Loop(300), Act::Hang]).await;
    until(|| effects(id).len() == 300).await;
    net.kill("b");

    for has_rows in [true, false] {
        assert_eq!(
            store_of(&net).discard_messages(&all_of("plain")).await,
            Ok(1)
        );
        assert_eq!(rows(&net, "plain").await > 0, has_rows);
    }
}
