//! The errors of requests that start, stop, restart or delete a supervisor's child.

use noex_core::{CallError, Pid};
use noex_gen_server::StartError;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// An error returned when a child can't be added to a supervisor.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum StartChildError {
    /// A child with this ID is already running.
    #[error("already started as {0}")]
    AlreadyStarted(Pid),
    /// A child with this ID already exists, but is not running.
    #[error("a child with this id already exists")]
    AlreadyPresent,
    /// The supervisor already has its maximum number of children.
    #[error("the limit of {0} children is reached")]
    MaxChildren(usize),
    /// The child declined to start: its `init` returned
    /// [`ExitReason::Normal`](noex_core::ExitReason::Normal) as its error. The child stays in the
    /// supervisor in the stopped state, unless the child is temporary or the supervisor is a
    /// `DynamicSupervisor`.
    #[error("the child was not started: its `init` returned `ExitReason::Normal`")]
    Ignored,
    /// The child failed to start, and was not added to the supervisor.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The supervisor did not reply. The operation may still have been carried out.
    #[error("no reply from the supervisor: {0}")]
    Call(#[from] CallError),
}

noex_core::exit_reason_from!(StartChildError);

/// An error returned by `terminate_child`.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum TerminateChildError {
    /// There is no such child.
    #[error("no such child")]
    NotFound,
    /// The supervisor did not reply. The operation may still have been carried out.
    #[error("no reply from the supervisor: {0}")]
    Call(#[from] CallError),
}

noex_core::exit_reason_from!(TerminateChildError);

/// An error returned by `restart_child`.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RestartChildError {
    /// There is no child with this ID.
    #[error("no child with this id")]
    NotFound,
    /// The child is running.
    #[error("the child runs as {0}")]
    Running(Pid),
    /// The child will start automatically: it is waiting for a restart, or for its name to become
    /// free.
    #[error("the child is already waiting for its next start")]
    Restarting,
    /// The child declined to start: its `init` returned
    /// [`ExitReason::Normal`](noex_core::ExitReason::Normal) as its error. The child remains
    /// stopped.
    #[error("the child was not started: its `init` returned `ExitReason::Normal`")]
    Ignored,
    /// The child failed to start, and remains stopped.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The supervisor did not reply. The operation may still have been carried out.
    #[error("no reply from the supervisor: {0}")]
    Call(#[from] CallError),
}

noex_core::exit_reason_from!(RestartChildError);

/// An error returned by `delete_child`.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DeleteChildError {
    /// There is no child with this ID.
    #[error("no child with this id")]
    NotFound,
    /// The child is running. Terminate the child before you delete it.
    #[error("the child runs as {0}")]
    Running(Pid),
    /// The child will start automatically: it is waiting for a restart, or for its name to become
    /// free. Terminate the child before you delete it.
    #[error("the child is waiting for its next start")]
    Restarting,
    /// The supervisor did not reply. The operation may still have been carried out.
    #[error("no reply from the supervisor: {0}")]
    Call(#[from] CallError),
}

noex_core::exit_reason_from!(DeleteChildError);

/// The machine's reply to a request.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Answer {
    Started(Pid),
    Done,
    NotFound,
    Present,
    Running(Pid),
    Restarting,
    Full(usize),
    Ignored,
    Failed(StartError),
}

impl Answer {
    pub(super) fn into_started(self) -> Result<Pid, StartChildError> {
        match self {
            Self::Started(pid) => Ok(pid),
            Self::Running(pid) => Err(StartChildError::AlreadyStarted(pid)),
            Self::Present => Err(StartChildError::AlreadyPresent),
            Self::Full(children_max) => Err(StartChildError::MaxChildren(children_max)),
            Self::Ignored => Err(StartChildError::Ignored),
            Self::Failed(error) => Err(StartChildError::Start(error)),
            Self::Done | Self::NotFound | Self::Restarting => unreachable!("invalid for a start"),
        }
    }

    pub(super) fn into_terminated(self) -> Result<(), TerminateChildError> {
        match self {
            Self::NotFound => Err(TerminateChildError::NotFound),
            _done => Ok(()),
        }
    }

    pub(super) fn into_restarted(self) -> Result<Pid, RestartChildError> {
        match self {
            Self::Started(pid) => Ok(pid),
            Self::NotFound => Err(RestartChildError::NotFound),
            Self::Running(pid) => Err(RestartChildError::Running(pid)),
            Self::Restarting => Err(RestartChildError::Restarting),
            Self::Ignored => Err(RestartChildError::Ignored),
            Self::Failed(error) => Err(RestartChildError::Start(error)),
            Self::Done | Self::Present | Self::Full(_) => unreachable!("invalid for a restart"),
        }
    }

    pub(super) fn into_deleted(self) -> Result<(), DeleteChildError> {
        match self {
            Self::NotFound => Err(DeleteChildError::NotFound),
            Self::Running(pid) => Err(DeleteChildError::Running(pid)),
            Self::Restarting => Err(DeleteChildError::Restarting),
            Self::Done
            | Self::Started(_)
            | Self::Present
            | Self::Full(_)
            | Self::Ignored
            | Self::Failed(_) => Ok(()),
        }
    }
}
