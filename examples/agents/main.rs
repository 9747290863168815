//! Sessions with an AI agent. Each session is a durable entity, and its transcript is its log,
//! which browsers follow as server-sent events. A stub plays the model.
//!
//! Run `cargo run --example agents`, open <http://localhost:3000>, and send `count to 500`. Stop
//! the program with Ctrl+C or `kill -9`, and start it again. The answer continues after its last
//! stored token. The data is in the file `agents.redb`.
//!
//! For a cluster, run each of these nodes in a terminal of its own:
//!
//! ```sh
//! # in both terminals
//! export NOEX_SEEDS=127.0.0.1:4371,127.0.0.1:4372
//! export NOEX_STORE=postgres://user:password@localhost/agents
//!
//! NOEX_NAME=a NOEX_PORT=4371 HTTP_ADDR=127.0.0.1:3001 \
//!     cargo run --example agents --features postgres
//! NOEX_NAME=b NOEX_PORT=4372 HTTP_ADDR=127.0.0.1:3002 \
//!     cargo run --example agents --features postgres
//! ```
//!
//! Open <http://localhost:3001/?session=7> and <http://localhost:3002/?session=7>, and stop the
//! node that the pages name during an answer. Without `NOEX_STORE`, the second node only serves
//! requests after the first one has ended, because a file belongs to one node.
//!
//! Tenants take turns, and each has a limit and a rate. Open `/?session=8&tenant=acme`, or add
//! `?tenant=acme` to the route for prompts. Without it, the tenant is the empty text.
//!
//! There is no login: check the user in each route, and take the tenant from the user. Let your
//! proxy limit the open streams, and your provider the length of an answer.

mod model;
mod session;

use std::time::Duration;

use axum::extract::{DefaultBodyLimit, Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{Html, IntoResponse};
use axum::routing::{get, post};
use axum::{BoxError, Json, Router};
use futures_util::StreamExt;
use noex::HttpStatus;
use noex::prelude::*;
use noex::store::{Store, StoreError};
use tokio::net::TcpListener;

use crate::session::{Session, SessionClient};

const SESSIONS_MAX: usize = 1_000;
const PROMPT_BYTES_MAX: usize = 4_096;

type Failure = (StatusCode, String);

#[derive(Deserialize)]
struct Caller {
    #[serde(default)]
    tenant: String,
}

#[derive(Deserialize)]
struct Start {
    after: Option<u64>,
}

#[noex::main]
async fn main() -> Result<(), BoxError> {
    let store = open_store(&Node::current().ok_or("no node")?).await?;
    Session::host(()).limit(SESSIONS_MAX).await?;

    let routes = Router::new()
        .route("/", get(Html(include_str!("page.html"))))
        .route("/sessions/{id}/prompts", post(ask))
        .route("/sessions/{id}/cancel", post(cancel))
        .route("/sessions/{id}/events", get(events))
        .layer(DefaultBodyLimit::max(PROMPT_BYTES_MAX))
        .with_state(store);
    let addr = std::env::var("HTTP_ADDR").unwrap_or_else(|_| "127.0.0.1:3000".into());
    let listener = TcpListener::bind(addr).await?;
    tracing::info!(addr = %listener.local_addr()?, "serving requests");
    axum::serve(listener, routes)
        .with_graceful_shutdown(shutdown_signal())
        .await?;
    // The sessions move after `main` has returned.
    Ok(())
}

/// Returns the store that `NOEX_STORE` names, or else the file, as soon as no other node has it.
async fn open_store(node: &Node) -> Result<Store, StoreError> {
    if let Ok(store) = Store::of(node) {
        return Ok(store);
    }
    loop {
        match node.open_store("file:agents.redb").await {
            Err(StoreError::Unavailable(error)) => tracing::warn!(%error, "waiting for the file"),
            opened => return opened,
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// With `once`, a crash of the session's node neither loses the prompt nor doubles it.
async fn ask(
    Path(id): Path<u64>,
    Query(caller): Query<Caller>,
    Json(prompt): Json<String>,
) -> Result<(), Failure> {
    let session = Session::of(id);
    let ask = session.ask(prompt, caller.tenant);
    ask.once().await.map_err(failure)
}

async fn cancel(Path(id): Path<u64>) -> Result<(), Failure> {
    match Session::of(id).cancel().once().if_exists().await {
        Ok(_) => Ok(()),
        Err(error) => Err(failure(error)),
    }
}

/// Sends the stored entries, and then the new ones. The id of an event is the number of its entry,
/// which a browser sends back as `Last-Event-ID` when it connects again.
async fn events(
    State(store): State<Store>,
    Path(id): Path<u64>,
    Query(start): Query<Start>,
    headers: HeaderMap,
) -> impl IntoResponse {
    let after = last_event_id(&headers).or(start.after).unwrap_or(0);
    let events = store.log::<Session>(id).follow(after).map(|entry| {
        let (number, entry) = entry.map_err(axum::Error::new)?;
        Event::default().id(number.to_string()).json_data(entry)
    });
    // An open stream would delay the shutdown.
    Sse::new(events.take_until(shutdown_signal())).keep_alive(KeepAlive::new())
}

fn last_event_id(headers: &HeaderMap) -> Option<u64> {
    let header = headers.get("last-event-id")?;
    header.to_str().ok()?.parse().ok()
}

fn failure(error: impl HttpStatus) -> Failure {
    let status = StatusCode::from_u16(error.http_status()).expect("the status is valid");
    (status, error.to_string())
}
