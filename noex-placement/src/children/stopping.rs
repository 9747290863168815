//! How a host stops its children. `Stopping` does so in a way that lets their mailboxes and states move.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use noex_core::log::Escaped;
use noex_core::mailbox::Info;
use noex_core::stop_budget::{CHILD_BACKLOG_MAX, StopBudget, StopMark, child_backlog};
use noex_core::{EventKind, ExitReason, LocalNode, Pid, Signal, Target, report, task};
use noex_durable::Urgency;
use noex_gen_server::moving::{stop_request, wait_request};
use noex_supervisor::Shutdown;
use noex_supervisor::parts::{PlacedSpec, stop_child_with, stop_children};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::child_servers::Children;
use super::kept::report_dropped;
use super::residents::has_other_host;
use super::table::kept_on;
use crate::host::{Done, Remaining, Servers};
use crate::named_children::NamedChildren;
use crate::plan::ItemId;

/// How long a movable child works off its mailbox before it moves. The rest moves with it.
const BACKLOG_MOVABLE: Duration = Duration::from_millis(100);

/// How long any other child does so, unless it has a time limit of its own. Calls wait meanwhile.
const BACKLOG_DEFAULT: Duration = Duration::from_millis(2_500);

/// How long the workers below a child do so, together. It is short, because calls to a worker that
/// has stopped wait for all others.
const BACKLOG_NESTED: Duration = Duration::from_secs(1);

/// The time that a child has for its mailbox when its host ends late, if the older servers can spare it.
const BACKLOG_LATE: Duration = Duration::from_secs(2);

/// The time that a child on the last host keeps for its last handler and for `terminate`.
const LAST_HANDLER_TIME: Duration = Duration::from_secs(1);

/// How often a child on the last host checks whether another host has appeared.
const HOST_CHECK_INTERVAL: Duration = Duration::from_millis(100);

impl Children {
    pub(super) fn stop_for_move(&mut self, item: &ItemId, pid: Pid) {
        let child = &self.children[item];
        if child.machine.is_once() {
            noex_core::info!(
                item = %Escaped(item),
                "child runs at most once: removing it instead of moving it, even if its work is \
                 unfinished"
            );
        }
        if let Some(local) = &child.local {
            local.subtree.leave(Some(BACKLOG_NESTED));
        }
        let stopping = self.stopping(&child.spec, pid, Next::Host);
        if let Some(child) = self.children.get_mut(item)
            && child.spec.movable().is_some()
        {
            child.local().named_children = NamedChildren::of(&self.node, pid);
        }
        if self.workers.is_some() && stopping.is_node_stopping && stopping.has_other_host() {
            // The attempts stay until their steps have finished, and the worker moves without them.
            self.vacate(item, Urgency::Leave, None);
        }
        self.tasks.spawn(stopping.run());
    }

    pub(super) fn evict(&mut self, item: &ItemId, pid: Pid, winner: Pid) {
        let node = self.node.clone();
        let host = self.host;
        let shutdown = self.children[item].spec.shutdown();
        self.tasks.spawn(async move {
            let request = || node.exit(host, pid, ExitReason::NameConflict(winner));
            stop_child_with(&node, host, pid, shutdown, request).await;
        });
    }

    pub(super) fn shut_down(&mut self, item: &ItemId, pid: Pid) {
        let node = self.node.clone();
        let host = self.host;
        let child = vec![(pid, self.children[item].spec.shutdown())];
        self.tasks
            .spawn(async move { stop_children(&node, host, child).await });
    }

    pub(super) fn kill(&mut self, item: &ItemId, pid: Pid) {
        if self.workers.is_some() {
            // A worker ends by itself now, after it has stored that its attempts were interrupted.
            return;
        }
        report!(
            warn, self.node, EventKind::ChildFailed, %item, %pid,
            "child did not stop in time: killing it; it loses its current message and a \
             state that is not stored"
        );
        self.node.count_overdue_kill(pid);
        self.node.end_process(pid, ExitReason::Killed);
        self.kill_workers(item);
    }

    pub(super) fn kill_workers(&mut self, item: &ItemId) {
        if let Some(child) = self.children.get_mut(item)
            && let Some(local) = &mut child.local
        {
            // The rest of the time is needed for the move itself.
            std::mem::take(&mut local.named_children).give_up();
            for pid in local.subtree.processes(&self.node) {
                self.node.count_overdue_kill(pid);
                self.node.end_process(pid, ExitReason::Killed);
            }
        }
    }

    /// Returns the servers that may work off their mailboxes before the host ends.
    pub(super) fn remaining_children(&self) -> Remaining {
        let mut remaining = Remaining::default();
        for child in self.children.values() {
            let has_own_limit =
                matches!(child.spec.shutdown(), Shutdown::After(_) | Shutdown::Kill);
            if let Some(local) = &child.local
                && !has_own_limit
                && self.workers.is_none()
            {
                remaining.pids.extend(child.last_process());
                remaining.pids.extend(local.subtree.processes(&self.node));
                remaining.expects_more |=
                    !child.machine.is_running() && local.failed_starts == 0 && local.has_mail();
            }
        }
        remaining
    }

    /// Stops all running children, because the host ends.
    pub(super) fn stop_servers(&self) -> Done {
        if !self.node.is_draining() {
            let running = self
                .items_by_pid
                .iter()
                .map(|(pid, item)| (*pid, self.children[item].spec.shutdown()))
                .collect();
            let node = self.node.clone();
            let host = self.host;
            return Box::pin(async move { stop_children(&node, host, running).await });
        }

        let (next, nested_backlog) = if self.may_have_caretaker() {
            let end = backlog_end(&self.node, StopMark::Interrupt);
            let left = end.duration_since(Instant::now());
            (Next::Caretaker, Some(left.max(late_backlog(&self.node))))
        } else {
            self.report_unstored_states();
            (Next::Nowhere, None)
        };
        for child in self.children.values() {
            if let Some(local) = &child.local {
                local.subtree.leave(nested_backlog);
            }
        }

        let stop = |(pid, item): (&Pid, _)| -> Done {
            let stopping = self.stopping(&self.children[item].spec, *pid, next);
            Box::pin(task::within(&self.node, stopping.run()))
        };
        let stops: JoinSet<()> = self.items_by_pid.iter().map(stop).collect();
        Box::pin(async { drop(stops.join_all().await) })
    }

    fn report_unstored_states(&self) {
        let has_unstored_state = |item: &&ItemId| {
            self.children[*item]
                .spec
                .movable()
                .is_some_and(|movable| movable.format.is_none())
        };
        let dropped = self.items_by_pid.values().filter(has_unstored_state);
        report_dropped(&self.node, dropped.count());
    }

    fn stopping(&self, spec: &PlacedSpec, pid: Pid, next: Next) -> Stopping {
        let item = self.items_by_pid.get(&pid);
        let local = item.and_then(|item| self.children[item].local.as_ref());
        Stopping {
            node: self.node.clone(),
            host: self.host,
            supervisor: Arc::clone(&self.supervisor),
            pid,
            next,
            is_server: local.is_some_and(|local| local.seat.lock().pid == Some(pid)),
            is_movable: spec.movable().is_some(),
            is_node_stopping: self.node.stop_time(StopMark::Interrupt).is_some(),
            shutdown: spec.shutdown(),
        }
    }
}

/// Where a child goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Next {
    Host,
    /// There is no other host. If the whole cluster stops, there is no caretaker either.
    Caretaker,
    /// There is no other node.
    Nowhere,
}

/// The stop of one child.
struct Stopping {
    node: LocalNode,
    host: Pid,
    supervisor: Arc<str>,
    pid: Pid,
    next: Next,
    /// Whether the process runs the loop of a server. Any other would not know a `wait_request`.
    is_server: bool,
    is_movable: bool,
    is_node_stopping: bool,
    shutdown: Shutdown,
}

impl Stopping {
    /// Stops the child, and waits until it has ended.
    async fn run(self) {
        let Self {
            node, host, pid, ..
        } = &self;
        let request = || {
            if self.is_server && self.next != Next::Nowhere {
                node.post_urgent(*pid, wait_request(self.wait_limit()));
            }
            if let Some(request) = self.request_with_state() {
                node.post_stop(*pid, request);
                return Ok(());
            }
            let reason = ExitReason::Shutdown;
            node.send(&Target::Process(*pid), Signal::Stop { reason })
        };
        let mut has_lost_messages = false;
        let urge = async {
            self.until_backlog_is_over().await;
            has_lost_messages = self.next == Next::Nowhere && self.has_messages();
            let request = self.request_with_state();
            node.post_urgent(*pid, request.unwrap_or(Info::Stop(ExitReason::Shutdown)));
            pending::<()>().await;
        };
        tokio::select! {
            biased;
            () = stop_child_with(node, *host, *pid, self.own_limit(), request) => {
                node.count_overdue_kills(usize::from(has_lost_messages));
            }
            () = urge => {}
            () = self.until_out_of_time() => {
                let overdue = Shutdown::After(Duration::ZERO);
                stop_child_with(node, *host, *pid, overdue, || Ok(())).await;
            }
        }
    }

    /// Returns the request to stop, if the child leaves its state behind.
    fn request_with_state(&self) -> Option<Info> {
        match self.next {
            Next::Host if self.is_movable => Some(stop_request(ExitReason::Moved)),
            Next::Caretaker if self.is_movable => Some(stop_request(ExitReason::Shutdown)),
            Next::Host | Next::Caretaker | Next::Nowhere => None,
        }
    }

    /// Returns when the wait for late replies and tasks must end, so that it does not use up the
    /// child's own time limit.
    fn wait_limit(&self) -> Option<Instant> {
        match self.own_limit() {
            Shutdown::After(limit) => Instant::now().checked_add(limit / 2),
            Shutdown::WhileProgressing | Shutdown::Unlimited | Shutdown::Kill => None,
        }
    }

    /// Returns the limit that applies besides the deadline of the node.
    fn own_limit(&self) -> Shutdown {
        let takes_state_along = self.is_movable && self.next == Next::Host;
        match self.shutdown {
            Shutdown::After(_) if self.is_node_stopping => self.shutdown,
            _ if takes_state_along => Shutdown::Unlimited,
            Shutdown::WhileProgressing if self.is_node_stopping => Shutdown::Unlimited,
            other => other,
        }
    }

    /// Waits until the child must stop after its current handler, and leave the rest of its mailbox.
    async fn until_backlog_is_over(&self) {
        let began = Instant::now();
        let backlog = match (self.next, self.shutdown) {
            (Next::Nowhere, Shutdown::After(_)) => return pending().await,
            (Next::Nowhere, _) if !self.is_node_stopping => return pending().await,
            (Next::Host, _) if self.is_movable => BACKLOG_MOVABLE,
            (_, Shutdown::After(limit)) => child_backlog(limit),
            (Next::Host, Shutdown::Unlimited) => CHILD_BACKLOG_MAX,
            (Next::Host, Shutdown::WhileProgressing | Shutdown::Kill) => BACKLOG_DEFAULT,
            (Next::Caretaker | Next::Nowhere, _) => late_backlog(&self.node),
        };
        sleep(backlog).await;

        // Without another host, the rest is lost if the whole cluster stops. The next host may also
        // have begun to stop since it was chosen.
        while self.is_node_stopping && !self.has_other_host() {
            let mut end = backlog_end(&self.node, self.mark());
            if let Shutdown::After(limit) = self.shutdown
                && let Some(own_end) = began.checked_add(limit / 5 * 4)
            {
                end = end.min(own_end);
            }
            if Instant::now() >= end {
                return self.note_if_cut_short();
            }
            sleep_until(end.min(Instant::now() + HOST_CHECK_INTERVAL)).await;
        }
    }

    fn note_if_cut_short(&self) {
        if self.next != Next::Nowhere && self.has_messages() {
            kept_on(&self.node).note_cut_short();
        }
    }

    fn has_messages(&self) -> bool {
        // One of the waiting messages is the request to stop.
        let summary = self.node.process_summary(self.pid);
        summary.is_some_and(|summary| summary.mailbox.len > 1)
    }

    /// Waits until the other servers need the rest of the node's time. A child that takes its state
    /// along has longer, and is killed by its host.
    async fn until_out_of_time(&self) {
        let least = match self.next {
            _ if self.shutdown != Shutdown::WhileProgressing => return pending().await,
            Next::Host if self.is_movable || !self.is_node_stopping => return pending().await,
            Next::Host => StopBudget::DIRECT.patience(),
            Next::Caretaker | Next::Nowhere => {
                late_share(&self.node, BACKLOG_LATE + LAST_HANDLER_TIME, 2)
            }
        };
        sleep(least).await;
        self.node.until_stop_time(self.mark()).await;
    }

    /// The application's tree waits for the handover, but stops before the hosts end.
    const fn mark(&self) -> StopMark {
        match self.next {
            Next::Host => StopMark::Steps,
            Next::Caretaker | Next::Nowhere => StopMark::Interrupt,
        }
    }

    fn has_other_host(&self) -> bool {
        has_other_host(&self.node, self.host, &self.supervisor)
    }
}

/// Returns until when the children on the last host can work off their mailboxes, as of now.
fn backlog_end(node: &LocalNode, mark: StopMark) -> Instant {
    match node.stop_time(mark) {
        Some(time) => time - LAST_HANDLER_TIME,
        None => Instant::now(),
    }
}

fn late_backlog(node: &LocalNode) -> Duration {
    late_share(node, BACKLOG_LATE, 4)
}

/// Returns `time`, but at most one of so many `parts` of the time that is left for all servers.
fn late_share(node: &LocalNode, time: Duration, parts: u32) -> Duration {
    match node.stop_time(StopMark::Servers) {
        Some(end) => time.min(end.duration_since(Instant::now()) / parts),
        None => time,
    }
}
