//! Pure: `EarlyExits`, the recent exits of linked processes that are not known as servers.

use std::mem::take;

use noex_core::sorted::SortedMap;
use noex_core::{ExitReason, Pid};

/// Room for the exits of children that were removed in the meantime.
const SPARE: usize = 256;

/// The exit of a server can be reported just before its start, so the latest ones are kept.
#[derive(Debug, Default)]
pub(super) struct EarlyExits {
    newer: SortedMap<Pid, ExitReason>,
    older: SortedMap<Pid, ExitReason>,
}

impl EarlyExits {
    /// Keeps two exits for each of the `items`: of its server, and of the task that starts it.
    pub(super) fn insert(&mut self, pid: Pid, reason: ExitReason, items: usize) {
        self.newer.insert(pid, reason);
        if self.newer.len() > 2 * items + SPARE {
            self.older = take(&mut self.newer);
        }
    }

    pub(super) fn remove(&mut self, pid: Pid) -> Option<ExitReason> {
        self.newer.remove(&pid).or_else(|| self.older.remove(&pid))
    }
}
