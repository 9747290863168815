//! `MemoryGauge`: how much memory the process has, and how much it may have.

use std::time::{Duration, Instant};

use noex_core::memory::{self, Total};
use parking_lot::Mutex;

use crate::clock::now;

/// How often the total is read again, because a running container can be resized.
const TOTAL_INTERVAL: Duration = Duration::from_secs(2);

/// Measures memory, in bytes. Tests give their nodes a simulated one.
pub trait MemoryGauge: Send + Sync {
    /// Returns the memory of the process, or `None` if it can't be measured now.
    fn used(&self) -> Option<usize>;

    /// Returns the memory of its container, or else of its machine.
    fn total(&self) -> usize;

    /// Returns `true` if the total is that of the machine.
    fn is_whole_machine(&self) -> bool {
        false
    }
}

/// The gauge of the operating system.
pub(super) struct SystemGauge {
    /// The last known total, and when it is read again.
    total: Mutex<(Total, Instant)>,
}

impl SystemGauge {
    /// Returns `None` if memory can't be measured on this system.
    pub(super) fn new() -> Option<Self> {
        memory::usage()?;
        let total = Mutex::new((memory::total()?, now() + TOTAL_INTERVAL));
        Some(Self { total })
    }

    fn current_total(&self) -> Total {
        let (total, due) = &mut *self.total.lock();
        if now() >= *due {
            *total = memory::total().unwrap_or(*total);
            *due = now() + TOTAL_INTERVAL;
        }
        *total
    }
}

impl MemoryGauge for SystemGauge {
    fn used(&self) -> Option<usize> {
        Some(memory::usage()?.unreclaimable)
    }

    fn total(&self) -> usize {
        self.current_total().bytes
    }

    fn is_whole_machine(&self) -> bool {
        self.current_total().is_whole_machine
    }
}
