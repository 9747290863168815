//! A web server with live updates and a delayed shutdown, for `tests/real/examples/web_server.rs`.

use std::time::Duration;

use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse, Response};
use axum::routing::{Router, get, post};
use futures_util::{StreamExt, future, stream};
use noex::HttpStatus;
use noex::prelude::*;
use tokio::net::TcpListener;

/// Counts the votes for one topic.
#[derive(Serialize, Deserialize)]
struct Topic {
    name: String,
    votes: u64,
}

#[noex::server(entity, movable, protocol = "topic")]
impl Topic {
    fn init(name: String) -> Self {
        Self { name, votes: 0 }
    }

    #[call]
    fn vote(&mut self) -> u64 {
        self.votes += 1;
        viewers(&self.name).publish(&self.votes);
        self.votes
    }

    #[call]
    fn votes(&self) -> u64 {
        self.votes
    }
}

fn viewers(topic: &str) -> Group<String> {
    Group(format!("viewers/{topic}"))
}

/// Logs an error, and tells the client whether to try again.
fn status(error: impl HttpStatus) -> StatusCode {
    if !error.is_overload() {
        tracing::warn!("{error}");
    }
    StatusCode::from_u16(error.http_status()).expect("the status is valid")
}

async fn vote(Path(topic): Path<String>) -> Result<String, StatusCode> {
    let votes = Topic::of(topic).vote().detailed().await;
    Ok(votes.map_err(status)?.to_string())
}

async fn live(Path(topic): Path<String>) -> Result<Response, StatusCode> {
    let changes = viewers(&topic).listen::<u64>().await.map_err(status)?;
    // After `Missed`, the stream ends. The browser then reconnects, and gets the current count.
    let changes = changes.scan((), |(), votes| future::ready(votes.ok()));
    let current = Topic::of(topic).votes().detailed().await;
    let counts = stream::iter([current.map_err(status)?]).chain(changes);
    let events = counts.map(|votes| Event::default().json_data(votes));
    Ok(Sse::new(events.take_until(shutdown_signal())).into_response())
}

async fn ready() -> StatusCode {
    match Node::current().map(|node| node.cluster().status()) {
        Some(Status::Running) => StatusCode::OK,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// Waits until the web server should stop accepting connections.
async fn delayed_shutdown() {
    shutdown_signal().await;
    tokio::time::sleep(Duration::from_secs(2)).await;
}

#[noex::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    Topic::host(()).limit(100_000).await?;

    let routes = Router::new()
        .route("/vote/{topic}", post(vote))
        .route("/live/{topic}", get(live))
        .route("/ready", get(ready));
    let address = std::env::var("HTTP_ADDR").unwrap_or_else(|_| "127.0.0.1:3000".into());
    let listener = TcpListener::bind(address).await?;
    println!("listening on {}", listener.local_addr()?);
    axum::serve(listener, routes)
        .with_graceful_shutdown(delayed_shutdown())
        .await?;
    Ok(())
}

/// `main` is private.
pub(crate) fn run() -> std::process::ExitCode {
    main()
}
