//! `Budget`: the memory for messages from other nodes, which all sessions share.

use std::sync::atomic::{AtomicUsize, Ordering};

use noex_core::memory;

/// The memory for messages from other nodes that wait in mailboxes.
#[derive(Debug)]
pub(crate) struct Budget {
    total: usize,
    /// The number of open sessions.
    pub(super) sessions: AtomicUsize,
    /// The bytes that messages received over closed sessions may still occupy in mailboxes.
    pub(super) left_over: AtomicUsize,
}

impl Budget {
    pub(crate) const fn new(total: usize) -> Self {
        Self {
            total,
            sessions: AtomicUsize::new(0),
            left_over: AtomicUsize::new(0),
        }
    }

    /// Returns the bytes that each session may use.
    pub(crate) fn share(&self) -> usize {
        let free = self
            .total
            .saturating_sub(self.left_over.load(Ordering::Relaxed));
        free / self.sessions.load(Ordering::Relaxed).max(1)
    }
}

/// Returns an eighth of the memory of this container or machine, or 512 MiB if that is not known.
pub(crate) fn default_budget() -> usize {
    budget_for(memory::total().map(|total| total.bytes))
}

const fn budget_for(total: Option<usize>) -> usize {
    match total {
        Some(total) => total / 8,
        None => 512 << 20,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_is_an_eighth_of_the_memory_or_512_mib_if_that_is_not_known() {
        assert_eq!(budget_for(Some(1 << 30)), 128 << 20);
        assert_eq!(budget_for(None), 512 << 20);
    }
}
