//! `Stopping`: how a host stops a child so that its mailbox and its state can move.

use std::future::pending;
use std::time::Duration;

use noex_core::mailbox::Info;
use noex_core::stop_budget::{CHILD_BACKLOG_MAX, child_backlog, child_backlog_on_last_host};
use noex_core::{ExitReason, LocalNode, Pid, Signal, Target};
use noex_gen_server::moving::stop_request;
use noex_supervisor::Shutdown;
use noex_supervisor::parts::{PlacedSpec, stop_child_with};
use tokio::time::sleep;

/// How long a movable child works off its mailbox before it moves. The rest moves with it.
const BACKLOG_MOVABLE: Duration = Duration::from_millis(100);

/// How long the workers below a child do so, together. It is short, because calls to a worker that
/// has stopped wait for all others.
pub(super) const BACKLOG_NESTED: Duration = Duration::from_secs(1);

/// The same on the last host, where the rest is lost if the whole cluster stops.
pub(super) const BACKLOG_NESTED_ON_LAST_HOST: Duration = Duration::from_millis(2_500);

/// Where a child goes.
#[derive(Debug, Clone, Copy)]
pub(super) enum Next {
    Host,
    /// There is no other host. If the whole cluster stops, there is no caretaker either.
    Caretaker,
}

/// The limits for stopping a child.
pub(super) struct Stopping {
    /// The exit reason of a child that leaves its state behind.
    with_state: Option<ExitReason>,
    /// After this time, the child stops after its current handler.
    backlog: Duration,
    shutdown: Shutdown,
}

impl Stopping {
    pub(super) fn new(spec: &PlacedSpec, next: Next) -> Self {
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
    pub(super) async fn run(self, node: LocalNode, host: Pid, pid: Pid) {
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
