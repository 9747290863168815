//! A task queue with retries, which loses no task in a crash. Its data is in the file `tasks.redb`.
//!
//! Run `cargo run --example task_queue`, submit tasks with any numbers, and ask for them:
//!
//! ```sh
//! curl -X PUT localhost:3000/tasks/1/easy    # succeeds
//! curl -X PUT localhost:3000/tasks/2/flaky   # fails twice, then succeeds
//! curl -X PUT localhost:3000/tasks/3/poison  # each attempt panics, until the job gives up
//! curl -X PUT localhost:3000/tasks/4/stuck   # the first attempt hangs, and times out after 30 s
//! curl localhost:3000/tasks/2
//! ```
//!
//! Submit `stuck`, `kill -9` the program, and start it again: the task is retried. So a task must
//! be safe to run more than once. In a cluster, another node retries it. Start the nodes as
//! `examples/bank/README.md` does.

mod task;

use axum::Router;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::routing::{get, put};
use noex::HttpStatus;
use noex::prelude::*;
use noex::store::Store;
use tokio::net::TcpListener;

use crate::task::{Task, TaskClient, Work};

#[noex::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let node = Node::current().ok_or("no node")?;
    // The node already has a store if `NOEX_STORE` is set.
    if Store::of(&node).is_err() {
        node.open_store("file:tasks.redb").await?;
    }
    Task::host(()).await?;

    let routes = Router::new()
        .route("/tasks/{number}/{work}", put(submit))
        .route("/tasks/{number}", get(result));
    let addr = std::env::var("HTTP_ADDR").unwrap_or_else(|_| "127.0.0.1:3000".into());
    let listener = TcpListener::bind(addr).await?;
    tracing::info!(addr = %listener.local_addr()?, "serving requests");
    axum::serve(listener, routes)
        .with_graceful_shutdown(shutdown_signal())
        .await?;
    Ok(())
}

/// Answers when the task is stored. The client can repeat the request.
async fn submit(Path((number, work)): Path<(u64, Work)>) -> (StatusCode, String) {
    match Task::of(number).submit(work).await {
        Ok(()) => (StatusCode::ACCEPTED, "submitted\n".into()),
        Err(error) => (status_of(&error), format!("{error}\n")),
    }
}

async fn result(Path(number): Path<u64>) -> (StatusCode, String) {
    let (status, text) = match Task::of(number).result().if_exists().await {
        Ok(None) => (StatusCode::NOT_FOUND, "no such task".into()),
        Ok(Some(None)) => (StatusCode::ACCEPTED, "not finished yet".into()),
        Ok(Some(Some(Ok(output)))) => (StatusCode::OK, output),
        Ok(Some(Some(Err(error)))) => (StatusCode::UNPROCESSABLE_ENTITY, error.to_string()),
        Err(error) => (status_of(&error), error.to_string()),
    };
    (status, text + "\n")
}

fn status_of(error: &CallError) -> StatusCode {
    StatusCode::from_u16(error.http_status()).expect("the status is valid")
}
