//! `Budget`: the memory for messages from other nodes, which all sessions share.

use std::fs::read_to_string;
use std::sync::atomic::{AtomicUsize, Ordering};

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
    pub(super) fn share(&self) -> usize {
        let free = self
            .total
            .saturating_sub(self.left_over.load(Ordering::Relaxed));
        free / self.sessions.load(Ordering::Relaxed).max(1)
    }
}

/// Returns an eighth of the memory of this container or machine, or 512 MiB if that is not known.
pub(crate) fn default_budget() -> usize {
    let number = |text: &str| text.split_whitespace().next()?.parse::<usize>().ok();
    let limit = |path| number(&read_to_string(path).ok()?);
    let machine = read_to_string("/proc/meminfo").ok();
    let limits = [
        machine.and_then(|text| number(text.split_once("MemTotal:")?.1)?.checked_mul(1_024)),
        limit("/sys/fs/cgroup/memory.max"),
        limit("/sys/fs/cgroup/memory/memory.limit_in_bytes"),
    ];
    limits
        .into_iter()
        .flatten()
        .min()
        .map_or(512 << 20, |it| it / 8)
}
