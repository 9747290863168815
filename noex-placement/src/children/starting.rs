//! `Starting`: the steps with which a host starts a child.

use std::pin::pin;
use std::sync::Arc;

use noex_core::{EventKind, ExitReason, LocalNode, Pid, report};
use noex_durable::Claim;
use noex_gen_server::StartError;
use noex_gen_server::ending::Seat;
use noex_registry::Item;
use noex_supervisor::parts::{FailedStart, PlacedSpec};
use tokio::time::timeout;

use super::kept::fetch;
use super::place::Arrival;
use super::table::id_of;
use crate::courier::Key;
use crate::log_target::CHILDREN as LOG;
use crate::plan::ItemId;
use crate::start_limits::init_timeout;

/// A child that is about to start.
pub(super) struct Starting {
    pub(super) node: LocalNode,
    pub(super) host: Pid,
    pub(super) item: ItemId,
    pub(super) spec: PlacedSpec,
    pub(super) seat: Seat,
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
        arrival.take_seat(node, &self.seat);
    }

    /// Starts the child. If its `init` takes too long, kills it and returns `None`.
    pub(super) async fn start(
        &self,
        claim: Option<Claim>,
        slow_inits: u32,
    ) -> Option<Result<Pid, FailedStart>> {
        let Self {
            node, item, seat, ..
        } = self;
        let (previous, had_state) = {
            let remains = seat.lock();
            (remains.pid, remains.state.is_some())
        };
        let placed = (Item(Arc::clone(item)), seat.clone(), claim);
        let mut start = pin!(self.spec.start(self.host, placed));
        let mut result = timeout(init_timeout(slow_inits), &mut start).await.ok();
        let new_process = || seat.lock().pid.filter(|it| Some(*it) != previous);
        match new_process().filter(|_| result.is_none()) {
            Some(pid) => node.end_process(pid, ExitReason::Killed),
            None if result.is_none() => result = Some(start.await),
            None => {}
        }
        if let Some(pid) = new_process().filter(|_| !matches!(result, Some(Ok(_)))) {
            // Its mailbox is back in the seat when it has ended.
            node.ended(pid).await;
            if had_state && seat.lock().state.is_none() {
                report!(
                    target: LOG, error, node, EventKind::StateLost, %item,
                    "child failed to start after a move: its state is dropped"
                );
            }
        }
        result
    }
}

pub(super) const fn failed_with(reason: ExitReason) -> FailedStart {
    FailedStart::Other(StartError::Init(reason))
}
