//! The page, a WebSocket for each player, and the results as server-sent events.

use std::time::Duration;

use axum::extract::Path;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::{get, post};
use axum::{BoxError, Json, Router};
use futures_util::stream::{self, SplitSink, SplitStream};
use futures_util::{SinkExt, StreamExt, TryStreamExt};
use noex::prelude::*;
use noex::{ConnectionEnd, HttpStatus};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::arena::{Refusal, Token};
use crate::game::{Game, GameClient};
use crate::scoreboard::{Scoreboard, ScoreboardClient};

const INPUT_BYTES_MAX: usize = 256;
/// The pause after each input, so that one player can't flood a match.
const INPUT_PAUSE: Duration = Duration::from_millis(20);
/// A page repeats its input, so one that is silent for this long has lost its network.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn routes() -> Router {
    let script = ([(CONTENT_TYPE, "text/javascript")], include_str!("page.js"));
    Router::new()
        .route("/", get(Html(include_str!("page.html"))))
        .route("/page.js", get(script))
        .route("/games", post(open))
        .route("/games/{id}/players/{token}", get(upgrade))
        .route("/results", get(results))
}

async fn open(Json(token): Json<Token>) -> Result<Json<u64>, StatusCode> {
    // JavaScript rounds larger numbers.
    let id: u64 = rand::random_range(0..1 << 53);
    match Game::of(id).open(token).once().await {
        Ok(Ok(())) => Ok(Json(id)),
        Ok(Err(_refusal)) => Err(StatusCode::CONFLICT),
        Err(error) if error.is_overload() => Err(StatusCode::SERVICE_UNAVAILABLE),
        Err(error) => {
            tracing::warn!(%error, "cannot open a match: the page tries again");
            Err(StatusCode::SERVICE_UNAVAILABLE)
        }
    }
}

async fn upgrade(Path((id, token)): Path<(u64, Token)>, request: WebSocketUpgrade) -> Response {
    request
        .read_buffer_size(INPUT_BYTES_MAX)
        .max_frame_size(INPUT_BYTES_MAX)
        .max_message_size(INPUT_BYTES_MAX)
        .on_upgrade(move |socket| play(socket, Game::of(id), token))
}

async fn play(socket: WebSocket, game: EntityRef<Game>, token: Token) {
    let (screen, inputs) = socket.split();
    let result = tokio::select! {
        result = send_frames(screen, &game, token) => result,
        result = pass_inputs(inputs, &game, token) => result,
    };
    if let Err(error) = result {
        tracing::info!(%error, "socket failed: closing it");
    }
}

async fn send_frames(
    mut screen: SplitSink<WebSocket, Message>,
    game: &EntityRef<Game>,
    token: Token,
) -> Result<(), BoxError> {
    let end = match game.join(token).if_exists().await? {
        Some(Ok(mut frames)) => {
            let mut outcome = None;
            // If the match moves or its node crashes, this loop only pauses.
            while let Some(frame) = frames.recv().await? {
                screen.send(serde_json::to_string(&frame)?.into()).await?;
                outcome = frame.outcome;
            }
            match (frames.end_reason(), outcome) {
                (Some(ConnectionEnd::Closed), Some(outcome)) => {
                    json!({ "end": Refusal::Over.to_string(), "winner": outcome.winner })
                }
                _ => end_without_result(&frames.take_refusal().unwrap_or(Refusal::Over)),
            }
        }
        Some(Err(refusal)) => end_without_result(&refusal),
        None => end_without_result(&Refusal::Over),
    };
    Ok(screen.send(end.to_string().into()).await?)
}

fn end_without_result(cause: &Refusal) -> Value {
    json!({ "end": cause.to_string() })
}

async fn pass_inputs(
    mut inputs: SplitStream<WebSocket>,
    game: &EntityRef<Game>,
    token: Token,
) -> Result<(), BoxError> {
    while let Some(message) = timeout(SILENCE_TIMEOUT, inputs.next()).await? {
        if let Message::Text(json) = message? {
            let target = serde_json::from_str(&json)?;
            if let Err(error) = noex::cast_wait(game).steer(token, target).if_exists().await {
                tracing::debug!(%error, "cannot pass an input: the page repeats it");
            }
        }
        sleep(INPUT_PAUSE).await;
    }
    Ok(())
}

async fn results() -> impl IntoResponse {
    let lists = stream::once(Scoreboard::of(()).latest().into_future()).try_flatten();
    let events = lists.map(|list| Event::default().json_data(list.map_err(axum::Error::new)?));
    // An open stream would delay the shutdown.
    let events = Sse::new(events.take_until(shutdown_signal())).keep_alive(KeepAlive::new());
    // Without this header, nginx buffers the events.
    ([("x-accel-buffering", "no")], events)
}
