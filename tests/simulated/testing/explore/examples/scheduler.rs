//! `examples/scheduler`.

#[path = "../../../../../examples/scheduler/scheduler.rs"]
mod entity;

use std::time::Duration;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{Fault, explore, quiet};
use serde_json::json;
use tokio::time::sleep;

use entity::{Scheduler, SchedulerClient};

async fn set(lines: &[&str]) {
    let lines = lines.iter().map(|line| (*line).into()).collect();
    Scheduler::of("main")
        .set(lines)
        .once()
        .await
        .unwrap()
        .unwrap();
}

async fn stored() -> serde_json::Value {
    let store = Store::current().unwrap();
    json!(store.read::<Scheduler>("main").await.unwrap())
}

#[tokio::test]
#[ignore = "takes long: simulates hours, with many seeds"]
async fn a_schedule_runs_until_it_is_removed_and_leaves_no_job() {
    let host = async |()| _ = Scheduler::host(()).await.unwrap();
    let scenario = async |()| {
        set(&["mail=20"]).await;
        sleep(Duration::from_secs(50)).await;
        quiet().await;
        set(&[]).await;
        quiet().await;

        let state = stored().await;
        assert!(state["runs"].as_u64() > Some(0) && state["running"] == json!({}));
        sleep(Duration::from_secs(30)).await;
        assert_eq!(stored().await, state);
    };
    explore(|| (), host, scenario)
        .faults(Fault::COMMON)
        .runs(super::runs())
        .await;
}
