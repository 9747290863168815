//! Pure: the pid that stands for a node, in the entries that belong to no process.
//!
//! Each entry is sent with a pid. For a rank or a reservation, it has a serial number that no
//! process has.

use noex_core::{Creation, Pid};

const NO_PROCESS: u64 = 0;

/// Returns the pid that stands for `node`.
pub(crate) const fn node_pid(node: Creation) -> Pid {
    Pid::new(node, NO_PROCESS)
}

/// Returns `true` if `pid` stands for a node instead of a process.
pub(crate) const fn is_node_pid(pid: Pid) -> bool {
    pid.serial() == NO_PROCESS
}
