//! Sessions with an AI agent: tools, an approval, cancelling, a limit for each tenant, and a page
//! that streams. A mock plays the model. `docs/guide/recipes.md` explains the parts.
//!
//! Run `cargo run --example agents`, open <http://localhost:3000>, and send `count to 500`,
//! `search cats` or `refund 7`. Stop the program with Ctrl+C or `kill -9`, and start it again. An
//! unfinished answer begins again, and an approval still waits. The data is in `agents.redb`.
//!
//! For a cluster, run each of these nodes in a terminal of its own:
//!
//! ```sh
//! # in both terminals
//! export NOEX_SEEDS=127.0.0.1:4371,127.0.0.1:4372
//! export NOEX_STORE=postgres://user:password@localhost/agents
//! export NOEX_JOB_STOP_TIMEOUT=2m
//!
//! NOEX_NAME=a NOEX_PORT=4371 HTTP_ADDR=127.0.0.1:3001 \
//!     cargo run --example agents --features postgres
//! NOEX_NAME=b NOEX_PORT=4372 HTTP_ADDR=127.0.0.1:3002 \
//!     cargo run --example agents --features postgres
//! ```
//!
//! Open <http://localhost:3001/?session=7> and <http://localhost:3002/?session=7>, and stop a
//! node during an answer. Without `NOEX_STORE`, the second node only serves requests after the first
//! one has ended, because a file belongs to one node.
//!
//! Tenants take turns, and each has a limit and a rate. Open `/?session=8&tenant=acme`, or add
//! `?tenant=acme` to the route for prompts. Without it, the tenant is the empty text.
//!
//! There is no login: check the user in each route, and take the tenant from the user. An open page
//! keeps its session in memory, so let your proxy limit the streams. Let your provider limit the
//! length of an answer.
//!
//! The draft and the conversation's log can overtake each other, so the page displays a draft
//! only while the log says that the job is running. Otherwise, it could show an answer twice.
//!
//! Deleting an entity doesn't cancel its jobs, so the example cancels the current job before it
//! calls `cx.delete_state()`. A tool that is already running continues, but noex drops its
//! result. Other code may be reading the log at that moment. Before the job calls the model, it
//! checks that the transcript's first entry still exists. The browser's event stream ends when
//! the log is deleted, and after it reconnects, the new stream tells the page to clear the
//! transcript.

mod model;
mod session;
mod tools;
mod transcript;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{Html, IntoResponse};
use axum::routing::{delete, get, post};
use axum::{BoxError, Json, Router};
use futures_util::{StreamExt, TryStreamExt, stream};
use noex::HttpStatus;
use noex::prelude::*;
use noex::store::{Store, StoreError};
use tokio::net::TcpListener;

use crate::model::Mock;
use crate::session::{Session, SessionClient};
use crate::transcript::Entry;

const SESSIONS_MAX: usize = 10_000;
const PAGE_LENGTH: usize = 50;
const PROMPT_BYTES_MAX: usize = 4_096;

type Failure = (StatusCode, String);

#[derive(Deserialize)]
struct Caller {
    #[serde(default)]
    tenant: String,
}

#[derive(Deserialize)]
struct Position {
    after: Option<u64>,
    before: Option<u64>,
}

#[noex::main]
async fn main() -> Result<(), BoxError> {
    let store = open_store(&Node::current().ok_or("no node")?).await?;
    Session::host(Arc::new(Mock)).limit(SESSIONS_MAX).await?;

    let routes = Router::new()
        .route("/", get(Html(include_str!("page.html"))))
        .route("/sessions/{id}", delete(delete_session))
        .route("/sessions/{id}/prompts", post(ask))
        .route("/sessions/{id}/cancel", post(cancel))
        .route("/sessions/{id}/requests/{number}", post(decide))
        .route("/sessions/{id}/history", get(history))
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

async fn delete_session(Path(id): Path<u64>) -> Result<(), Failure> {
    match Session::of(id).delete().once().if_exists().await {
        Ok(_) => Ok(()),
        Err(error) => Err(failure(error)),
    }
}

async fn decide(
    Path((id, number)): Path<(u64, u64)>,
    Json(is_approved): Json<bool>,
) -> Result<StatusCode, Failure> {
    let session = Session::of(id);
    let decide = session.decide(number, is_approved).once().if_exists();
    match decide.await.map_err(failure)? {
        Some(true) => Ok(StatusCode::OK),
        Some(false) | None => Ok(StatusCode::CONFLICT),
    }
}

/// Returns a page of the transcript, the newest entry first.
async fn history(
    State(store): State<Store>,
    Path(id): Path<u64>,
    Query(position): Query<Position>,
) -> Result<Json<Vec<(u64, Entry)>>, Failure> {
    let log = store.log::<Session>(id);
    let page = log.before(position.before.unwrap_or(u64::MAX), PAGE_LENGTH);
    let page = page.await.map_err(failure)?.into_iter();
    let page = page.map(|(number, entry)| (number, entry.shortened()));
    Ok(Json(page.collect()))
}

/// Sends the entries after a number, and the pieces of the draft. The id of an event is the number
/// of its entry, which a browser sends back as `Last-Event-ID` when it connects again.
///
/// A deletion ends the stream, so a page only sees a new session with this key after a new request.
/// That stream begins with the event `deleted`.
async fn events(
    State(store): State<Store>,
    Path(id): Path<u64>,
    Query(position): Query<Position>,
    headers: HeaderMap,
) -> Result<impl IntoResponse, Failure> {
    let log = store.log::<Session>(id);
    let mut after = last_event_id(&headers).or(position.after).unwrap_or(0);
    let mut deleted = None;
    let last_deleted = log.numbers().await.map_err(failure)?.start - 1;
    if after < last_deleted {
        after = last_deleted;
        let event = Event::default().event("deleted").id(after.to_string());
        deleted = Some(event.json_data(()));
    }

    let entries = log.follow(after).map(|entry| {
        let (number, entry) = entry.map_err(axum::Error::new)?;
        Event::default()
            .id(number.to_string())
            .json_data(entry.shortened())
    });
    let connection = stream::once(Session::of(id).watch().into_future());
    let pieces = connection.try_flatten().map(|piece| {
        let piece = piece.map_err(axum::Error::new)?;
        Event::default().event("draft").json_data(piece)
    });
    let events = stream::iter(deleted).chain(stream::select(entries, pieces));
    // An open stream would delay the shutdown.
    let events = events.take_until(shutdown_signal());
    let response = Sse::new(events).keep_alive(KeepAlive::new());
    // Without this header, nginx holds the events back.
    Ok(([("x-accel-buffering", "no")], response))
}

fn last_event_id(headers: &HeaderMap) -> Option<u64> {
    let header = headers.get("last-event-id")?;
    header.to_str().ok()?.parse().ok()
}

fn failure(error: impl HttpStatus) -> Failure {
    let status = StatusCode::from_u16(error.http_status()).expect("the status is valid");
    (status, error.to_string())
}
