//! The page, and its WebSocket, which carries commands and events as JSON.

use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::response::Response;
use axum::routing::{MethodRouter, get};
use noex::prelude::*;
use tokio::net::TcpListener;
use tokio::time::{Instant, timeout_at};

use crate::client::{Client, Command, Event};
use crate::{Failure, visit};

const COMMAND_BYTES_MAX: usize = 8 * 1_024;
/// The default is 128 KiB, which would be most of the memory of a connection.
const READ_BUFFER_BYTES: usize = 512;
/// A browser that is silent for this long gets a ping, and has as long to answer. Otherwise a user
/// whose network is gone would stay online.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(45);

pub(crate) async fn serve(
    listener: TcpListener,
    connections: TaskSupervisor,
) -> std::io::Result<()> {
    let routes = Router::new()
        .route("/", file("text/html", include_str!("page.html")))
        .route("/page.css", file("text/css", include_str!("page.css")))
        .route("/page.js", file("text/javascript", include_str!("page.js")))
        .route("/socket", get(upgrade).with_state(connections));
    axum::serve(listener, routes).await
}

fn file(content_type: &'static str, text: &'static str) -> MethodRouter {
    let headers = [
        (CONTENT_TYPE, content_type),
        (CONTENT_SECURITY_POLICY, "default-src 'self'; img-src data:"),
    ];
    get((headers, text))
}

/// The page of any site can open this socket. If you add accounts, check the header `Origin` here.
async fn upgrade(State(connections): State<TaskSupervisor>, request: WebSocketUpgrade) -> Response {
    request
        .read_buffer_size(READ_BUFFER_BYTES)
        .max_frame_size(COMMAND_BYTES_MAX)
        .max_message_size(COMMAND_BYTES_MAX)
        .on_upgrade(|socket| async move {
            let browser = Browser {
                socket,
                deadline: Instant::now() + SILENCE_TIMEOUT,
                is_pinged: false,
            };
            visit::spawn(browser, &connections).await;
        })
}

struct Browser {
    socket: WebSocket,
    /// When the browser has been silent for too long.
    deadline: Instant,
    is_pinged: bool,
}

impl Client for Browser {
    async fn recv(&mut self) -> Option<Command> {
        loop {
            let received = timeout_at(self.deadline, self.socket.recv()).await;
            self.deadline = Instant::now() + SILENCE_TIMEOUT;
            match received {
                Ok(Some(Ok(message))) => {
                    self.is_pinged = false;
                    if let Message::Text(json) = message {
                        // Text that is no command ends the connection.
                        return serde_json::from_str(&json).ok();
                    }
                }
                Ok(Some(Err(_)) | None) => return None,
                Err(_silent) if self.is_pinged => return None,
                Err(_silent) => {
                    self.is_pinged = true;
                    let ping = self.socket.send(Message::Ping(Bytes::new()));
                    let Ok(Ok(())) = timeout_at(self.deadline, ping).await else {
                        return None;
                    };
                }
            }
        }
    }

    async fn send(&mut self, event: Event<'_>) -> Result<(), Failure> {
        let json = serde_json::to_string(&event)?;
        Ok(self.socket.send(Message::text(json)).await?)
    }
}
