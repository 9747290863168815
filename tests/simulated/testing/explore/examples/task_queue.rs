//! `examples/task_queue`.

#[path = "../../../../../examples/task_queue/task.rs"]
mod task;

use std::time::Duration;

use noex::prelude::*;
use noex::testing::{Fault, explore, quiet};
use tokio::time::sleep;

use task::{Task, TaskClient, Work};

#[tokio::test]
#[ignore = "takes long: simulates hours, with many seeds"]
async fn each_task_has_a_result_and_is_forgotten_after_a_day() {
    let host = async |()| _ = Task::host(()).await.unwrap();
    let scenario = async |()| {
        for (number, work) in [(1, Work::Flaky), (2, Work::Stuck), (1, Work::Poison)] {
            Task::of(number).submit(work).once().await.unwrap();
        }
        quiet().await;
        for number in [1, 2] {
            let result = Task::of(number).result().once().await.unwrap();
            assert!(result.unwrap().is_ok());
        }

        sleep(Duration::from_hours(25)).await;
        quiet().await;
        assert_eq!(Task::of(1).result().if_exists().await, Ok(None));
    };
    explore(|| (), host, scenario)
        .faults(Fault::COMMON)
        .runs(super::runs())
        .await;
}
