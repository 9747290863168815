//! `Action`: what an operator can do to a process.

use std::fmt::Display;

use noex_core::inspect::ProcessSummary;
use noex_core::mailbox::Info;
use noex_core::{EventKind, ExitReason, LocalNode, Pid, report};
use noex_gen_server::GenServer;
use noex_supervisor::{
    ChildInfo, DynamicSupervisor, DynamicSupervisorClient, Restart, Supervisor, SupervisorClient,
};
use serde::{Deserialize, Serialize};

use crate::supervisors::{is, is_supervisor};

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Action {
    Trace,
    Untrace,
    Suspend,
    Resume,
    Stop,
    Restart,
    /// Starts the stopped child with this id. The target process is the child's supervisor.
    Start(String),
}

/// Why an action failed. With `Supervisor` and `NoAnswer`, the action may have had an effect. With
/// the other variants, it had none.
#[derive(Debug, thiserror::Error, Serialize, Deserialize)]
pub(crate) enum ActionError {
    #[error("the process is not running")]
    NoProcess,
    #[error("this process is protected, because the node needs it to run")]
    Protected,
    #[error("no supervisor would start this process again")]
    NotRestartable,
    #[error("its supervisor reports: {0}")]
    Supervisor(String),
    #[error("no answer in time; the action may still take effect")]
    NoAnswer,
}

/// Performs `action` on the process `pid`. Run this in its own task, so that a restart can't be
/// cancelled between stopping the child and starting it again.
pub(super) async fn perform(node: LocalNode, pid: Pid, action: Action) -> Result<(), ActionError> {
    let info = node.process_info(pid).ok_or(ActionError::NoProcess)?;
    // The root supervisor is protected, because stopping it would end the program.
    let is_root = info.parent.is_some() && info.parent == node.whereis("noex.application");
    let is_protected = info.names.iter().any(|name| name.starts_with("noex.")) || is_root;
    if is_protected && matches!(action, Action::Suspend | Action::Stop | Action::Restart) {
        return Err(ActionError::Protected);
    }

    let server = info.server;
    report!(
        info, node, EventKind::OperatorAction, ?action, %pid, server?,
        "action requested through the dashboard"
    );

    let supervisor = match info.parent {
        Some(parent) if info.started_linked => node.process_summary(parent).filter(is_supervisor),
        Some(_) | None => None,
    };
    let found = |is_found: bool| {
        if is_found {
            Ok(())
        } else {
            Err(ActionError::NoProcess)
        }
    };

    match action {
        Action::Trace => found(node.trace(pid, true)),
        Action::Untrace => found(node.trace(pid, false)),
        Action::Suspend => found(node.suspend(pid)),
        Action::Resume => found(node.resume(pid)),
        Action::Stop => stop(&node, pid, supervisor).await,
        Action::Restart => {
            restart(&node, pid, supervisor.ok_or(ActionError::NotRestartable)?).await
        }
        Action::Start(child) => start(pid, &child).await,
    }
}

async fn stop(
    node: &LocalNode,
    pid: Pid,
    supervisor: Option<ProcessSummary>,
) -> Result<(), ActionError> {
    // Resume the process first, because a suspended process would not handle the stop request.
    node.resume(pid);

    match supervisor {
        Some(supervisor) if is::<Supervisor>(&supervisor) => {
            let child = child_of(&supervisor, pid).await?;
            Supervisor::at(supervisor.pid)
                .terminate_child(&child.id)
                .await
                .map_err(failed)
        }
        Some(supervisor) if is::<DynamicSupervisor>(&supervisor) => {
            DynamicSupervisor::at(supervisor.pid)
                .terminate_child(pid)
                .await
                .map_err(failed)
        }
        _ => {
            node.post(pid, Info::Stop(ExitReason::Shutdown));
            Ok(())
        }
    }
}

async fn restart(
    node: &LocalNode,
    pid: Pid,
    supervisor: ProcessSummary,
) -> Result<(), ActionError> {
    if !is::<Supervisor>(&supervisor) {
        // Dynamic and distributed supervisors have no restart call. Kill the process instead, which
        // they handle like a crash.
        return node
            .exit(node.pid(), pid, ExitReason::Killed)
            .or(Err(ActionError::NoProcess));
    }
    let child = child_of(&supervisor, pid).await?;
    let parent = supervisor.pid;
    if child.restart == Restart::Temporary {
        return Err(ActionError::NotRestartable);
    }
    stop(node, pid, Some(supervisor)).await?;
    start(parent, &child.id).await
}

async fn start(supervisor: Pid, child: &str) -> Result<(), ActionError> {
    Supervisor::at(supervisor)
        .restart_child(child)
        .await
        .map(drop)
        .map_err(failed)
}

async fn child_of(supervisor: &ProcessSummary, pid: Pid) -> Result<ChildInfo, ActionError> {
    let children = Supervisor::at(supervisor.pid)
        .which_children()
        .await
        .map_err(failed)?;
    children
        .into_iter()
        .find(|child| child.pid == Some(pid))
        .ok_or(ActionError::NoProcess)
}

fn failed(error: impl Display) -> ActionError {
    ActionError::Supervisor(error.to_string())
}
