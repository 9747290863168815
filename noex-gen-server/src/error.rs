//! `StartError` and `CastError`.

use std::fmt;
use std::sync::Arc;

use noex_core::{CallError, ExitReason, NameError, Pid, Retry};
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The reason why a server did not start. The server's process has already exited.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum StartError {
    /// `init` returned an error or panicked.
    #[error("init failed: {0}")]
    Init(ExitReason),
    /// `init` did not finish in time, so the server was killed.
    #[error("init timed out")]
    Timeout,
    /// The server's name is already taken by the process with this pid.
    #[error("already started as {0}")]
    AlreadyStarted(Pid),
    /// The server's name is empty or too long.
    #[error("invalid name: a name has 1 to 255 bytes")]
    InvalidName,
    /// The target node has not registered this server type.
    #[error("server type `{0}` is not registered on that node; see `register_server!`")]
    UnknownType(Arc<str>),
    /// The target node was unreachable, or did not reply.
    #[error("the other node did not start the server: {0}")]
    Node(CallError),
    /// There is no current node; see [`CallError::NoNode`].
    #[error(
        "no current node: start one first, with #[noex::main] or Node::start_local(); on another \
         runtime or thread, call node.set_default() first; if the runtime has several nodes, \
         start the server with .on(&node)"
    )]
    NoNode,
}

noex_core::exit_reason_from!(StartError);

impl StartError {
    pub(crate) fn of_name(error: &NameError, pid: Pid) -> Self {
        match error {
            NameError::Taken(holder) => Self::AlreadyStarted(*holder),
            NameError::NoProcess => Self::Init(ExitReason::NoProcess),
            NameError::Invalid => Self::InvalidName,
            other => Self::Init(ExitReason::error(format_args!(
                "can't register the name of {pid}: {other}"
            ))),
        }
    }
}

/// The reason why a cast was not queued. Contains the message.
#[derive(Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CastError<C> {
    /// The server's mailbox is full, or too many earlier messages from this node are still waiting
    /// to be handled.
    #[error("the mailbox is full, or too much data for its node is still waiting")]
    Full(C),
    /// The process does not exist, or no process is registered under the name. This error is not
    /// detected when casting to a process on another node.
    #[error("no such process")]
    NoProcess(C),
    /// There is no connection to the server's node.
    #[error("no connection with the server's node")]
    NoConnection(C),
    /// Another error, described by the [`CallError`].
    #[error("{1}")]
    Other(C, CallError),
}

impl<C> CastError<C> {
    pub(crate) fn of(message: C, error: CallError) -> Self {
        match error {
            CallError::Full => Self::Full(message),
            CallError::NoProcess => Self::NoProcess(message),
            CallError::NoConnection { .. } => Self::NoConnection(message),
            other => Self::Other(message, other),
        }
    }

    /// Returns the corresponding `CallError`. This is the inverse of [`of`](Self::of).
    pub(crate) fn cause(&self) -> CallError {
        match self {
            Self::Full(_) => CallError::Full,
            Self::NoProcess(_) => CallError::NoProcess,
            Self::NoConnection(_) => CallError::NoConnection { sent: false },
            Self::Other(_, error) => error.clone(),
        }
    }

    /// Returns whether the cast may be sent again; see [`CallError::retry`].
    pub fn retry(&self) -> Retry {
        self.cause().retry()
    }

    /// Returns the message.
    pub fn into_message(self) -> C {
        match self {
            Self::Full(message)
            | Self::NoProcess(message)
            | Self::NoConnection(message)
            | Self::Other(message, _) => message,
        }
    }

    /// Returns the same error without the message.
    ///
    /// `?` only converts an error to an `anyhow::Error` if the error is `Sync`. Use this method if
    /// the message is not `Sync`, for example because it contains a `Box<dyn FnOnce() + Send>`.
    ///
    /// # Examples
    /// ```
    /// use noex::CastError;
    /// use noex::prelude::*;
    ///
    /// type AnyError = Box<dyn std::error::Error + Send + Sync>;
    ///
    /// fn send<S: GenServer>(server: &ServerRef<S>, message: S::Cast) -> Result<(), AnyError> {
    ///     server.cast(message).map_err(CastError::without_message)?;
    ///     Ok(())
    /// }
    /// ```
    pub fn without_message(self) -> CastError<()> {
        match self {
            Self::Full(_) => CastError::Full(()),
            Self::NoProcess(_) => CastError::NoProcess(()),
            Self::NoConnection(_) => CastError::NoConnection(()),
            Self::Other(_, error) => CastError::Other((), error),
        }
    }
}

impl<C> From<CastError<C>> for ExitReason {
    fn from(error: CastError<C>) -> Self {
        Self::with_causes(&error)
    }
}

/// Does not print the message, so that messages need not implement `Debug`.
impl<C> fmt::Debug for CastError<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Full(_) => f.write_str("Full"),
            Self::NoProcess(_) => f.write_str("NoProcess"),
            Self::NoConnection(_) => f.write_str("NoConnection"),
            Self::Other(_, error) => f.debug_tuple("Other").field(error).finish(),
        }
    }
}
