//! Reads and changes the shares of nodes. Only its own node writes a share, so each one is asked.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use noex_core::{NodeId, Share};
use serde::Serialize;
use tokio::time::Instant;

use super::share_order::{ShareOrder, node_called, nodes_running};
use crate::dashboard::recording::Recording;
use crate::dashboard::report::briefs::Brief;
use crate::dashboard::requests::share_state::ShareState;
use crate::dashboard::server::{Request, ask};

/// A node is asked twice, and `noex share` waits for 5 s.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(2_200);

const NO_ANSWER: &str = "no answer; its share is not known, so repeat the request";
const NO_OBSERVER: &str = "no answer; it is stopping, or has no observer (NOEX_HTTP)";

#[derive(Debug, Serialize)]
pub(super) struct Outcome {
    id: NodeId,
    name: String,
    #[serde(flatten)]
    state: Option<ShareState>,
    error: Option<&'static str>,
}

/// Asks the nodes that `order` means, and gives them `share` if there is one. After an error,
/// nothing has changed.
pub(super) async fn request(
    recording: &Recording,
    order: &ShareOrder,
    share: Option<Share>,
) -> Result<Vec<Outcome>, String> {
    let node = recording.node();
    let mut ids = recording.state.cluster.connected_nodes();
    ids.push(node.id().clone());
    match (&order.node, &order.version) {
        (Some(name), None) => ids = vec![node_called(name, &ids)?],
        (None, Some(_)) => {}
        _ => return Err("give either a node or a version".into()),
    }

    let briefs = join_all(ids.iter().map(|id| brief_of(recording, id))).await;
    let mut briefs = BTreeMap::from_iter(ids.iter().zip(briefs));
    if let Some(version) = &order.version {
        let mut known = BTreeMap::new();
        for (id, brief) in &briefs {
            if let Ok(brief) = brief {
                known.insert(*id, brief);
            }
        }
        let meant = nodes_running(version, share, &known).map_err(|cause| {
            match ids.len() - known.len() {
                0 => cause,
                count => format!("{cause} (nodes that don't answer or have no observer: {count})"),
            }
        })?;
        // A silent node may run this version too, so it is reported.
        briefs.retain(|id, brief| meant.contains(id) || matches!(brief, Err(NO_ANSWER)));
    }

    let mut calls = Vec::new();
    for (id, brief) in briefs {
        calls.push(async move {
            let request = |reply| Request::Share(share, reply);
            let state = match brief {
                Ok(_) => ask(node, id, ANSWER_TIMEOUT, request)
                    .await
                    .ok_or(NO_ANSWER),
                Err(error) => Err(error),
            };
            Outcome {
                id: id.clone(),
                name: id.name().to_owned(),
                error: state.as_ref().err().copied(),
                state: state.ok(),
            }
        });
    }
    Ok(join_all(calls).await)
}

pub(super) async fn brief_of(recording: &Recording, id: &NodeId) -> Result<Brief, &'static str> {
    let asked = Instant::now();
    if let Some(mut briefs) = ask(recording.node(), id, ANSWER_TIMEOUT, Request::Briefs).await {
        return briefs.remove(id).ok_or(NO_ANSWER);
    }
    match recording.briefs.lock().get(id) {
        // An overloaded canary must still get the request that takes its share back.
        Some(last) if last.versions.is_some() => Ok(last.clone()),
        _ if asked.elapsed() < ANSWER_TIMEOUT => Err(NO_OBSERVER),
        _ => Err(NO_ANSWER),
    }
}
