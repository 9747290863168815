//! How the hosts of a node that stops are told to give their items away.
//!
//! Only a few hosts begin together, so that a call waits for the moves of a few types, and not of
//! all. In return, the stop takes longer, and a handler that begins during the wait has up to 2 s
//! less until the deadline.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use noex_core::sorted::SortedMap;
use noex_core::stop_budget::{
    JOB_GRACE_TIME, JOB_INTERRUPT_TIME, StopMark, TURN_MAX, turns_timeout,
};
use noex_core::{CallError, LocalNode, report};
use noex_durable::{Residences, attempts_ended};
use noex_gen_server::GenServer;
use noex_registry::HostName;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::backlogs::wait_for_backlogs;
use super::server::Posted;
use super::{DistributedSupervisor, DistributedSupervisorCall};
use crate::plan::Input;

/// How many hosts begin to hand over their items together.
const HOSTS_PER_TURN: usize = 3;

/// Hands over the children of all distributed supervisors of `node` to other nodes. Returns when
/// this is done, or after `limit`. Children that no other node can run stay on `node`.
pub async fn hand_over_children(node: &LocalNode, limit: Duration) {
    hand_over(node, sleep(limit)).await;
}

/// Like [`hand_over_children`], for a node that stops. Kills the children that are still busy when
/// its deadline requires that, so that their mailboxes can move. No handover begins after this one.
/// Returns `false` if some items are still moving.
#[doc(hidden)]
pub async fn hand_over_by(node: &LocalNode) -> bool {
    let end = || node.until_stop_time(StopMark::Handover);
    let mut handover = pin!(async {
        let left = node.stop_time_left(StopMark::Handover);
        let _rest_begins_together = timeout(turns_timeout(left), take_turns(node)).await;
        let is_finished = hand_over(node, end()).await;
        // The hosts are about to end, and an offer that is open then would lose its item.
        post_to_hosts(node, || Posted::Input(Input::KeepTheRest));
        // A host that has just appeared may have begun to take the rest.
        is_finished && hand_over(node, end()).await
    });
    tokio::select! {
        biased;
        is_finished = &mut handover => return is_finished,
        () = node.until_stop_time(StopMark::Interrupt) => {}
    }
    post_to_hosts(node, || Posted::Hurry);
    handover.await
}

/// Waits for the work that the handover has left on `node`: the running steps of jobs, and the
/// mailboxes of the entities and children that no other host has taken. The caller limits the time for
/// the store.
#[doc(hidden)]
pub async fn wait_for_steps(node: &LocalNode) {
    // An attempt that blocks its thread outlasts its interruption.
    let grace_time = sleep(JOB_GRACE_TIME);
    let interrupted = async {
        tokio::join!(grace_time, node.until_stop_time(StopMark::Steps));
        sleep(JOB_INTERRUPT_TIME).await;
    };
    tokio::select! {
        biased;
        () = wait_for_backlogs(node) => {}
        () = node.until_stop_time(StopMark::Steps) => {}
    }
    tokio::select! {
        biased;
        () = attempts_ended(node) => {}
        () = interrupted => {}
    }
    wait_for_residences(node).await;
}

/// Waits until the attempts that workers have left behind have ended, and that is stored.
async fn wait_for_residences(node: &LocalNode) {
    let hosts = node.extension_or_default::<WorkerHosts>().0.lock().clone();
    for residences in hosts.values() {
        residences.ended().await;
    }
}

/// A node's hosts that have workers, each with the attempts that these have left behind. Another host
/// may be busy, and must not delay them.
#[derive(Default)]
pub(crate) struct WorkerHosts(pub(crate) Mutex<SortedMap<Arc<str>, Residences>>);

/// Asks the workers of `node` to move to other nodes, and waits until their attempts have stored
/// their next steps.
#[doc(hidden)]
pub async fn finish_steps(node: &LocalNode) {
    let (leaving, mut left) = mpsc::channel(1);
    let hosts = node.extension_or_default::<WorkerHosts>().0.lock().clone();
    for (name, host) in DistributedSupervisor::all(node) {
        if hosts.contains_key(&*name) {
            Posted::Vacate(leaving.clone()).post(node, host.pid());
        }
    }
    drop(leaving);
    left.recv().await;
    wait_for_residences(node).await;
}

/// Lets the hosts of entities begin a few at a time, except for the last ones. Each move is work for all
/// nodes, and a call waits while its slot moves. If all slots moved at once, it would wait for all that
/// work. Supervisors begin at once, because their children need the time to stop.
async fn take_turns(node: &LocalNode) {
    let mut waiting = Vec::new();
    let mut next = Vec::new();
    for (name, host) in DistributedSupervisor::all(node) {
        match HostName::parse(&name) {
            HostName::Entities { .. } => waiting.push(host),
            HostName::Supervisor(_) => next.push(host),
        }
    }
    for host in waiting.iter().skip(HOSTS_PER_TURN) {
        Posted::AwaitTurn.post(node, host.pid());
    }
    while waiting.len() > HOSTS_PER_TURN {
        next.extend(waiting.drain(..HOSTS_PER_TURN));
        let hosts = std::mem::take(&mut next);
        let calls = DistributedSupervisor::call_many(hosts, DistributedSupervisorCall::HandOver);
        let _awaited_again_later = timeout(TURN_MAX, calls).await;
    }
}

/// Returns `true` if all hosts have finished before `end` completes.
async fn hand_over(node: &LocalNode, end: impl Future<Output = ()>) -> bool {
    let hosts = DistributedSupervisor::all(node).into_values();
    let calls = DistributedSupervisor::call_many(hosts, DistributedSupervisorCall::HandOver)
        .timeout(Duration::MAX);
    let error = tokio::select! {
        biased;
        replies = calls => match replies.failures.into_iter().next() {
            Some((_, error)) => error,
            None => return true,
        },
        () = end => CallError::Timeout,
    };
    report!(
        warn, EventKind::UncleanStop, node = %node.id(), %error,
        "handover not finished in time: the node continues to stop; look for a slow handler, an \
         unavailable store, or a host that does not answer"
    );
    false
}

pub(super) fn post_to_hosts(node: &LocalNode, posted: fn() -> Posted) {
    for host in DistributedSupervisor::all(node).into_values() {
        posted().post(node, host.pid());
    }
}
