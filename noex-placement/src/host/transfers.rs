//! `Transfers`: sends the states of items to other hosts, and receives theirs.
//!
//! A state is sent in chunks before its item is offered, so it can be larger than a message.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use noex_core::{CallError, Creation, LocalNode, Pid, task};
use noex_gen_server::GenServer;
use noex_supervisor::parts::Tasks;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use super::{DistributedSupervisor, DistributedSupervisorCall};
use crate::log_target::TRANSFERS as LOG;
use crate::plan::ItemId;

/// The maximum number of unconfirmed bytes in flight to one host.
const IN_FLIGHT_MAX: usize = 4 << 20;

const CHUNK_SIZE_MAX: usize = 256 << 10;

/// The time limit for the receiving host to confirm a chunk.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(2);

/// The maximum total size, in bytes, of the states that were received for items that have not been
/// offered yet.
const RECEIVED_MAX: usize = 1 << 30;

/// A part of the state of an item.
#[derive(Debug, Serialize, Deserialize)]
pub struct StateChunk {
    pub(super) from: Creation,
    pub(super) item: ItemId,
    offset: usize,
    bytes: Bytes,
}

/// The encoded states of the items that are being handed over.
#[derive(Debug, Default)]
pub(super) struct Transfers {
    /// The states of the items that this host is handing over, each with the task that sends it. A
    /// state is kept until another host has claimed its item.
    kept: BTreeMap<ItemId, (Bytes, Tasks)>,
    /// The send window for each other host: a semaphore with one permit for each byte that may be
    /// in flight.
    windows: BTreeMap<Pid, Arc<Semaphore>>,
    received: BTreeMap<ItemId, Vec<u8>>,
}

impl Transfers {
    pub(super) fn keep(&mut self, item: ItemId, state: Bytes) {
        self.kept.insert(item, (state, Tasks::default()));
    }

    pub(super) fn kept_count(&self) -> usize {
        self.kept.len()
    }

    /// Removes and returns the kept state of an item, and stops sending it. Returns empty bytes if
    /// no state is kept.
    pub(super) fn take_kept(&mut self, item: &str) -> Bytes {
        self.kept.remove(item).unwrap_or_default().0
    }

    /// Sends the kept state of an item to the host `to`. Then calls `done` with the size of the
    /// state, or with `None` if it may not have arrived.
    pub(super) fn send(
        &mut self,
        node: &LocalNode,
        item: ItemId,
        to: Pid,
        done: impl FnOnce(Option<usize>) + Send + 'static,
    ) {
        let Some((state, sending)) = self.kept.get_mut(&item) else {
            return done(Some(0));
        };
        self.windows.retain(|_, it| Arc::strong_count(it) > 1);
        let window = self.windows.entry(to);
        let window = Arc::clone(window.or_insert_with(|| Arc::new(Semaphore::new(IN_FLIGHT_MAX))));
        let sent = send_chunks(node.clone(), item, state.clone(), to, window);
        sending.abort();
        sending.spawn(task::within(node, async move { done(sent.await) }));
    }

    /// Appends a chunk to the received state of its item. Returns `false` if the chunk is not the
    /// next one, or if there is no room for it.
    pub(super) fn receive(&mut self, chunk: StateChunk) -> bool {
        let mut state = self.take_received(&chunk.item);
        state.truncate(chunk.offset);
        let total = state.len() + self.received.values().map(Vec::len).sum::<usize>();
        let is_accepted = state.len() == chunk.offset && total < RECEIVED_MAX;
        if is_accepted {
            state.extend_from_slice(&chunk.bytes);
            self.received.insert(chunk.item, state);
        }
        is_accepted
    }

    /// Removes and returns the bytes of an item's state that have been received so far.
    pub(super) fn take_received(&mut self, item: &str) -> Vec<u8> {
        self.received.remove(item).unwrap_or_default()
    }
}

/// Returns how many bytes of a state `node` sends in one message.
pub(crate) fn chunk_size(node: &LocalNode) -> usize {
    (node.router().message_size_max() / 2).clamp(1, CHUNK_SIZE_MAX)
}

async fn send_chunks(
    node: LocalNode,
    item: ItemId,
    state: Bytes,
    to: Pid,
    window: Arc<Semaphore>,
) -> Option<usize> {
    let mut offset = 0;
    for bytes in state.chunks(chunk_size(&node)) {
        let size = u32::try_from(bytes.len()).expect("chunks are small");
        let _in_flight = window.acquire_many(size).await.ok()?;
        let chunk = StateChunk {
            from: node.creation(),
            item: Arc::clone(&item),
            offset,
            bytes: state.slice_ref(bytes),
        };
        let make = |reply| DistributedSupervisorCall::State(chunk, reply);
        let reply = DistributedSupervisor::call(to, make)
            .timeout(CHUNK_TIMEOUT)
            .await;
        if reply == Err(CallError::Timeout) {
            // Fail all transfers that are waiting for this host. Otherwise they would time out one
            // after the other.
            window.close();
        }
        if reply != Ok(true) {
            tracing::debug!(target: LOG, %item, host = %to, ?reply, "state not accepted");
            return None;
        }
        offset += bytes.len();
    }
    Some(offset)
}
