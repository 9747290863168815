//! How a host stops its children. `Stopping` does so in a way that lets their mailboxes and states move.

use std::future::pending;
use std::time::Duration;

use noex_core::log::Escaped;
use noex_core::mailbox::Info;
use noex_core::stop_budget::{CHILD_BACKLOG_MAX, child_backlog, child_backlog_on_last_host};
use noex_core::{EventKind, ExitReason, LocalNode, Pid, Signal, Target, report, task};
use noex_gen_server::moving::stop_request;
use noex_supervisor::Shutdown;
use noex_supervisor::parts::{PlacedSpec, stop_child_with, stop_children};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::child_servers::Children;
use super::kept::report_dropped;
use crate::host::Done;
use crate::named_children::NamedChildren;
use crate::plan::ItemId;

/// How long a movable child works off its mailbox before it moves. The rest moves with it.
const BACKLOG_MOVABLE: Duration = Duration::from_millis(100);

/// How long the workers below a child do so, together. It is short, because calls to a worker that
/// has stopped wait for all others.
const BACKLOG_NESTED: Duration = Duration::from_secs(1);

/// The same on the last host, where the rest is lost if the whole cluster stops.
const BACKLOG_NESTED_ON_LAST_HOST: Duration = Duration::from_millis(2_500);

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
            if local.subtree.is_setting_out() {
                noex_core::info!(
                    item = %Escaped(item),
                    "tree tries other nodes because a worker is down: each move restarts its other \
                     workers, which lose their state; `ignore_nested_workers` prevents these moves"
                );
            }
            if let Some(name) = local.subtree.plain_name() {
                noex_core::info!(
                    item = %Escaped(item), name = %Escaped(&name),
                    "tree moves without the names and mailboxes of its workers: messages to them can \
                     fail or be dropped; add `keep_global_names` to its supervisor"
                );
            }
        }
        let stopping = Stopping::new(&child.spec, Next::Host);
        if let Some(child) = self.children.get_mut(item)
            && child.spec.movable().is_some()
        {
            child.local().named_children = NamedChildren::of(&self.node, pid);
        }
        self.tasks
            .spawn(stopping.run(self.node.clone(), self.host, pid));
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
        report!(
            warn, self.node, EventKind::ChildFailed, %item, %pid,
            "child did not stop in time: killing it; it loses its current message and a \
             state that is not stored"
        );
        self.node.count_overdue_kills(1);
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
                self.node.end_process(pid, ExitReason::Killed);
            }
        }
    }

    /// Stops all running children, because the host ends.
    pub(super) fn stop_servers(&self) -> Done {
        let locals = self
            .children
            .values()
            .filter_map(|child| child.local.as_ref());
        if self.may_have_caretaker() {
            for local in locals {
                local.subtree.leave(Some(BACKLOG_NESTED_ON_LAST_HOST));
            }
            let stop = |(pid, item): (&Pid, _)| -> Done {
                let stopping = Stopping::new(&self.children[item].spec, Next::Caretaker);
                let stopping = stopping.run(self.node.clone(), self.host, *pid);
                Box::pin(task::within(&self.node, stopping))
            };
            let stops: JoinSet<()> = self.items_by_pid.iter().map(stop).collect();
            return Box::pin(async { drop(stops.join_all().await) });
        }

        if self.node.is_draining() {
            for local in locals {
                local.subtree.leave(None);
            }
            let has_unstored_state = |item: &&ItemId| {
                self.children[*item]
                    .spec
                    .movable()
                    .is_some_and(|movable| movable.format.is_none())
            };
            let dropped = self.items_by_pid.values().filter(has_unstored_state);
            report_dropped(&self.node, dropped.count());
        }

        let running = self
            .items_by_pid
            .iter()
            .map(|(pid, item)| (*pid, self.children[item].spec.shutdown()))
            .collect();
        let node = self.node.clone();
        let host = self.host;
        Box::pin(async move { stop_children(&node, host, running).await })
    }
}

/// Where a child goes.
#[derive(Debug, Clone, Copy)]
enum Next {
    Host,
    /// There is no other host. If the whole cluster stops, there is no caretaker either.
    Caretaker,
}

/// The limits for stopping a child.
struct Stopping {
    /// The exit reason of a child that leaves its state behind.
    with_state: Option<ExitReason>,
    /// After this time, the child stops after its current handler.
    backlog: Duration,
    shutdown: Shutdown,
}

impl Stopping {
    fn new(spec: &PlacedSpec, next: Next) -> Self {
        let shutdown = spec.shutdown();
        let is_movable = spec.movable().is_some();
        let (shutdown, backlog) = match (next, shutdown) {
            (Next::Host, _) if is_movable => (Shutdown::Unlimited, BACKLOG_MOVABLE),
            (Next::Caretaker, Shutdown::After(limit)) => {
                (shutdown, child_backlog_on_last_host(limit))
            }
            (_, Shutdown::After(limit)) => (shutdown, child_backlog(limit)),
            _ => (shutdown, CHILD_BACKLOG_MAX),
        };
        let reason = match next {
            Next::Host => ExitReason::Moved,
            Next::Caretaker => ExitReason::Shutdown,
        };
        Self {
            with_state: if is_movable { Some(reason) } else { None },
            backlog,
            shutdown,
        }
    }

    /// Stops the child `pid` of `host`, and waits until it has ended.
    async fn run(self, node: LocalNode, host: Pid, pid: Pid) {
        let with_state = || self.with_state.clone().map(stop_request);
        let request = || {
            if let Some(request) = with_state() {
                node.post(pid, request);
                return Ok(());
            }
            let reason = ExitReason::Shutdown;
            node.send(&Target::Process(pid), Signal::Stop { reason })
        };
        let urge = async {
            sleep(self.backlog).await;
            node.post_urgent(
                pid,
                with_state().unwrap_or(Info::Stop(ExitReason::Shutdown)),
            );
            pending::<()>().await;
        };
        tokio::select! {
            biased;
            () = stop_child_with(&node, host, pid, self.shutdown, request) => {}
            () = urge => {}
        }
    }
}
