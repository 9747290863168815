//! Sessions with an AI agent, over WebSockets. Each session is an entity, and each node serves all
//! sessions. A stub plays the model.
//!
//! Run `cargo run --example agents`, and open <http://localhost:3000>. For a cluster, run each of
//! these nodes in a terminal of its own:
//!
//! ```sh
//! export NOEX_SEEDS=127.0.0.1:4371,127.0.0.1:4372  # in both terminals
//! NOEX_NAME=a NOEX_PORT=4371 HTTP_ADDR=127.0.0.1:3001 cargo run --example agents
//! NOEX_NAME=b NOEX_PORT=4372 HTTP_ADDR=127.0.0.1:3002 cargo run --example agents
//! ```
//!
//! Open <http://localhost:3001/?session=7> and <http://localhost:3002/?session=7>, and send
//! `count to 500`. Stop the node that the pages name, with Ctrl+C. The session moves to the other
//! node with its history, and the answer continues.
//!
//! A crash (`kill -9`) loses the histories of the sessions on that node; the example
//! `durable_auction` shows how to store a state. There is no login: check the user in `connect`.

mod model;
mod session;

use std::time::Duration;

use axum::extract::ws::{Message, WebSocket};
use axum::extract::{Path, WebSocketUpgrade};
use axum::http::StatusCode;
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use axum::{BoxError, Router};
use noex::prelude::*;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::{interval, timeout};

use crate::session::{Change, Session, SessionClient, Version, View, viewers};

const SESSIONS_MAX: usize = 1_000;
const SOCKETS_MAX: usize = 1_000;
const COMMAND_BYTES_MAX: usize = 4_096;
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// A crash publishes nothing, and changes can be lost. So each socket also asks its session.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// A client that has vanished is only noticed when something is written to it.
const PING_INTERVAL: Duration = Duration::from_secs(30);

/// What a client sends, as JSON: `{"ask": "Hello"}` or `"cancel"`.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Command {
    Ask(String),
    Cancel,
}

/// What a client receives, as JSON.
#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Event {
    /// Replaces everything that the client knows.
    View(View),
    /// Continues the last answer.
    Token(String),
    Error(String),
}

#[noex::main]
async fn main() -> Result<(), BoxError> {
    Session::host(()).limit(SESSIONS_MAX).await?;

    let routes = Router::new()
        .route("/", get(Html(include_str!("page.html"))))
        .route("/sessions/{id}", get(connect));
    let addr = std::env::var("HTTP_ADDR").unwrap_or_else(|_| "127.0.0.1:3000".into());
    let listener = TcpListener::bind(addr).await?;
    tracing::info!(addr = %listener.local_addr()?, "serving requests");
    axum::serve(listener, routes)
        .with_graceful_shutdown(shutdown_signal())
        .await?;
    // The sessions move after `main` has returned.
    Ok(())
}

async fn connect(Path(id): Path<u64>, upgrade: WebSocketUpgrade) -> Response {
    static SOCKETS: Semaphore = Semaphore::const_new(SOCKETS_MAX);
    let Ok(permit) = SOCKETS.try_acquire() else {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    };
    upgrade
        .max_frame_size(COMMAND_BYTES_MAX)
        .max_message_size(COMMAND_BYTES_MAX)
        .on_upgrade(async move |socket| {
            if let Err(error) = serve(socket, id).await {
                tracing::debug!(session = id, %error, "WebSocket failed: closing it");
            }
            drop(permit);
        })
}

async fn serve(mut socket: WebSocket, id: u64) -> Result<(), BoxError> {
    let mut changes = viewers(id).subscribe().await?;
    let mut refresh = interval(REFRESH_INTERVAL);
    let mut ping = interval(PING_INTERVAL);
    let mut client = Client {
        session: Session::of(id),
        seen: None,
    };
    loop {
        let event = tokio::select! {
            message = socket.recv() => match message.transpose()? {
                Some(Message::Text(text)) => client.execute(serde_json::from_str(&text)?).await,
                Some(_) => continue,
                None => return Ok(()),
            },
            change = changes.recv() => client.follow(change.ok_or("the client is too slow")?).await,
            _ = refresh.tick() => client.refresh().await,
            _ = ping.tick() => {
                timeout(WRITE_TIMEOUT, socket.send(Message::Ping(Vec::new().into()))).await??;
                continue;
            }
            // The page connects again.
            () = shutdown_signal() => return Ok(()),
        };
        if let Some(event) = event.unwrap_or_else(|error| Some(Event::Error(error.to_string()))) {
            let message = Message::text(serde_json::to_string(&event)?);
            timeout(WRITE_TIMEOUT, socket.send(message)).await??;
        }
    }
}

/// Keeps one client up to date. Each method returns the event to send to it, if there is one.
struct Client {
    session: EntityRef<Session>,
    seen: Option<Version>,
}

impl Client {
    /// Passes on a token only if the client has all earlier changes, so that answers have no gaps.
    async fn follow(&mut self, change: Change) -> Result<Option<Event>, CallError> {
        let Change { version, token } = change;
        match self.seen.filter(|seen| seen.pid == version.pid) {
            Some(seen) if version.changes <= seen.changes => Ok(None),
            Some(seen) if version.changes == seen.changes + 1 && token.is_some() => {
                self.seen = Some(version);
                Ok(token.map(Event::Token))
            }
            _ => self.refresh().await,
        }
    }

    async fn refresh(&mut self) -> Result<Option<Event>, CallError> {
        let (version, view) = self.session.view(self.seen.take()).await?;
        self.seen = Some(version);
        Ok(view.map(Event::View))
    }

    async fn execute(&self, command: Command) -> Result<Option<Event>, CallError> {
        match command {
            Command::Ask(prompt) => self.session.ask(prompt).await?,
            Command::Cancel => self.session.cancel().await?,
        }
        Ok(None)
    }
}
