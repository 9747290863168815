//! `ExitReason`: why a process exited.

use std::error::Error;
use std::fmt;
use std::iter::successors;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::id::Pid;

/// The maximum number of causes in the text of an error. A chain of sources can be a cycle.
const CAUSES_MAX: usize = 32;

/// The explanation of [`ExitReason::node_stopping`]. Other nodes compare it, so it must not change.
const NODE_STOPPING: &str = "its node is stopping";

/// Why a process exited. Links and monitors report the reason to other processes, including
/// processes on other nodes.
///
/// `?` and `into` convert noex errors, [`std::io::Error`] and boxed errors to an
/// [`Error`](Self::Error) that includes their causes. For other types, use
/// [`with_causes`](Self::with_causes) or [`error`](Self::error).
///
/// # Examples
/// ```
/// use noex::ExitReason;
///
/// assert!(ExitReason::Shutdown.is_orderly());
/// assert!(!ExitReason::error("no disk").is_orderly());
/// assert_eq!(ExitReason::error("no disk").to_string(), "error: no disk");
///
/// let error = "x".parse::<u16>().unwrap_err();
/// assert_eq!(ExitReason::with_causes(&error), ExitReason::error("invalid digit found in string"));
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ExitReason {
    /// The process finished its work.
    Normal,
    /// The process was asked to stop by its supervisor or its node.
    Shutdown,
    /// Like [`Shutdown`](Self::Shutdown), with an explanation.
    ShutdownWith(Arc<str>),
    /// The process was killed. A process can't trap a kill that is sent to it directly, but it can
    /// trap the exit signal of a linked process that was killed.
    Killed,
    /// The process panicked.
    Panic(Panic),
    /// The process stopped itself with an error.
    Error(Arc<str>),
    /// The process does not exist, or had already exited when it was linked, monitored or stopped.
    NoProcess,
    /// The connection to the process's node was lost. The process may still be running.
    NoConnection,
    /// The process lost its cluster-wide name to the process with this pid. A server can use its
    /// `terminate` callback to send any important state to the process that now has the name.
    NameConflict(Pid),
    /// The server moved, with its state, to a new process, usually on another node.
    Moved,
}

/// The message and the location of a panic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Panic {
    /// The message of the panic.
    pub message: Arc<str>,
    /// The location as `file:line:column`, or `None` if noex's panic hook was replaced.
    pub location: Option<Arc<str>>,
}

impl Panic {
    /// Creates a panic with this message, raised at `location`.
    #[doc(hidden)]
    #[must_use]
    pub const fn new(message: Arc<str>, location: Option<Arc<str>>) -> Self {
        Self { message, location }
    }
}

impl ExitReason {
    /// Creates an [`Error`](Self::Error) with this message. The message is formatted with `{:#}`,
    /// so an `anyhow::Error` includes its causes.
    #[must_use]
    pub fn error(text: impl fmt::Display) -> Self {
        Self::Error(format!("{text:#}").into())
    }

    /// Creates an [`Error`](Self::Error) that combines the messages of `error` and its
    /// [sources](Error::source), for example `no settings: can't read a.toml: permission denied`.
    #[must_use]
    pub fn with_causes(error: &(impl Error + ?Sized)) -> Self {
        Self::Error(text_with_causes(error).into())
    }

    /// Returns the exit reason for a process with a remote parent when its own node stops.
    pub(crate) fn node_stopping() -> Self {
        Self::ShutdownWith(NODE_STOPPING.into())
    }

    /// Returns `true` if the process had a remote parent, and exited because its node is stopping.
    #[doc(hidden)]
    #[must_use]
    pub fn is_node_stopping(&self) -> bool {
        matches!(self, Self::ShutdownWith(why) if &**why == NODE_STOPPING)
    }

    /// Returns `true` if the process exited normally, was shut down, or moved to a new process.
    /// After an orderly exit, a supervisor only restarts `Permanent` children.
    #[must_use]
    pub const fn is_orderly(&self) -> bool {
        matches!(
            self,
            Self::Normal | Self::Shutdown | Self::ShutdownWith(_) | Self::Moved
        )
    }
}

impl fmt::Display for ExitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Normal => f.write_str("normal"),
            Self::Shutdown => f.write_str("shutdown"),
            Self::ShutdownWith(why) => write!(f, "shutdown: {why}"),
            Self::Killed => f.write_str("killed"),
            Self::Panic(panic) => write!(f, "{panic}"),
            Self::Error(text) => write!(f, "error: {text}"),
            Self::NoProcess => f.write_str("no such process"),
            Self::NoConnection => f.write_str("connection to its node lost"),
            Self::NameConflict(winner) => write!(f, "lost its name to process {winner}"),
            Self::Moved => f.write_str("moved to another node"),
        }
    }
}

/// Lets `main` return the exit reason of a process as its error.
impl Error for ExitReason {}

/// Lets `?` convert this error type to an [`ExitReason`]. One impl for all errors would overlap
/// with `From<T> for T`, because an exit reason is an error itself.
#[doc(hidden)]
#[macro_export]
macro_rules! exit_reason_from {
    ($error:ty) => {
        impl From<$error> for $crate::ExitReason {
            fn from(error: $error) -> Self {
                Self::with_causes(&error)
            }
        }
    };
}

exit_reason_from!(std::io::Error);

// A generic `Box<E>` would conflict with a program's own `From<Box<MyError>>`.
impl From<Box<dyn Error + '_>> for ExitReason {
    fn from(error: Box<dyn Error + '_>) -> Self {
        Self::with_causes(&*error)
    }
}

impl From<Box<dyn Error + Send + '_>> for ExitReason {
    fn from(error: Box<dyn Error + Send + '_>) -> Self {
        Self::with_causes(&*error)
    }
}

impl From<Box<dyn Error + Send + Sync + '_>> for ExitReason {
    fn from(error: Box<dyn Error + Send + Sync + '_>) -> Self {
        Self::with_causes(&*error)
    }
}

/// Never implemented. It gives the compiler a hint for the errors that `?` can't convert.
#[diagnostic::on_unimplemented(label = "add `.map_err(ExitReason::error)` before the `?`")]
#[doc(hidden)]
pub trait ConvertsToExitReason {}

#[doc(hidden)]
impl<E: ConvertsToExitReason> From<E> for ExitReason {
    fn from(_error: E) -> Self {
        unreachable!("the program does not compile")
    }
}

/// Returns the text of `error`, followed by those of its sources.
pub fn text_with_causes(error: &(impl Error + ?Sized)) -> String {
    let mut text = error.to_string();
    for cause in successors(error.source(), |&cause| cause.source()).take(CAUSES_MAX) {
        let cause = cause.to_string();
        // Many errors repeat their source at the end of their own text.
        if !text.ends_with(&cause) && !text.contains(&format!(": {cause}: ")) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

impl fmt::Display for Panic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.location {
            Some(location) => write!(f, "panicked at {location}: {}", self.message),
            None => write!(f, "panicked: {}", self.message),
        }
    }
}
