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

use super::moment::{Moment, nodes_to_ask, nodes_to_recall};
use crate::dashboard::problems::{self, summarize_known};
use crate::dashboard::recording::Recording;
use crate::dashboard::report::members::{Member, MemberState};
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

    let mut peers = nodes_to_ask(node.id(), &own, selection.node.as_ref());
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
        let mut missing = nodes_to_recall(node.id(), &own, selection.node.as_ref());
        missing.retain(|member| !parts.contains_key(&member.id));
        let mut searches = Vec::new();
        for member in &missing {
            searches.push(find_copy(recording, &member.id, at, &parts));
        }
        let copies = join_all(searches).await;
        for (member, copy) in missing.into_iter().zip(copies) {
            if let Some(report) = copy.filter(|report| is_of_run(report, member)) {
                parts.insert(member.id.clone(), report.select(view, troubled));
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

/// A node keeps its id when it restarts, so the last copy can be from the run before.
fn is_of_run(copy: &Report, member: &Member) -> bool {
    member.state != MemberState::Up || copy.copied_at >= Some(member.since)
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

#[cfg(test)]
mod tests {
    use axum::Router;
    use noex::testing::{TestCluster, cluster};
    use noex_gen_server::GenServer;
    use serde_json::Value;
    use tokio::time::sleep;

    use super::*;
    use crate::dashboard::server::DashboardServer;
    use crate::own_server::OwnServer;
    use crate::state::State;

    fn recording_of(net: &TestCluster, name: &str) -> Arc<Recording> {
        let node = net.node(name);
        let state = State::new(node.local().clone(), node.cluster().clone());
        Arc::new(Recording::new(Arc::new(state)))
    }

    fn keep(recording: &Recording, mut report: Report) {
        report.time = recording.now();
        recording.keep(&report, false);
    }

    /// Returns whether `a` shows lists of `c`, of which only `b` has a copy. `a` has recorded `c` in
    /// this `state`, since `age` seconds. The copy is 10 s old, and `b` may run a release that
    /// `offers` none.
    async fn has_lists(state: MemberState, age: Millis, offers: bool) -> bool {
        let net = cluster(3).await;
        let [a, b, c] = ["a", "b", "c"].map(|name| recording_of(&net, name));
        let args = (Arc::clone(&b), Router::new());
        let name = DashboardServer::protocol();
        let server = OwnServer::<DashboardServer>::start(b.node(), name, args);
        let _server = net.run_on("b", server).await.unwrap();

        let lost = c.node().id();
        keep(&c, Report::default());
        let packed = c.copies.lock().find(lost, 0, c.now()).unwrap();
        let creation = c.node().creation();
        b.copies.lock().add(lost, creation, packed, b.now());
        let mut report = Report::default();
        report.brief.offered_at = offers.then(|| b.now());
        keep(&b, report);

        sleep(Duration::from_secs(10)).await;
        let mut members = [&a, &b, &c].map(|it| Member::up(it.node().id().clone(), 0, 1));
        members[2].state = state;
        members[2].since = a.now() - age * 1_000;
        let report = Report {
            members: members.into(),
            ..Report::default()
        };
        keep(&a, report);
        let selection = Selection {
            view: View::Processes,
            at: Some(a.now()),
            node: None,
        };
        net.kill("c");
        sleep(Duration::from_secs(1)).await;

        let shown: Value = serde_json::from_str(&moment(&a, &selection).await).unwrap();
        let nodes = &shown["nodes"];
        assert!(nodes[1]["lists"].is_object() && nodes[1]["lists"]["copied_at"].is_null());
        nodes[2]["lists"]["copied_at"].is_u64()
    }

    #[tokio::test(start_paused = true)]
    async fn contract_c103_the_lists_of_a_killed_node_come_from_the_copy_of_another() {
        assert!(has_lists(MemberState::Up, 20, true).await);
    }

    #[tokio::test(start_paused = true)]
    async fn contract_c103_a_node_that_fell_silent_before_its_end_has_its_last_lists() {
        assert!(has_lists(MemberState::Silent, 5, true).await);
    }

    #[tokio::test(start_paused = true)]
    async fn contract_c103_a_restarted_node_does_not_get_the_lists_of_its_earlier_run() {
        assert!(!has_lists(MemberState::Up, 5, true).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_release_that_offers_no_copies_is_not_asked_for_one() {
        assert!(!has_lists(MemberState::Up, 20, false).await);
    }
}
