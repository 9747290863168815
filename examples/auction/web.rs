//! The HTTP routes. They work in the same way on every node, wherever a room runs.

use std::time::Duration;

use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::sse::{Event, Sse};
use axum::response::{Html, IntoResponse};
use axum::routing::{get, post};
use axum::{Json, Router};
use futures_util::{StreamExt, stream};
use noex::HttpStatus;
use noex::prelude::*;
use noex::registry::{Listener, Missed};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::room::{Room, RoomClient};
use crate::auction::{Bid, Name, Refusal, View, viewers};

/// If a room publishes nothing for this long, its viewers ask it. So they notice a move or a crash,
/// and the room is not idle. The page takes a longer silence as an outage.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

const VIEWERS_MAX: usize = 10_000;

/// How long a load balancer needs to notice that `/readyz` fails.
const DRAIN_DELAY: Duration = Duration::from_secs(2);

type Failure = (StatusCode, String);

/// Serves requests until the program is asked to stop.
pub(crate) async fn serve() -> std::io::Result<()> {
    let addr = std::env::var("HTTP_ADDR").unwrap_or_else(|_| "127.0.0.1:3000".into());
    let listener = TcpListener::bind(addr).await?;
    tracing::info!(addr = %listener.local_addr()?, "serving requests");
    axum::serve(listener, routes())
        .with_graceful_shutdown(async {
            shutdown_signal().await;
            tokio::time::sleep(DRAIN_DELAY).await;
        })
        .await
}

fn routes() -> Router {
    Router::new()
        .route("/", get(Html(include_str!("page.html"))))
        .route("/rooms/{name}", get(view))
        .route("/rooms/{name}/bids", post(bid))
        .route("/rooms/{name}/live", get(live))
        .route("/readyz", get(ready))
}

async fn view(Path(name): Path<Name>) -> Result<Json<View>, Failure> {
    Room::of(name).view().await.map(Json).map_err(failure)
}

/// Places a bid. If the room is moving, the call waits until it runs on its next node.
async fn bid(Path(name): Path<Name>, Json(bid): Json<Bid>) -> Result<(), Failure> {
    // `Name` does not check this, because it must also decode the bids that are already stored.
    if bid.bidder.as_ref().trim().is_empty() {
        return Err((StatusCode::BAD_REQUEST, "Enter your name.".into()));
    }
    let reply = Room::of(name).bid(bid).await;
    let refusal = match reply.map_err(failure)? {
        Ok(_view) => return Ok(()),
        Err(Refusal::TooLow { highest }) => format!("Bid more than {highest}."),
        Err(Refusal::Sold { price }) => format!("Already sold for {price}."),
    };
    Err((StatusCode::CONFLICT, refusal))
}

/// Returns the current view of a room and the later ones, as server-sent events.
async fn live(Path(name): Path<Name>) -> Result<impl IntoResponse, Failure> {
    static VIEWERS: Semaphore = Semaphore::const_new(VIEWERS_MAX);
    let Ok(permit) = VIEWERS.try_acquire() else {
        return Err((StatusCode::SERVICE_UNAVAILABLE, "too many viewers".into()));
    };
    let updates = viewers(&name).listen().await.map_err(failure)?;
    let room = Room::of(name);
    let first = room.view().await.map_err(failure)?;
    let viewer = Viewer {
        room,
        updates,
        bid_count: first.bid_count,
        _permit: permit,
    };
    let views = stream::iter([first]).chain(stream::unfold(viewer, Viewer::next));
    let events = views.map(|view| Event::default().json_data(view));
    // An open stream would delay the shutdown. The page connects again.
    let events = Sse::new(events.take_until(shutdown_signal()));
    // Without this header, nginx buffers the events.
    Ok(([("x-accel-buffering", "no")], events))
}

/// Follows a room for one browser.
struct Viewer {
    room: EntityRef<Room>,
    updates: Listener<View>,
    /// The number of bids in the last view.
    bid_count: u32,
    _permit: SemaphorePermit<'static>,
}

impl Viewer {
    async fn next(mut self) -> Option<(View, Self)> {
        loop {
            let view = match timeout(REFRESH_INTERVAL, self.updates.recv()).await {
                Ok(None) => return None,
                Ok(Some(Ok(view))) if view.bid_count > self.bid_count => Some(view),
                // An update without a new bid can be outdated. Ask the room, as after a gap.
                Ok(Some(Ok(_) | Err(Missed))) | Err(_) => self.room.view().await.ok(),
            };
            if let Some(view) = view {
                self.bid_count = view.bid_count;
                return Some((view, self));
            }
        }
    }
}

/// Tells a load balancer whether it should send requests to this node.
async fn ready() -> StatusCode {
    match Node::current().map(|node| node.cluster().status()) {
        Some(Status::Running) => StatusCode::OK,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}

fn failure(error: impl HttpStatus) -> Failure {
    let status = StatusCode::from_u16(error.http_status()).expect("the status is valid");
    (status, error.to_string())
}
