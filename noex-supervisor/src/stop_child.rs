//! How a supervisor stops its children: it asks them to end, waits, and kills those that don't end
//! in time.

use std::time::Duration;

use noex_core::node::{Ended, StopRule, StopWatch};
use noex_core::stop_budget::{StopMark, TREE_TIME, TREE_TIME_MIN};
use noex_core::{EventKind, ExitReason, LocalNode, Pid, RouteError, Signal, Target, report};
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout, timeout_at};

use crate::Shutdown;

/// How long to wait for a killed child to end. A child only takes longer if its code never yields
/// to the runtime.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// Stops `child`, on this or another node, and waits until it has ended.
pub(crate) async fn stop_child(node: &LocalNode, parent: Pid, child: Pid, shutdown: Shutdown) {
    let request = || ask_to_stop(node, parent, child);
    stop_child_with(node, parent, child, shutdown, request).await;
}

/// Stops the root supervisor of an application. Only a node that stops limits its time.
pub(crate) async fn stop_tree(node: &LocalNode, parent: Pid, root: Pid) {
    let watch = node.watch_stop(Some(parent), root, StopRule::Unlimited);
    let left = node.stop_time_left(StopMark::Trees);
    let watch = &mut watch.of_root(left.clamp(TREE_TIME_MIN, TREE_TIME));
    let request = || ask_to_stop(node, parent, root);
    stop_watched(node, parent, watch, Shutdown::Unlimited, request).await;
}

/// Asks a server to stop after its queued messages, and sends an exit signal to any other process.
pub(crate) fn ask_to_stop(node: &LocalNode, parent: Pid, child: Pid) -> Result<(), RouteError> {
    let reason = ExitReason::Shutdown;
    // A child on another node is always a server.
    if child.creation() != node.creation() || node.is_server(child) {
        return node.send(&Target::Process(child), Signal::Stop { reason });
    }
    node.exit(parent, child, reason)
}

/// Calls `request` to ask `child` to end, and waits until it has ended or was killed.
pub async fn stop_child_with(
    node: &LocalNode,
    parent: Pid,
    child: Pid,
    shutdown: Shutdown,
    request: impl FnOnce() -> Result<(), RouteError>,
) {
    let mut watch = node.watch_stop(Some(parent), child, shutdown.rule());
    stop_watched(node, parent, &mut watch, shutdown, request).await;
}

/// Like [`stop_child_with`], for the child that `watch` follows. Returns `false` if it was killed.
pub(crate) async fn stop_watched(
    node: &LocalNode,
    parent: Pid,
    watch: &mut StopWatch,
    shutdown: Shutdown,
    request: impl FnOnce() -> Result<(), RouteError>,
) -> bool {
    let child = watch.pid();
    let _wait = node.note_wait_for(child);
    if shutdown != Shutdown::Kill {
        log_unsent(child, request());
        resume(node, child);
        if watch.ends_in_time().await {
            return true;
        }
        note_overdue(node, child);
    }

    let ended = node.ended(child);
    send_exit(node, parent, child, ExitReason::Killed);
    // A stopping node waits for that time itself. Here, it would be taken from the older siblings.
    let is_left_to_node = node.is_stopping_processes() && node.has_grace_time(child);
    if !is_left_to_node && timeout(KILL_TIMEOUT, ended).await.is_err() {
        log_still_running(child);
    }
    false
}

/// Stops all `children` concurrently, each with its own [`Shutdown`], and waits until they have
/// ended.
pub async fn stop_children(node: &LocalNode, parent: Pid, children: Vec<(Pid, Shutdown)>) {
    stop_children_with(node, parent, children, &|_| false).await;
}

/// Like [`stop_children`], but leaves out its own request for a child if `request` returns `true`.
pub(crate) async fn stop_children_with(
    node: &LocalNode,
    parent: Pid,
    children: Vec<(Pid, Shutdown)>,
    request: &(dyn Fn(Pid) -> bool + Sync),
) {
    let mut watches = Vec::with_capacity(children.len());
    let mut killed: Vec<(Pid, Ended)> = Vec::new();
    let mut kill = |child| {
        killed.push((child, node.ended(child)));
        send_exit(node, parent, child, ExitReason::Killed);
    };
    for (child, shutdown) in children {
        // Yield regularly, so that stopping many children does not block the runtime's thread.
        consume_budget().await;
        if shutdown == Shutdown::Kill {
            kill(child);
            continue;
        }
        watches.push(node.watch_stop(Some(parent), child, shutdown.rule()));
        if !request(child) {
            log_unsent(child, ask_to_stop(node, parent, child));
        }
        resume(node, child);
    }

    let mut kill_overdue = |child| {
        note_overdue(node, child);
        kill(child);
    };
    StopWatch::wait_for_all(watches, &mut kill_overdue).await;

    let deadline = Instant::now() + KILL_TIMEOUT;
    for (child, ended) in killed {
        if timeout_at(deadline, ended).await.is_err() {
            log_still_running(child);
        }
    }
}

/// A suspended child would never get to the request to stop.
fn resume(node: &LocalNode, child: Pid) {
    let _is_running = node.resume(child);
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
    node.count_overdue_kill(pid);
    node.note_overdue_child(pid);
    let server = node.process_info(pid).and_then(|info| info.server);
    report!(
        warn, node, EventKind::ChildFailed, %pid, server?,
        "child did not stop in time: killing it"
    );
}

fn log_still_running(child: Pid) {
    report!(
        error, EventKind::UncleanStop, %child,
        "killed child is still running, because its code never yields: no longer waiting for it"
    );
}
