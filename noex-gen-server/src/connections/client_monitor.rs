//! The monitor by which a server lists a client. It is set on the client's receiver, and either side
//! can end it.

use noex_core::{ExitReason, LocalNode, MonitorRef, Pid, Signal};

/// Ends a monitor of `server` on both of its sides, although `receiver` still runs.
pub(super) fn end_monitor(node: &LocalNode, server: Pid, receiver: Pid, monitor: MonitorRef) {
    end_with(node, server, receiver, monitor, ExitReason::Normal);
}

/// Like [`end_monitor`], for a client that has not chosen to leave, and so may come back.
pub(super) fn cut_monitor(node: &LocalNode, server: Pid, receiver: Pid, monitor: MonitorRef) {
    end_with(node, server, receiver, monitor, ExitReason::Shutdown);
}

fn end_with(node: &LocalNode, server: Pid, receiver: Pid, monitor: MonitorRef, reason: ExitReason) {
    let demonitor = Signal::Demonitor {
        from: server,
        monitor,
    };
    let down = Signal::Down {
        pid: receiver,
        monitor,
        reason,
    };
    // If a signal fails, the session is lost, which ends the monitor too.
    let _lost = node.send(&receiver.into(), demonitor);
    let _lost = node.send(&server.into(), down);
}
