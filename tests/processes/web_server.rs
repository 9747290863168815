//! The program of `docs/guide/in-a-web-server.md`, for `tests/web_server.rs`.

use std::convert::Infallible;
use std::time::Duration;

use axum::Router;
use axum::http::StatusCode;
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use futures_util::{Stream, StreamExt, stream};
use noex::prelude::*;
use tokio::net::TcpListener;
use tokio::sync::watch;

/// Counts the votes.
struct Votes {
    count: watch::Sender<u64>,
}

#[noex::server(local)]
impl Votes {
    fn init() -> Self {
        Self {
            count: watch::Sender::new(0),
        }
    }

    #[call]
    fn add(&mut self) -> u64 {
        self.count.send_modify(|count| *count += 1);
        *self.count.borrow()
    }

    /// Returns a receiver of the current count and of all later ones.
    #[call]
    fn follow(&self) -> watch::Receiver<u64> {
        let mut counts = self.count.subscribe();
        counts.mark_changed();
        counts
    }
}

/// A call that has failed, as a response.
struct Failure(CallError);

impl From<CallError> for Failure {
    fn from(error: CallError) -> Self {
        Self(error)
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        (StatusCode::SERVICE_UNAVAILABLE, self.0.to_string()).into_response()
    }
}

async fn vote() -> Result<String, Failure> {
    let count = Votes::at("votes").add().await?;
    Ok(count.to_string())
}

async fn live() -> Result<Sse<impl Stream<Item = Result<Event, Infallible>>>, Failure> {
    let counts = Votes::at("votes").follow().await?;
    let events = stream::unfold(counts, async |mut counts| {
        counts.changed().await.ok()?;
        let event = Event::default().data(counts.borrow_and_update().to_string());
        Some((Ok(event), counts))
    });
    Ok(Sse::new(events.take_until(shutdown_signal())))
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
    let votes = ChildSpec::new("votes", || Votes::start(()).name("votes"));
    Supervisor::builder().child(votes).start().await?;

    let routes = Router::new()
        .route("/vote", post(vote))
        .route("/live", get(live))
        .route("/ready", get(ready));
    let port = std::env::var("PORT").unwrap_or_else(|_| "3000".into());
    let listener = TcpListener::bind(format!("0.0.0.0:{port}")).await?;
    println!("listening on {}", listener.local_addr()?);
    axum::serve(listener, routes)
        .with_graceful_shutdown(delayed_shutdown())
        .await?;
    Ok(())
}
