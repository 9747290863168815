//! Waits for the entities of a closed slot, before the slot moves.

use std::time::Duration;

use bytes::Bytes;
use noex_core::{EventKind, ExitReason, LocalNode, report};
use noex_gen_server::Store;
use noex_gen_server::moving::LastState;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout_at};

use super::late_state::{self, LateStates};
use super::slot_state::{self, EntityState, SlotState};
use super::table::Leaving;
use crate::log_target::entity::SLOTS as LOG;

/// How long a slot waits for its entities to end before it moves without them: a fixed time, plus a
/// time per entity.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(100);
const CLOSE_TIMEOUT_PER_ENTITY: Duration = Duration::from_micros(200);

/// How much longer a moving slot waits for entities that are already running `terminate`.
const TERMINATE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long the entities have to stop when their host ends.
pub(super) const STOP_TIMEOUT: Duration = Duration::from_millis(4_500);

/// Waits for the entities of a closed slot to end, and returns their states as an encoded
/// `SlotState`.
pub(super) async fn collect_states(
    node: &LocalNode,
    leaving: Vec<Leaving>,
    late_states: &LateStates,
) -> Bytes {
    let count = u32::try_from(leaving.len()).unwrap_or(u32::MAX);
    let deadline = Instant::now() + CLOSE_TIMEOUT + CLOSE_TIMEOUT_PER_ENTITY * count;
    let mut states = SlotState::with_capacity(leaving.len());
    for mut entity in leaving {
        let key = Bytes::copy_from_slice(&entity.key.0);
        let mut ended = wait(&mut entity.state, deadline).await;
        let is_terminating = || {
            node.process_info(entity.pid)
                .is_none_or(|it| it.mailbox.len == 0)
        };
        if ended.is_err() && is_terminating() {
            ended = wait(&mut entity.state, deadline + TERMINATE_TIMEOUT).await;
        }
        let state = match ended {
            Ok(state) => state.map(EntityState::Encoded),
            Err(_busy) => late_states.keep(entity).await.map(EntityState::Late),
        };
        states.extend(state.map(|state| (key, state)));
    }
    slot_state::encode(&states)
}

/// Waits for the durable entities of a closed slot to end. Moving the slot earlier would not help,
/// because they have the slot's claim in the store until they have ended.
pub(super) async fn wait_for_durable(
    node: &LocalNode,
    leaving: Vec<Leaving>,
    late_states: &LateStates,
) {
    let is_cut_off = Store::of(node).is_ok_and(|store| store.is_cut_off());
    let deadline = Instant::now()
        + if is_cut_off {
            Duration::ZERO
        } else {
            STOP_TIMEOUT
        };
    for entity in leaving {
        if timeout_at(deadline, node.ended(entity.pid)).await.is_ok() {
            continue;
        }
        if let Some(info) = node
            .process_info(entity.pid)
            .filter(|it| it.mailbox.handled == 0)
        {
            // Kill an entity that has not loaded its state yet. It could otherwise get the slot's
            // claim after the next host, and handle old messages after newer ones.
            node.end_process(entity.pid, ExitReason::Killed);
            let (key, dropped) = (entity.key, info.mailbox.len.saturating_sub(1));
            report!(
                target: LOG, warn, node, EventKind::EntityFailed, ?key, dropped,
                "entity could not load its state before its slot moved: dropping its messages"
            );
        } else if let Some(keeper) = late_states.keep(entity).await {
            // The keeper kills the entity if it stays busy.
            late_state::release(keeper);
        }
    }
}

/// Waits until an entity has ended, and returns the state that it sent, if any. Fails if the entity
/// is still running at `deadline`.
async fn wait(state: &mut LastState, deadline: Instant) -> Result<Option<Bytes>, Elapsed> {
    match state.try_recv() {
        Err(TryRecvError::Empty) => timeout_at(deadline, state).await.map(Result::ok),
        state => Ok(state.ok()),
    }
}
