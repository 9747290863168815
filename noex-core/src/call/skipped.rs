//! Calls that were skipped: the caller no longer waited, or the server was overloaded.

use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Deserialize, Serialize};

use crate::node::LocalNode;
use crate::process::Process;

/// Why a call was skipped instead of handled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(
    clippy::exhaustive_enums,
    reason = "a caller has no other reason to stop waiting"
)]
pub enum SkipReason {
    /// The call timed out.
    Expired,
    /// The caller cancelled the call.
    Cancelled,
}

/// Counts of calls that were skipped or rejected without running a handler.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SkippedCalls {
    /// Calls that timed out.
    pub expired: u64,
    /// Calls that the caller cancelled.
    pub cancelled: u64,
    /// Calls that failed with [`Full`](crate::CallError::Full), because their server was overloaded
    /// and could not have answered in time.
    #[serde(default)]
    pub refused: u64,
}

impl SkippedCalls {
    pub(crate) const fn count(&mut self, why: SkipReason) {
        match why {
            SkipReason::Expired => self.expired += 1,
            SkipReason::Cancelled => self.cancelled += 1,
        }
    }
}

/// Counts the skipped calls of all processes of a node.
#[derive(Debug, Default)]
pub(crate) struct SkipCounters {
    expired: AtomicU64,
    cancelled: AtomicU64,
    refused: AtomicU64,
}

impl SkipCounters {
    pub(crate) fn count(&self, why: SkipReason) {
        let counter = match why {
            SkipReason::Expired => &self.expired,
            SkipReason::Cancelled => &self.cancelled,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn count_refused(&self) {
        self.refused.fetch_add(1, Ordering::Relaxed);
    }

    fn read(&self) -> SkippedCalls {
        SkippedCalls {
            expired: self.expired.load(Ordering::Relaxed),
            cancelled: self.cancelled.load(Ordering::Relaxed),
            refused: self.refused.load(Ordering::Relaxed),
        }
    }
}

impl LocalNode {
    /// Returns the number of calls that processes on this node skipped or refused. A high number of
    /// expired or refused calls means that servers can't keep up with their callers.
    #[must_use]
    pub fn skipped_calls(&self) -> SkippedCalls {
        self.skip_counters().read()
    }
}

impl<M: Send + 'static> Process<M> {
    /// Counts a call that the process took and skipped.
    #[doc(hidden)]
    #[cold]
    pub fn count_skipped(&self, why: SkipReason) {
        self.overload().count_skipped(why);
    }
}
