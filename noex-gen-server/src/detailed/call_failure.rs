//! Pure: `CallFailure`, a `CallError` with the call that it belongs to.

use std::error::Error;
use std::fmt::{self, Write as _};

use noex_core::log::Escaped;
use noex_core::{CallError, NodeId, Retry};

/// The most characters that are shown of an address, and of a cause.
const ADDRESS_LEN_MAX: usize = 128;
const CAUSE_LEN_MAX: usize = 512;

/// A [`CallError`] together with the call's message, server and node. This is the error of a
/// [`detailed`](crate::Call::detailed) call. `?` converts it into a `CallError`.
///
/// It is displayed as one line. Names, keys and the cause are escaped, and truncated if they are
/// long:
///
/// ```text
/// call `deposit` to bank::Account "ann" on b@10.0.0.2:4369 failed: no reply in time
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CallFailure(pub(super) Box<Facts>);

noex_core::exit_reason_from!(CallFailure);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Facts {
    pub(super) error: CallError,
    pub(super) message: &'static str,
    pub(super) server: &'static str,
    pub(super) address: Option<String>,
    pub(super) node: Option<NodeId>,
}

impl CallFailure {
    /// Returns why the call failed.
    #[must_use]
    pub const fn error(&self) -> &CallError {
        &self.0.error
    }

    /// Returns whether the call can be retried; see [`CallError::retry`].
    #[must_use]
    pub fn retry(&self) -> Retry {
        self.0.error.retry()
    }

    /// Returns the message name, as it appears in the metrics.
    #[must_use]
    pub const fn message(&self) -> &'static str {
        self.0.message
    }

    /// Returns the name of the server type or protocol, as it appears in the metrics.
    #[must_use]
    pub const fn server(&self) -> &'static str {
        self.0.server
    }

    /// Returns the key, name or pid that was called, formatted as in source code: `7`, `"ann"`,
    /// `Global("counter")`. Returns `None` for a custom implementation of [`Dest`](crate::Dest),
    /// and for a key that can't be encoded.
    #[must_use]
    pub fn address(&self) -> Option<&str> {
        self.0.address.as_deref()
    }

    /// Returns the node that the call last reached or tried to reach, even if that node has since
    /// gone down or the server has moved elsewhere. If the server forwarded the reply handle to
    /// another node, returns that node. Returns `None` if there was no node to try, for example
    /// because no process was registered under the name.
    #[must_use]
    pub const fn node(&self) -> Option<&NodeId> {
        self.0.node.as_ref()
    }
}

impl fmt::Display for CallFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "call `{}` to {}", self.message(), self.server())?;
        if let Some(address) = self.address() {
            f.write_char(' ')?;
            write_escaped(f, address, ADDRESS_LEN_MAX)?;
        }
        if let Some(node) = self.node() {
            write!(f, " on {}", Escaped(node))?;
        }
        f.write_str(" failed: ")?;
        write_escaped(f, &self.error().to_string(), CAUSE_LEN_MAX)
    }
}

/// `source` returns `None`, because the error message already contains the cause.
impl Error for CallFailure {}

impl From<CallFailure> for CallError {
    fn from(failure: CallFailure) -> Self {
        failure.0.error
    }
}

/// Writes the first `len_max` characters of `text`, escaped.
fn write_escaped(f: &mut fmt::Formatter<'_>, text: &str, len_max: usize) -> fmt::Result {
    match text.char_indices().nth(len_max) {
        Some((end, _)) => write!(f, "{}...", Escaped(&text[..end])),
        None => write!(f, "{}", Escaped(text)),
    }
}
