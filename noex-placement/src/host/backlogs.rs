//! How a node that stops waits until the servers on its last hosts have handled their mailboxes.
//!
//! No server is asked to stop meanwhile. So the handlers can still call other entities and children,
//! and a server that crashes starts again.
//!
//! The wait ends after 5 s without progress, and each further round needs fewer messages, so a
//! server that hangs or casts to itself can't use up the stop. It includes the residents that are
//! about to arrive, because they have already stopped for the move.

use std::time::Duration;

use noex_core::inspect::{MessageKind, Status};
use noex_core::{LocalNode, Pid};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::server::Posted;
use super::{DistributedSupervisor, Remaining};

/// The wait ends after this time without progress. The servers continue when they are stopped.
const STANDSTILL_MAX: Duration = Duration::from_secs(5);

const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The messages that a server had at the beginning of a round.
struct Backlog {
    pid: Pid,
    /// How many messages it had taken at the last check, and after the last one of these.
    taken: u64,
    end: u64,
}

/// Waits in rounds. Further ones are for restarted servers, and for what the handlers have sent. Each
/// must have fewer messages than the last one, so that no sender prolongs the stop for ever.
pub(super) async fn wait_for_backlogs(node: &LocalNode) {
    let mut last_count = u64::MAX;
    loop {
        let pids = remaining_servers(node).await;
        let backlogs = Vec::from_iter(pids.into_iter().filter_map(|pid| Backlog::of(node, pid)));
        let count = backlogs.iter().map(Backlog::left).sum();
        if count == 0 || count >= last_count || !work_off(node, backlogs).await {
            return;
        }
        last_count = count;
    }
}

/// Returns the servers of all hosts, including those that are about to start with messages.
async fn remaining_servers(node: &LocalNode) -> Vec<Pid> {
    let began = Instant::now();
    loop {
        let Ok(remaining) = timeout(STANDSTILL_MAX, ask_hosts(node)).await else {
            return Vec::new();
        };
        if !remaining.expects_more || began.elapsed() >= STANDSTILL_MAX {
            return remaining.pids;
        }
        sleep(CHECK_INTERVAL).await;
    }
}

async fn ask_hosts(node: &LocalNode) -> Remaining {
    let mut all = Remaining::default();
    for host in DistributedSupervisor::all(node).into_values() {
        let (reply, answer) = oneshot::channel();
        Posted::Remaining(reply).post(node, host.pid());
        // A host that has ended has no servers.
        let remaining = answer.await.unwrap_or_default();
        all.pids.extend(remaining.pids);
        all.expects_more |= remaining.expects_more;
    }
    all
}

/// Returns `false` if the servers that are left make no progress.
async fn work_off(node: &LocalNode, mut backlogs: Vec<Backlog>) -> bool {
    let mut progressed_at = Instant::now();
    while !backlogs.is_empty() {
        if progressed_at.elapsed() >= STANDSTILL_MAX {
            return false;
        }
        sleep(CHECK_INTERVAL).await;

        let before: u64 = backlogs.iter().map(Backlog::left).sum();
        backlogs.retain_mut(|backlog| backlog.check(node));
        if backlogs.iter().map(Backlog::left).sum::<u64>() < before {
            progressed_at = Instant::now();
            node.note_stop_progress();
        }
    }
    true
}

impl Backlog {
    fn of(node: &LocalNode, pid: Pid) -> Option<Self> {
        let summary = node.process_summary(pid)?;
        if summary.mailbox.len == 0 || summary.status == Status::Suspended {
            return None;
        }
        node.expect_stop(pid);
        let taken = summary.mailbox.handled;
        let end = taken + summary.mailbox.len as u64;
        Some(Self { pid, taken, end })
    }

    /// Returns `true` until the last handler has returned, or the process has ended.
    fn check(&mut self, node: &LocalNode) -> bool {
        let Some(summary) = node.process_summary(self.pid) else {
            return false;
        };
        self.taken = summary.mailbox.handled;
        // A server with a busy source of events never waits.
        let is_past_messages =
            summary.status == Status::Waiting || summary.last_message == Some(MessageKind::Event);
        let is_idle = summary.mailbox.len == 0 && is_past_messages;
        self.taken <= self.end && !is_idle
    }

    const fn left(&self) -> u64 {
        self.end.saturating_sub(self.taken)
    }
}
