//! Lets the dashboard of a node without a store read the store of another node.

use std::sync::Arc;

use axum::extract::{Request as HttpRequest, State};
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use noex_core::NodeId;
use noex_durable::Store;

use crate::dashboard::recording::Recording;
use crate::dashboard::report::members::MemberState;
use crate::dashboard::requests::store_read::READ_TIMEOUT;
use crate::dashboard::server::{Request, ask};

/// Returns the node whose store this node shows, unless it has one itself. The members are sorted,
/// so successive requests go to the same node.
pub(super) fn find(recording: &Recording) -> Option<NodeId> {
    if Store::of(recording.node()).is_ok() {
        return None;
    }
    let own = recording.latest.borrow();
    let has_store = |id: &NodeId| own.briefs.get(id).is_some_and(|brief| brief.has_store);
    let mut members = own.members.iter();
    let member = members.find(|member| member.state == MemberState::Up && has_store(&member.id))?;
    Some(member.id.clone())
}

/// A middleware that passes a `GET` request on to the node that [`find`] returns.
pub(super) async fn forward(
    State(recording): State<Arc<Recording>>,
    request: HttpRequest,
    next: Next,
) -> Response {
    let Some(peer) = find(&recording) else {
        return next.run(request).await;
    };
    let name = peer.name();
    if request.method() != Method::GET {
        let text = format!("this node has no store; make changes in the dashboard of {name}\n");
        return (StatusCode::CONFLICT, text).into_response();
    }
    let uri = request.uri().to_string();
    let read = |reply| Request::ReadStore(uri, reply);
    if let Some(Some(answer)) = ask(recording.node(), &peer, READ_TIMEOUT, read).await {
        return answer.into_response();
    }
    // The answer can also be too large for a message between nodes.
    let text = format!("{name} has the store, but has sent no answer; try its own dashboard\n");
    (StatusCode::SERVICE_UNAVAILABLE, text).into_response()
}
