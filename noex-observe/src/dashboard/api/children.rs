//! Lists and terminates the dynamic children of a distributed supervisor.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use noex_core::{EventKind, LocalNode, NodeId, report, task};
use noex_placement::{DynamicChildInfo, DynamicChildState, DynamicChildren, dynamic_supervisors};
use noex_supervisor::supervisor::TerminateChildError;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

/// Shorter than the timeout of `noex children`, so that it can print the reason.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(4);

/// The maximum number of supervisors that an error names.
const NAMED_MAX: usize = 20;

#[derive(Deserialize)]
pub(super) struct Parent {
    supervisor: String,
}

#[derive(Deserialize)]
pub(super) struct Child {
    supervisor: String,
    id: String,
}

#[derive(Serialize)]
pub(super) struct ChildRow {
    id: Arc<str>,
    state: &'static str,
    /// How many nodes in a row were lost right after they had started the child.
    crashes: u32,
    /// How long the child has been starting, if that is slow.
    #[serde(skip_serializing_if = "Option::is_none")]
    starting_seconds: Option<u64>,
    node: Option<NodeId>,
    pid: Option<String>,
}

/// The result of a termination.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Termination {
    Terminated,
    NotFound,
    /// The request continues, but is not confirmed yet.
    Pending,
}

/// Returns all children: first those that may have crashed nodes, and last those that run.
pub(super) async fn list(node: &LocalNode, parent: &Parent) -> Result<Vec<ChildRow>, String> {
    let children = children_of(node, &parent.supervisor)?.timeout(ANSWER_TIMEOUT);
    let both = async { tokio::join!(children.which_children(), children.slow_starts()) };
    let (listed, slow_starts) = task::within(node, both).await;
    let listed = listed.map_err(|error| format!("the supervisor did not answer: {error}"))?;

    let mut rows = Vec::new();
    for child in listed {
        let starting_for = slow_starts.get(&child.id).copied();
        rows.push(row_of(child, starting_for));
    }
    rows.sort_by_key(|row| (Reverse(row.crashes), row.state == "running"));
    Ok(rows)
}

pub(super) async fn terminate(node: &LocalNode, child: Child) -> Result<Termination, String> {
    let Child { supervisor, id } = child;
    let children = children_of(node, &supervisor)?;
    report!(
        info, node, EventKind::OperatorAction, #[unfolded] %supervisor, child = id.as_str(),
        "termination of a dynamic child requested through the dashboard"
    );

    // A child can take longer to stop than the connection lasts. A panic fails only this request.
    let terminating = task::spawn(node, async move { children.terminate_child(id).await });
    match timeout(ANSWER_TIMEOUT, terminating).await {
        Ok(Ok(Ok(()))) => Ok(Termination::Terminated),
        Ok(Ok(Err(TerminateChildError::NotFound))) => Ok(Termination::NotFound),
        Ok(Ok(Err(error))) => Err(format!("the termination is not confirmed: {error}")),
        Ok(Err(_cancelled)) => Err("the termination is not confirmed: the node has stopped".into()),
        Err(_elapsed) => Ok(Termination::Pending),
    }
}

fn children_of(node: &LocalNode, supervisor: &str) -> Result<DynamicChildren<()>, String> {
    let mut known = dynamic_supervisors(node);
    if known.iter().any(|name| name == supervisor) {
        return Ok(DynamicChildren::of(supervisor));
    }
    known.truncate(NAMED_MAX);
    Err(format!(
        "no running supervisor with dynamic children has this name; the cluster has {known:?}"
    ))
}

fn row_of(child: DynamicChildInfo, starting_for: Option<Duration>) -> ChildRow {
    let (state, crashes) = match child.state {
        _ if starting_for.is_some() => ("starting", 0),
        DynamicChildState::Running => ("running", 0),
        DynamicChildState::Delayed { crashes } => ("delayed", crashes),
        _ => ("restarting", 0),
    };
    ChildRow {
        id: child.id,
        state,
        crashes,
        starting_seconds: starting_for.map(|time| time.as_secs()),
        node: child.node,
        pid: child.pid.map(|pid| pid.to_string()),
    }
}
