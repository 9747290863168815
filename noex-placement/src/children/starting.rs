//! `Starting`: the steps with which a host starts a child.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use noex_core::{EventKind, ExitReason, LocalNode, Pid, report};
use noex_durable::Claim;
use noex_gen_server::StartError;
use noex_gen_server::ending::Seat;
use noex_registry::{Item, NameKeeper};
use noex_supervisor::parts::{FailedStart, PlacedSpec, Root, Subtree};
use tokio::time::timeout;

use super::kept::fetch;
use super::local_child::Arrival;
use super::table::id_of;
use crate::courier::Key;
use crate::log_target::CHILDREN as LOG;
use crate::plan::ItemId;
use crate::start_limits::init_timeout;

/// A dynamic child is logged if its `init` takes this long.
const SLOW_INIT: Duration = Duration::from_secs(5);

/// A child that is about to start.
pub(super) struct Starting {
    pub(super) node: LocalNode,
    pub(super) host: Pid,
    pub(super) item: ItemId,
    pub(super) spec: PlacedSpec,
    pub(super) seat: Seat,
    pub(super) subtree: Subtree,
    pub(super) root: Root,
    pub(super) is_dynamic: bool,
}

/// How the start of a child has ended.
pub(super) enum StartOutcome {
    Running(Pid),
    Failed(FailedStart),
    /// Its `init` has exceeded the time limit, and its process was killed.
    TimedOut,
}

impl Starting {
    /// Fills the seat with what the last host has left to a caretaker, if anything.
    pub(super) async fn fetch(&self) {
        let Self { node, item, .. } = self;
        let Some(id) = id_of(item) else { return };
        let Some(parcel) = fetch(node, Key::of(&id)).await else {
            return;
        };
        let (arrival, errors) = Arrival::decode(node, self.spec.movable(), &parcel);
        for error in errors {
            report!(
                target: LOG, error, node, EventKind::StateLost, %item, %error,
                "state can't be decoded: the child starts again without it"
            );
        }
        NameKeeper::new(node, item).claim(arrival.names());
        arrival.take_seat(node, &self.seat, &self.subtree);
    }

    /// Starts the child. If its `init` takes too long, kills it.
    pub(super) async fn start(&self, claim: Option<Claim>, slow_inits: u32) -> StartOutcome {
        let Self {
            node, item, seat, ..
        } = self;
        let (previous, had_state) = {
            let remains = seat.lock();
            (remains.pid, remains.state.is_some())
        };

        let name = Item(Arc::clone(item));
        let root = self.root.clone();
        let mut start = pin!(self.spec.start(self.host, name, seat.clone(), claim, root));
        let new_process = || seat.lock().pid.filter(|pid| Some(*pid) != previous);
        let watched = self.log_if_slow(&mut start);
        let outcome = match timeout(init_timeout(slow_inits), watched).await {
            Ok(result) => StartOutcome::from(result),
            Err(_elapsed) => match new_process() {
                Some(pid) => {
                    node.end_process(pid, ExitReason::Killed);
                    StartOutcome::TimedOut
                }
                // There is no process to kill yet.
                None => StartOutcome::from(start.await),
            },
        };

        if !matches!(outcome, StartOutcome::Running(_))
            && let Some(pid) = new_process()
        {
            // Its mailbox is back in the seat when it has ended.
            node.ended(pid).await;
            if had_state && seat.lock().state.is_none() {
                report!(
                    target: LOG, error, node, EventKind::StateLost, %item,
                    "child failed to start after a move: its state is dropped"
                );
            }
        }
        outcome
    }

    /// Waits for `start`, and names a dynamic child that keeps its caller waiting.
    async fn log_if_slow<F: Future + Unpin>(&self, mut start: F) -> F::Output {
        if self.is_dynamic {
            if let Ok(result) = timeout(SLOW_INIT, &mut start).await {
                return result;
            }
            let child = &*self.item;
            report!(
                target: LOG, warn, self.node, EventKind::SlowHandler, child, waited = ?SLOW_INIT,
                "child is slow to start: it is killed if its `init` times out; move slow work from \
                 `init` to a #[continue_] method"
            );
        }
        start.await
    }
}

impl StartOutcome {
    pub(super) const fn failed_with(reason: ExitReason) -> Self {
        Self::Failed(FailedStart::Other(StartError::Init(reason)))
    }
}

impl From<Result<Pid, FailedStart>> for StartOutcome {
    fn from(result: Result<Pid, FailedStart>) -> Self {
        match result {
            Ok(pid) => Self::Running(pid),
            Err(error) => Self::Failed(error),
        }
    }
}
