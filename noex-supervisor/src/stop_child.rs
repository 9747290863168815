//! How a supervisor stops its children: it asks them to end, waits, and kills those that don't end
//! in time.

use std::time::Duration;

use noex_core::node::Ended;
use noex_core::sorted::sort_by_key;
use noex_core::{EventKind, ExitReason, LocalNode, Pid, RouteError, report};
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout, timeout_at};

use crate::Shutdown;

/// How long to wait for a killed child to end. A child only takes longer if its code never yields
/// to the runtime.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// Stops `child`, on this or another node, and waits until it has ended.
pub(crate) async fn stop_child(node: &LocalNode, parent: Pid, child: Pid, shutdown: Shutdown) {
    let request = || node.exit(parent, child, ExitReason::Shutdown);
    stop_child_with(node, parent, child, shutdown, request).await;
}

/// Calls `request` to ask `child` to end, and waits until it has ended or was killed.
pub async fn stop_child_with(
    node: &LocalNode,
    parent: Pid,
    child: Pid,
    shutdown: Shutdown,
    request: impl FnOnce() -> Result<(), RouteError>,
) {
    let mut ended = node.ended(child);
    let _wait = node.note_wait_for(child);
    match shutdown {
        Shutdown::After(limit) => {
            log_unsent(child, request());
            if timeout(limit, &mut ended).await.is_ok() {
                return;
            }
            note_overdue(node, child);
        }
        Shutdown::Unlimited => {
            log_unsent(child, request());
            ended.await;
            return;
        }
        Shutdown::Kill => {}
    }

    send_exit(node, parent, child, ExitReason::Killed);
    // A stopping node waits for that time itself. Here, it would be taken from the older siblings.
    if node.is_stopping_processes() && node.has_grace_time(child) {
        return;
    }
    if timeout(KILL_TIMEOUT, ended).await.is_err() {
        log_still_running(child);
    }
}

/// Stops all `children` concurrently, each with its own [`Shutdown`], and waits until they have
/// ended.
pub async fn stop_children(node: &LocalNode, parent: Pid, children: Vec<(Pid, Shutdown)>) {
    stop_children_with(node, parent, children, &|_| false).await;
}

/// Like [`stop_children`], but a child only gets an exit signal if `request` returns `false` for
/// it.
pub(crate) async fn stop_children_with(
    node: &LocalNode,
    parent: Pid,
    children: Vec<(Pid, Shutdown)>,
    request: &(dyn Fn(Pid) -> bool + Sync),
) {
    let mut waiting: Vec<(Option<Instant>, Pid, Ended)> = Vec::with_capacity(children.len());
    let mut killed: Vec<(Pid, Ended)> = Vec::new();
    for (child, shutdown) in children {
        // Yield regularly, so that stopping many children does not block the runtime's thread.
        consume_budget().await;
        let ended = node.ended(child);
        let limit = match shutdown {
            Shutdown::After(limit) => Some(limit),
            Shutdown::Unlimited => None,
            Shutdown::Kill => {
                send_exit(node, parent, child, ExitReason::Killed);
                killed.push((child, ended));
                continue;
            }
        };
        if !request(child) {
            send_exit(node, parent, child, ExitReason::Shutdown);
        }
        let deadline = limit.and_then(|limit| Instant::now().checked_add(limit));
        waiting.push((deadline, child, ended));
    }

    // Wait in the order of the deadlines, so that no child is killed late.
    sort_by_key(&mut waiting, |(deadline, ..)| {
        (deadline.is_none(), *deadline)
    });
    for (deadline, child, mut ended) in waiting {
        let _wait = node.note_wait_for(child);
        let Some(deadline) = deadline else {
            ended.await;
            continue;
        };
        if timeout_at(deadline, &mut ended).await.is_err() {
            note_overdue(node, child);
            send_exit(node, parent, child, ExitReason::Killed);
            killed.push((child, ended));
        }
    }

    let deadline = Instant::now() + KILL_TIMEOUT;
    for (child, ended) in killed {
        if timeout_at(deadline, ended).await.is_err() {
            log_still_running(child);
        }
    }
}

fn send_exit(node: &LocalNode, parent: Pid, child: Pid, reason: ExitReason) {
    log_unsent(child, node.exit(parent, child, reason));
}

fn log_unsent(child: Pid, sent: Result<(), RouteError>) {
    if let Err(error) = sent {
        // The connection to the child's node is lost. No retry is needed: the monitor reports the
        // child as ended, and the child's node stops the child because its link to the supervisor
        // is broken.
        noex_core::debug!(%child, %error, "could not ask the child to end");
    }
}

fn note_overdue(node: &LocalNode, pid: Pid) {
    node.count_overdue_kills(1);
    node.note_overdue_child(pid);
    let info = node.process_info(pid);
    let server = info.as_ref().and_then(|info| info.server);
    let unhandled = info.map(|info| info.mailbox.len);
    report!(
        warn, node, EventKind::ChildFailed, %pid, server?, unhandled?,
        "child did not stop in time: killing it, and dropping its unhandled messages"
    );
}

fn log_still_running(child: Pid) {
    report!(
        error, EventKind::UncleanStop, %child,
        "killed child is still running, because its code never yields: no longer waiting for it"
    );
}
