//! `StoreRead`: the response to a `GET` request that a node without a store has passed on.

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode, header};
use axum::response::{IntoResponse, Response};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum StoreRead {
    Json(String),
    /// The text of a response with another status than 200.
    Refused(String),
}

impl IntoResponse for StoreRead {
    fn into_response(self) -> Response {
        match self {
            Self::Json(json) => {
                ([(header::CONTENT_TYPE, "application/json")], json).into_response()
            }
            Self::Refused(text) => (StatusCode::BAD_REQUEST, text).into_response(),
        }
    }
}

/// Asks `routes` for `uri`. Returns `None` if that is no URI, or if the response is no text.
pub(crate) async fn read(routes: Router, uri: String) -> Option<StoreRead> {
    let request = Request::get(uri).body(Body::empty()).ok()?;
    let call = TowerToHyperService::new(routes).call(request);
    let Ok(response) = call.await;
    let status = response.status();
    // The routes limit the size of their responses.
    let bytes = to_bytes(response.into_body(), usize::MAX).await.ok()?;
    let text = String::from_utf8(bytes.into()).ok()?;
    if status == StatusCode::OK {
        Some(StoreRead::Json(text))
    } else {
        Some(StoreRead::Refused(text))
    }
}
