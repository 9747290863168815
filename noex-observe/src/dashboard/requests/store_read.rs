//! `StoreReader`, which answers the `GET` requests that a node without a store passes on.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode, header};
use axum::response::{IntoResponse, Response};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// Longer than a search in the store, and shorter than an HTTP connection.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(9);

/// The maximum number of reads in progress. Further ones fail.
const READS_MAX: usize = 16;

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

/// Has a limit of its own, so that a slow store can't keep an operator from acting on the node.
#[derive(Clone)]
pub(crate) struct StoreReader {
    routes: Router,
    reads: Arc<Semaphore>,
}

impl StoreReader {
    pub(crate) fn new(routes: Router) -> Self {
        let reads = Arc::new(Semaphore::new(READS_MAX));
        Self { routes, reads }
    }

    /// Returns `None` if `uri` is invalid, if too many reads are in progress, or after
    /// [`READ_TIMEOUT`].
    pub(crate) async fn read(self, uri: String) -> Option<StoreRead> {
        let _permit = self.reads.try_acquire().ok()?;
        let request = Request::get(uri).body(Body::empty()).ok()?;
        let call = TowerToHyperService::new(self.routes).call(request);
        let Ok(response) = timeout(READ_TIMEOUT, call).await.ok()?;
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
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use axum::routing::{get, post};
    use futures_util::future::join_all;

    use super::*;

    fn reader() -> StoreReader {
        let routes = Router::new()
            .route("/hangs", get(pending::<()>))
            .route("/reads", get(async || "1"))
            .route("/changes", post(async || "1"));
        StoreReader::new(routes)
    }

    #[tokio::test(start_paused = true)]
    async fn reads_of_a_store_that_hangs_are_limited_and_end() {
        let reader = reader();
        let read = |uri: &str| reader.clone().read(uri.into());
        let hanging = join_all((0..READS_MAX).map(|_| read("/hangs")));
        let (hanging, further) = tokio::join!(biased; hanging, read("/reads"));
        assert!(hanging.iter().all(Option::is_none) && further.is_none());
        assert!(matches!(read("/reads").await, Some(StoreRead::Json(_))));
    }

    #[tokio::test]
    async fn a_read_reaches_no_route_that_changes_the_store() {
        let answer = reader().read("/changes".into()).await;
        assert!(matches!(answer, Some(StoreRead::Refused(_))));
    }
}
