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
    pub(crate) fn share(&self) -> usize {
        let free = self
            .total
            .saturating_sub(self.left_over.load(Ordering::Relaxed));
        free / self.sessions.load(Ordering::Relaxed).max(1)
    }
}

/// Returns an eighth of the memory of this container or machine, or 512 MiB if that is not known.
pub(crate) fn default_budget() -> usize {
    // A file that can't be read does not set a limit.
    budget_from(|path| read_to_string(path).ok())
}

/// Like [`default_budget`], with a function that returns the content of a file.
fn budget_from(read: impl Fn(&str) -> Option<String>) -> usize {
    let number = |text: &str| text.split_whitespace().next()?.parse::<usize>().ok();
    let limit = |path| number(&read(path)?);
    let machine = read("/proc/meminfo");
    let limits = [
        machine.and_then(|text| number(text.split_once("MemTotal:")?.1)?.checked_mul(1_024)),
        limit("/sys/fs/cgroup/memory.max"),
        limit("/sys/fs/cgroup/memory/memory.limit_in_bytes"),
    ];
    match limits.into_iter().flatten().min() {
        Some(limit) => limit / 8,
        None => 512 << 20,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    /// A machine with 16 GiB.
    const MACHINE: (&str, &str) = (
        "/proc/meminfo",
        "MemTotal:       16777216 kB\nMemFree:         1048576 kB\n",
    );
    const CGROUP_V1: &str = "/sys/fs/cgroup/memory/memory.limit_in_bytes";
    const CGROUP_V2: &str = "/sys/fs/cgroup/memory.max";

    fn budget(files: &[(&str, &str)]) -> usize {
        budget_from(|path| {
            let (_, text) = files.iter().find(|(name, _)| *name == path)?;
            Some((*text).to_owned())
        })
    }

    #[test]
    fn the_default_is_an_eighth_of_the_limit_of_a_cgroup() {
        for path in [CGROUP_V1, CGROUP_V2] {
            assert_eq!(budget(&[MACHINE, (path, "1073741824\n")]), 128 * MIB);
            assert_eq!(budget(&[(path, "1073741824\n")]), 128 * MIB);
        }
    }

    #[test]
    fn the_default_is_an_eighth_of_the_machine_if_no_cgroup_has_a_lower_limit() {
        assert_eq!(budget(&[MACHINE]), 2_048 * MIB);
        for unlimited in [(CGROUP_V1, "9223372036854771712\n"), (CGROUP_V2, "max\n")] {
            assert_eq!(budget(&[MACHINE, unlimited]), 2_048 * MIB);
        }
    }

    #[test]
    fn the_default_is_512_mib_if_the_memory_is_not_known() {
        assert_eq!(budget(&[]), 512 * MIB);
        let files = [(MACHINE.0, "MemFree: 1 kB\n"), (CGROUP_V2, "max\n")];
        assert_eq!(budget(&files), 512 * MIB);
    }
}
