//! Transfers the states of entities that are still busy when their slot moves to another node.
//!
//! The move can't wait for such an entity: its handler may be waiting for a call to the same slot,
//! and that call is held until the slot has moved. So the slot moves without the entity's state.
//! The entity's new process fetches the state from a `Keeper` process on the old node. Until then,
//! messages wait in the mailbox of the new process.

use std::time::Duration;

use bytes::Bytes;
use noex_core::id::EncodedKey;
use noex_core::mailbox::Info;
use noex_core::{CallError, EventKind, ExitReason, LocalNode, Pid, ReplyTo, report};
use noex_gen_server::moving::decode_state;
use noex_gen_server::{Context, Flow, GenServer};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::Entity;
use super::table::Leaving;
use crate::host::chunk_size;
use crate::log_target::entity::LATE_STATE as LOG;

/// How long a keeper waits for a busy entity to end before it kills the entity.
const BUSY_TIMEOUT: Duration = Duration::from_mins(5);

/// The time-out for fetching a state from a keeper. A keeper also ends if it receives no request
/// for this long.
const FETCH_TIMEOUT: Duration = BUSY_TIMEOUT.saturating_add(Duration::from_secs(30));

const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Starts and tracks the keepers of a host. A keeper is a process that waits for the state of a
/// busy entity, and passes the state to the entity's new node.
#[derive(Clone)]
pub(crate) struct LateStates {
    host: Pid,
    /// Used to wait until all keepers have ended: each has a receiver. No values are sent.
    keepers: watch::Sender<()>,
}

impl LateStates {
    pub(crate) fn new(host: Pid) -> Self {
        let keepers = watch::Sender::new(());
        Self { host, keepers }
    }

    /// Starts a keeper for the state of `entity`. Returns `None` if the host has ended.
    pub(crate) async fn keep(&self, entity: Leaving) -> Option<Pid> {
        let keeper = Keeper {
            entity: Some(entity),
            state: Ok(Bytes::new()),
            _running: self.keepers.subscribe(),
        };
        Some(Keeper::start(keeper).link_with(self.host).await.ok()?.pid())
    }

    /// Waits until all keepers have ended.
    pub(crate) async fn all_released(self) {
        self.keepers.closed().await;
    }
}

/// Fetches the state of an entity from `keeper`, which answers once the entity's previous process
/// has ended. Returns `None` if that process left no state, or if the transfer failed.
pub(crate) async fn fetch<E: Entity>(keeper: Pid, key: &EncodedKey) -> Option<Box<E>> {
    let node = LocalNode::current()?;
    let bytes = read(&node, keeper).await;
    release(keeper);
    let state = match bytes {
        Ok(bytes) if bytes.is_empty() => return None,
        bytes => bytes.and_then(|bytes| decode_state(&bytes)),
    };
    if let Err(error) = &state {
        let entity = E::protocol();
        report!(
            target: LOG, error, node, EventKind::StateLost, entity, ?key, %error,
            "state of a busy entity did not arrive from its old node: starting without it"
        );
    }
    state.ok()
}

/// Tells a keeper that its state is no longer needed.
pub(crate) fn release(keeper: Pid) {
    // If this fails, the keeper ends after its time-out.
    drop(Keeper::cast(keeper, ()));
}

async fn read(node: &LocalNode, keeper: Pid) -> Result<Vec<u8>, CallError> {
    let (mut state, deadline) = (Vec::new(), Instant::now() + FETCH_TIMEOUT);
    loop {
        let offset = state.len();
        let call = Keeper::call(keeper, move |reply| Read { offset, reply });
        match call.timeout(FETCH_TIMEOUT).deadline(Some(deadline)).await {
            Ok((chunk, size)) => {
                state.extend_from_slice(&chunk);
                if state.len() >= size || chunk.is_empty() {
                    return Ok(state);
                }
            }
            Err(CallError::Full | CallError::ReplyQueueFull | CallError::NoConnection { .. })
                if node.node_of(keeper.creation()).is_some() =>
            {
                sleep(RETRY_DELAY).await;
            }
            Err(error) => return Err(error),
        }
    }
}

/// A process on an entity's old node that waits for the busy entity to end, and keeps its state
/// until the entity's new process has fetched it.
struct Keeper {
    /// The entity to wait for. `None` after the entity has ended.
    entity: Option<Leaving>,
    state: Result<Bytes, CallError>,
    _running: watch::Receiver<()>,
}

/// Asks for the chunk of the state at `offset`, and for the size of the whole state.
#[derive(Serialize, Deserialize)]
struct Read {
    offset: usize,
    reply: ReplyTo<(Bytes, usize)>,
}

impl Keeper {
    async fn wait_for_entity(&mut self, cx: &Context<Self>) {
        let Some(Leaving { pid, state, .. }) = self.entity.take() else {
            return;
        };
        self.state = match timeout(BUSY_TIMEOUT, state).await {
            Ok(state) => Ok(state.unwrap_or_default()),
            Err(_elapsed) => {
                cx.exit(pid, ExitReason::Killed);
                Err(CallError::Timeout)
            }
        };
    }
}

impl GenServer for Keeper {
    type Args = Self;
    type Call = Read;
    type Cast = ();

    async fn init(keeper: Self, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        cx.set_idle_timeout(Some(FETCH_TIMEOUT));
        Ok(keeper)
    }

    async fn handle_call(&mut self, Read { offset, reply }: Read, cx: &mut Context<Self>) -> Flow {
        self.wait_for_entity(cx).await;
        match &self.state {
            Ok(state) => {
                let mut chunk = state.slice(offset.min(state.len())..);
                chunk.truncate(chunk_size(cx.node()));
                reply.send((chunk, state.len()));
            }
            Err(error) => reply.fail(error.clone()),
        }
        Flow::Continue
    }

    async fn handle_cast(&mut self, _release: (), cx: &mut Context<Self>) -> Flow {
        // Wait for the entity even though its state is no longer needed. A stopping node waits for
        // its keepers, so this gives the entity time to run `terminate`.
        self.wait_for_entity(cx).await;
        Flow::Stop(ExitReason::Normal)
    }

    async fn handle_info(&mut self, _idle: Info, _cx: &mut Context<Self>) -> Flow {
        Flow::Stop(ExitReason::Normal)
    }

    fn protocol() -> &'static str {
        "noex.entity.keeper"
    }
}
