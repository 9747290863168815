//! `ShareState`: what a node answers when it is asked for its share, or gets a new one.

use std::sync::Arc;
use std::time::Duration;

use noex_core::{EventKind, Share, report};
use noex_placement::{Holding, holdings, lacks_ordinary_nodes, set_share, share_of};
use noex_registry::Registry;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::dashboard::recording::Recording;

/// How long a node waits for its hosts and for its next report, before it answers without them.
const LOCAL_TIMEOUT: Duration = Duration::from_millis(1_200);

/// The maximum number of singletons that a node names.
const SINGLETONS_MAX: usize = 20;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ShareState {
    share: Share,
    before: Share,
    /// `None` if a host has not answered in time.
    holdings: Option<Vec<Holding>>,
    /// The first cluster-wide names that stay on the node.
    singletons: Vec<Arc<str>>,
    /// Whether the node has a share, and no ordinary node has one of its hosts.
    lacks_ordinary_nodes: bool,
}

/// Sets the share of this node at once, if there is one. The future returns the answer.
pub(crate) fn apply(
    recording: Arc<Recording>,
    share: Option<Share>,
) -> impl Future<Output = ShareState> {
    let node = recording.node().clone();
    let before = share_of(&node);
    if let Some(share) = share {
        let change = format!("share {share}");
        report!(
            info, node, EventKind::OperatorAction, %change,
            "share requested by an operator"
        );
        set_share(&node, share);
    }

    let is_set = share.is_some();
    let share = share.unwrap_or(before);
    async move {
        // A status that follows the answer should show the new share.
        let mut reports = recording.latest.subscribe();
        let reported = async {
            reports
                .wait_for(|report| {
                    let standing = report.brief.standing.unwrap_or_default();
                    standing.share == share && !(is_set && standing.has_start_share)
                })
                .await
                .is_ok()
        };
        let (holdings, _reported) = tokio::join!(
            timeout(LOCAL_TIMEOUT, holdings(&node)),
            timeout(LOCAL_TIMEOUT, reported)
        );
        let holdings = holdings.ok();
        let singletons = Registry::of(&node).map(|registry| registry.singletons(SINGLETONS_MAX));
        ShareState {
            share,
            before,
            holdings,
            singletons: singletons.unwrap_or_default(),
            lacks_ordinary_nodes: lacks_ordinary_nodes(&node),
        }
    }
}
