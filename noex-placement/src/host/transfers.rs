//! `Transfers`: sends the states of items to other hosts, and receives theirs.
//!
//! A state is sent in chunks before its item is offered, so it can be larger than a message.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use noex_core::log::Escaped;
use noex_core::sorted::SortedMap;
use noex_core::{Creation, ExitReason, LocalNode, Pid, task};
use noex_gen_server::GenServer;
use noex_supervisor::parts::Tasks;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use super::{DistributedSupervisor, DistributedSupervisorCall, Packed};
use crate::plan::ItemId;

/// The maximum number of unconfirmed bytes in flight to one host.
const IN_FLIGHT_MAX: usize = 4 << 20;

const CHUNK_SIZE_MAX: usize = 256 << 10;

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

/// How far an offer has come.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Progress {
    /// The item can't be encoded for this host.
    NotPacked,
    /// The host has not taken the state, or has ended.
    NotSent,
    /// The host has a state of this size.
    Sent(usize),
    /// The session with the host was lost after that.
    HostLost,
}

/// The encoded states of the items that are being handed over.
#[derive(Debug, Default)]
pub(super) struct Transfers {
    /// The task of each open offer.
    offers: SortedMap<ItemId, Tasks>,
    /// The send window for each other host: a semaphore with one permit for each byte that may be
    /// in flight.
    windows: SortedMap<Pid, Arc<Semaphore>>,
    received: SortedMap<ItemId, Vec<u8>>,
}

impl Transfers {
    /// Ends the task of an item's offer.
    pub(super) fn end(&mut self, item: &str) {
        self.offers.remove(item);
    }

    /// Sends the state of an item to the host `to`, and then watches that host. No time limit
    /// applies, because a slow host may still take the item.
    pub(super) fn send(
        &mut self,
        node: &LocalNode,
        item: ItemId,
        packed: Packed,
        to: Pid,
        report: impl Fn(Progress) + Send + Sync + 'static,
    ) {
        self.windows
            .retain(|_, window| Arc::strong_count(window) > 1);
        let window = self.windows.entry(to);
        let window = Arc::clone(window.or_insert_with(|| Arc::new(Semaphore::new(IN_FLIGHT_MAX))));

        let own = node.clone();
        let name = Arc::clone(&item);
        let mut task = Tasks::default();
        task.spawn(task::within(node, async move {
            let Some(state) = packed.await else {
                return report(Progress::NotPacked);
            };
            let ended = own.ended(to);
            let Some(size) = send_chunks(own, name, state, to, window).await else {
                return report(Progress::NotSent);
            };
            report(Progress::Sent(size));
            report(match ended.await {
                ExitReason::NoConnection => Progress::HostLost,
                _ => Progress::NotSent,
            });
        }));
        self.offers.insert(item, task);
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
fn chunk_size(node: &LocalNode) -> usize {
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
            .timeout(Duration::MAX)
            .await;
        if reply != Ok(true) {
            noex_core::debug!(
                item = %Escaped(&item), host = %to, ?reply, "state not accepted"
            );
            return None;
        }
        offset += bytes.len();
    }
    Some(offset)
}
