//! A task queue with retries. The cluster has one queue, and a pool of workers on its nodes.
//!
//! Run `cargo run --example task_queue`, and submit tasks. Each request waits for its result:
//!
//! ```sh
//! curl -X POST localhost:3000/tasks/easy    # succeeds
//! curl -X POST localhost:3000/tasks/flaky   # fails twice, then succeeds
//! curl -X POST localhost:3000/tasks/poison  # each attempt panics, until the queue gives up
//! curl -X POST localhost:3000/tasks/stuck   # the first attempt hangs, and times out after 30 s
//! ```
//!
//! For a cluster, run each of these nodes in a terminal of its own. The first one gets the queue:
//!
//! ```sh
//! export NOEX_SEEDS=127.0.0.1:4371,127.0.0.1:4372,127.0.0.1:4373  # in all three terminals
//! NOEX_NAME=a NOEX_PORT=4371 WORKERS=0 cargo run --example task_queue
//! NOEX_NAME=b NOEX_PORT=4372 HTTP_ADDR=127.0.0.1:3002 cargo run --example task_queue
//! NOEX_NAME=c NOEX_PORT=4373 HTTP_ADDR=127.0.0.1:3003 cargo run --example task_queue
//! ```
//!
//! Submit `stuck`, and `kill -9` the node that logs `task started`. Its workers start on the other
//! node, and the task is retried there. So a task must be safe to run more than once.
//!
//! The queue is only in memory. If its node crashes or stops, another node starts an empty one, and
//! the requests for unfinished tasks fail with 503. `curl --retry 3` submits them again.

mod queue;
mod worker;

use std::time::Duration;

use axum::Router;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::routing::post;
use noex::prelude::*;
use tokio::net::TcpListener;

use crate::queue::{Failure, QUEUE, Queue, QueueClient};
use crate::worker::{Work, Worker};

/// How long a request waits for its result. The task continues after that.
const RESULT_TIMEOUT: Duration = Duration::from_secs(120);

#[noex::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // The size of the pool in the whole cluster. A node with 0 runs none of its workers.
    let size = match std::env::var("WORKERS") {
        Ok(size) => size.parse()?,
        Err(_) => 4,
    };
    let worker = |number: u32| ChildSpec::new(number.to_string(), || Worker::start(()));
    let workers = move || {
        DistributedSupervisor::builder("workers")
            .children((0..size).map(worker))
            .rebalance()
            .start()
    };
    Supervisor::builder()
        .child(ChildSpec::new("queue", || Queue::start(()).name(QUEUE)))
        .child(ChildSpec::supervisor("workers", workers))
        .start()
        .await?;

    let addr = std::env::var("HTTP_ADDR").unwrap_or_else(|_| "127.0.0.1:3000".into());
    let listener = TcpListener::bind(addr).await?;
    tracing::info!(addr = %listener.local_addr()?, "serving requests");
    axum::serve(listener, Router::new().route("/tasks/{work}", post(submit)))
        .with_graceful_shutdown(shutdown_signal())
        .await?;
    Ok(())
}

async fn submit(Path(work): Path<Work>) -> (StatusCode, String) {
    let (status, text) = match QUEUE.submit(work).timeout(RESULT_TIMEOUT).await {
        Ok(Ok(output)) => (StatusCode::OK, output),
        Ok(Err(Failure::Full)) => (StatusCode::TOO_MANY_REQUESTS, "the queue is full".into()),
        Ok(Err(Failure::GaveUp { attempts, error })) => (
            StatusCode::UNPROCESSABLE_ENTITY,
            format!("gave up after {attempts} attempts: {error}"),
        ),
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
    };
    (status, text + "\n")
}
