//! An import of many items, 50 at once, which continues after a crash. A stub plays the catalog.
//!
//! Run `NOEX_STORE=file:imports.redb cargo run --example import`, and in another terminal:
//!
//! ```sh
//! curl -X PUT localhost:3000/imports/1 --json '{"items": 10000}'
//! curl localhost:3000/imports/1            # the progress
//! curl localhost:3000/imports/1?done=5000  # waits until more than 5,000 items are done
//! curl localhost:3000/imports/1/summary    # waits for the end, and names each failed item
//! ```
//!
//! A request that has waited for 30 s gets the status 504, and the client asks again.
//!
//! `kill -9` the program, and start it again: only the items that were running are repeated. In a
//! cluster, the other nodes continue. Start the nodes as `examples/bank/README.md` does.

mod catalog;
mod import;

use axum::extract::{Path, Query};
use axum::http::StatusCode;
use axum::routing::{get, put};
use axum::{BoxError, Json, Router};
use noex::HttpStatus;
use noex::prelude::*;
use noex::store::Store;
use tokio::net::TcpListener;

use crate::catalog::Catalog;
use crate::import::{FailedItem, Import, ImportClient, Progress};

type Failure = (StatusCode, String);

#[derive(Deserialize)]
struct Source {
    items: u64,
}

/// What the client already shows.
#[derive(Deserialize)]
struct Shown {
    done: Option<u64>,
}

#[derive(Serialize)]
struct Summary {
    imported: u64,
    failed: Vec<FailedItem>,
}

#[noex::main]
async fn main() -> Result<(), BoxError> {
    Import::host(Catalog).await?;

    let routes = Router::new()
        .route("/imports/{id}", put(start).get(progress))
        .route("/imports/{id}/summary", get(summary));
    let addr = std::env::var("HTTP_ADDR").unwrap_or_else(|_| "127.0.0.1:3000".into());
    let listener = TcpListener::bind(addr).await?;
    tracing::info!(addr = %listener.local_addr()?, "serving requests");
    axum::serve(listener, routes)
        .with_graceful_shutdown(shutdown_signal())
        .await?;
    Ok(())
}

/// Answers when the import is stored. The client can repeat the request.
async fn start(Path(id): Path<u64>, Json(source): Json<Source>) -> Result<StatusCode, Failure> {
    if Import::of(id).begin(source.items).await.map_err(failure)? {
        Ok(StatusCode::ACCEPTED)
    } else {
        Err((StatusCode::CONFLICT, "this id is in use".into()))
    }
}

async fn progress(
    Path(id): Path<u64>,
    Query(shown): Query<Shown>,
) -> Result<Json<Progress>, Failure> {
    let is_news = move |now: &Progress| now.is_finished() || Some(now.done) > shown.done;
    Ok(Json(wait(id, is_news).await?))
}

async fn summary(Path(id): Path<u64>) -> Result<Json<Summary>, Failure> {
    let progress = wait(id, Progress::is_finished).await?;
    let log = Store::current().map_err(failure)?.log::<Import>(id);
    let entries = log.after(0, usize::MAX).await.map_err(failure)?;
    Ok(Json(Summary {
        imported: progress.done - progress.failed,
        failed: entries.into_iter().map(|(_, item)| item).collect(),
    }))
}

async fn wait(id: u64, is_ready: impl Fn(&Progress) -> bool + Send) -> Result<Progress, Failure> {
    let import = Import::of(id);
    // With `until`, `if_exists` would wait for an unknown import to be created.
    match import.progress().if_exists().await.map_err(failure)? {
        Some(_) => import.progress().until(is_ready).await.map_err(failure),
        None => Err((StatusCode::NOT_FOUND, "no such import".into())),
    }
}

fn failure(error: impl HttpStatus) -> Failure {
    let status = StatusCode::from_u16(error.http_status()).expect("the status is valid");
    (status, error.to_string())
}
