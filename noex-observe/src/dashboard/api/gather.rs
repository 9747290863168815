//! Collects the data for a dashboard request from this node and others. A node that does not answer
//! is left out, unless its neighbours have a copy of its report.
//!
//! The data of this node is read directly instead of through a call, so that the dashboard also
//! works while the node's runtime is blocked.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use noex_core::{LocalNode, NodeId};
use noex_durable::KeyPattern;
use noex_gen_server::versions::Catalog;
use noex_placement::slot_holder;
use serde::{Deserialize, Serialize};

use super::moment::{Moment, nodes_to_ask};
use crate::dashboard::problems::{self, summarize_known};
use crate::dashboard::recording::Recording;
use crate::dashboard::report::time::Millis;
use crate::dashboard::report::{Report, View};
use crate::dashboard::requests::action::{Action, ActionError};
use crate::dashboard::requests::inspection::{self, Inspection, Matches, key_texts, parse_pid};
use crate::dashboard::server::{Request, ask};

/// How long to wait for the current report of another node. A frozen node delays each [`Moment`] by
/// this time, until its missing heartbeats are noticed.
const REPORT_TIMEOUT: Duration = Duration::from_millis(400);

const SCAN_TIMEOUT: Duration = Duration::from_secs(3);

/// How long to wait for the result of an action. This is longer than the default time for which a
/// supervisor waits for a child to stop.
const ACTION_TIMEOUT: Duration = Duration::from_secs(8);

/// The query parameters with which a client selects a view and a point in time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(super) struct Selection {
    #[serde(default)]
    view: View,
    /// The point in time to show, or `None` for the present.
    at: Option<Millis>,
    /// The node that the user has selected. In a large cluster only some nodes are asked for their
    /// reports, and this one has priority.
    node: Option<NodeId>,
}

#[derive(Debug, Serialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub(super) enum Lookup {
    Running(Box<Inspection>),
    Ended,
    NoAnswer,
}

/// Returns a [`Moment`] as JSON, or `null` if nothing was recorded at that time.
pub(super) async fn moment(recording: &Recording, selection: &Selection) -> String {
    let node = recording.node();
    let view = selection.view;
    let Some(own) = recording.report(selection.at) else {
        return "null".to_owned();
    };

    let age = selection.at.map(|at| recording.now().saturating_sub(at));
    let (_figures, known_problems) = summarize_known(node.id(), &own);
    let troubled = &problems::names(&known_problems);

    let wanted = nodes_to_ask(node.id(), &own, selection.node.as_ref());
    let mut peers = wanted.clone();
    if age.is_some() {
        let up = recording.state.cluster.connected_nodes();
        peers.retain(|peer| up.contains(peer));
    }

    let calls = peers.into_iter().map(|peer| async move {
        let request = |reply| Request::Report {
            view,
            age,
            troubled: troubled.clone(),
            reply,
        };
        // Wait longer for a past report, because the page requests it only once.
        let limit = if age.is_some() {
            SCAN_TIMEOUT
        } else {
            REPORT_TIMEOUT
        };
        let part = ask(node, peer, limit, request).await??;
        Some((peer.clone(), part))
    });
    let mut parts: BTreeMap<_, _> = join_all(calls).await.into_iter().flatten().collect();

    if let Some(at) = selection.at {
        let mut missing = wanted;
        missing.retain(|peer| !parts.contains_key(*peer));
        let mut searches = Vec::new();
        for &peer in &missing {
            searches.push(find_copy(recording, peer, at, &parts));
        }
        let copies = join_all(searches).await;
        for (peer, copy) in missing.into_iter().zip(copies) {
            if let Some(report) = copy {
                parts.insert(peer.clone(), report.select(view, troubled));
            }
        }

        // Add the problems that this node had recorded for each peer at that time. The time bar is
        // based on them, and the peer's own report may differ.
        for (peer, part) in &mut parts {
            if let Some(recorded) = own.briefs.get(peer) {
                part.brief.problems.extend_from_slice(&recorded.problems);
            }
        }
    }

    parts.insert(node.id().clone(), own.select(view, troubled));
    serde_json::to_string(&Moment::new(node.id(), &own, &parts))
        .expect("serializing a `Moment` can't fail")
}

/// Returns the report that `lost` had at the time `at`, from this node's copies, or else from those
/// of the nodes that have `answered`.
async fn find_copy(
    recording: &Recording,
    lost: &NodeId,
    at: Millis,
    answered: &BTreeMap<NodeId, Report>,
) -> Option<Report> {
    let now = recording.now();
    let age = now.saturating_sub(at);
    let own = recording.copies.lock().find(lost, age, now);
    if let Some(packed) = own {
        return packed.unpack(now);
    }

    let mut calls = Vec::new();
    for (peer, part) in answered {
        if part.brief.offered_at.is_some() {
            let request = move |reply| Request::Copy {
                node: lost.clone(),
                age,
                reply,
            };
            calls.push(ask(recording.node(), peer, REPORT_TIMEOUT, request));
        }
    }
    let copies = join_all(calls).await.into_iter().flatten().flatten();
    copies.min_by_key(|packed| packed.age)?.unpack(now)
}

pub(super) async fn search(
    recording: &Recording,
    text: &str,
    selected: Option<&NodeId>,
) -> BTreeMap<NodeId, Matches> {
    let node = recording.node();
    let own = Arc::clone(&recording.latest.borrow());
    // In a large cluster, the node that holds a key is usually not among the others.
    let holders = key_holders(node, text);
    let mut peers = BTreeSet::from_iter(nodes_to_ask(node.id(), &own, selected));
    peers.extend(holders.iter().filter(|holder| *holder != node.id()));
    peers.retain(|peer| selected.is_none_or(|selected| selected == *peer));
    let calls = peers.into_iter().map(|peer| async move {
        let request = |reply| Request::Search(text.to_owned(), reply);
        let matches = ask(node, peer, SCAN_TIMEOUT, request).await?;
        Some((peer.clone(), matches))
    });
    let (others, own) = tokio::join!(join_all(calls), inspection::search(recording, text));
    let mut found: BTreeMap<_, _> = others.into_iter().flatten().collect();
    found.insert(node.id().clone(), own);
    found
}

/// Returns the nodes on which an entity would run if `text` is its key.
fn key_holders(node: &LocalNode, text: &str) -> Vec<NodeId> {
    let mut holders = Vec::new();
    for entry in Catalog::entries(node) {
        for text in key_texts(entry.protocol, text) {
            for key in KeyPattern::written(text).readings() {
                let holder = slot_holder(node, entry.protocol, key);
                holders.extend(holder.and_then(|holder| node.node_of(holder)));
            }
        }
    }
    holders
}

pub(super) async fn process(recording: &Recording, pid: &str) -> Lookup {
    let node = recording.node();
    let Some(pid) = parse_pid(node, pid) else {
        return Lookup::Ended;
    };
    let answer = match node.node_of(pid.creation()) {
        Some(peer) if peer != *node.id() => {
            ask(node, &peer, SCAN_TIMEOUT, |reply| {
                Request::Inspect(pid, reply)
            })
            .await
        }
        Some(_) | None => Some(inspection::inspect(recording, pid).await),
    };
    match answer {
        Some(Some(inspection)) => Lookup::Running(Box::new(inspection)),
        Some(None) => Lookup::Ended,
        None => Lookup::NoAnswer,
    }
}

/// Performs `action` on the node of the process `pid`. Unlike queries, this goes through the
/// `DashboardServer` even for a local process, because an action needs the node's runtime anyway.
pub(super) async fn act(
    recording: &Recording,
    pid: &str,
    action: Action,
) -> Result<(), ActionError> {
    let node = recording.node();
    let pid = parse_pid(node, pid).ok_or(ActionError::NoProcess)?;
    let owner = node.node_of(pid.creation()).ok_or(ActionError::NoProcess)?;
    let request = |reply| Request::Act(pid, action, reply);
    ask(node, &owner, ACTION_TIMEOUT, request)
        .await
        .ok_or(ActionError::NoAnswer)?
}
