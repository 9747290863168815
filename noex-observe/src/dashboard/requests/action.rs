//! `Action`: what an operator can do to a process.

use std::fmt::Display;

use noex_core::mailbox::Info;
use noex_core::{CallError, EventKind, ExitReason, LocalNode, Pid, report};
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
pub(crate) async fn perform(node: LocalNode, pid: Pid, action: Action) -> Result<(), ActionError> {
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

    let needs_supervisor = info.started_linked && matches!(action, Action::Stop | Action::Restart);
    let supervisor = match info.parent {
        Some(parent) if needs_supervisor => as_supervisor(&node, parent).await?,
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

/// The supervisor of a process.
#[derive(Clone, Copy)]
enum Parent {
    Static(Pid),
    Dynamic(Pid),
    Distributed,
}

async fn as_supervisor(node: &LocalNode, pid: Pid) -> Result<Option<Parent>, ActionError> {
    if pid.creation() == node.creation() {
        return Ok(match node.process_summary(pid) {
            Some(process) if is::<Supervisor>(&process) => Some(Parent::Static(pid)),
            Some(process) if is::<DynamicSupervisor>(&process) => Some(Parent::Dynamic(pid)),
            Some(process) if is_supervisor(&process) => Some(Parent::Distributed),
            Some(_) | None => None,
        });
    }

    // Only a call reveals the type of a process on another node.
    match Supervisor::at(pid).count_children().await {
        Ok(_) => return Ok(Some(Parent::Static(pid))),
        Err(CallError::WrongServer) => {}
        Err(error) => return Err(failed(error)),
    }
    match DynamicSupervisor::at(pid).count_children().await {
        Ok(_) => Ok(Some(Parent::Dynamic(pid))),
        Err(CallError::WrongServer) => Ok(None),
        Err(error) => Err(failed(error)),
    }
}

async fn stop(node: &LocalNode, pid: Pid, supervisor: Option<Parent>) -> Result<(), ActionError> {
    // Resume the process first, because a suspended process would not handle the stop request.
    node.resume(pid);

    match supervisor {
        Some(Parent::Static(supervisor)) => {
            let child = child_of(supervisor, pid).await?;
            Supervisor::at(supervisor)
                .terminate_child(&child.id)
                .await
                .map_err(failed)
        }
        Some(Parent::Dynamic(supervisor)) => DynamicSupervisor::at(supervisor)
            .terminate_child(pid)
            .await
            .map_err(failed),
        Some(Parent::Distributed) | None => {
            node.post(pid, Info::Stop(ExitReason::Shutdown));
            Ok(())
        }
    }
}

async fn restart(node: &LocalNode, pid: Pid, supervisor: Parent) -> Result<(), ActionError> {
    let Parent::Static(parent) = supervisor else {
        // Dynamic and distributed supervisors have no restart call. Kill the process instead, which
        // they handle like a crash.
        return node
            .exit(node.pid(), pid, ExitReason::Killed)
            .or(Err(ActionError::NoProcess));
    };
    let child = child_of(parent, pid).await?;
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

async fn child_of(supervisor: Pid, pid: Pid) -> Result<ChildInfo, ActionError> {
    let children = Supervisor::at(supervisor)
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
