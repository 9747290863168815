//! `Notes`: brings the notes of a host to the coordinator, in order and in batches.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use noex_core::LocalNode;
use noex_gen_server::GenServer;
use noex_registry::Global;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::sleep;

use super::coordinator::Coordinator;
use super::message::{CoordinatorCall, Note, part_size};
use super::names::coordinator_name;
use super::replica::RETRY_DELAY;

/// The size that is assumed for a note. With the longest id and error, it is four times as large.
const NOTE_SIZE: usize = 512;

/// The first delay after a failed delivery. It is short, because all restarts wait for the notes.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(5);

/// The queue of a host. It has a few notes per child at most, because each start waits for one.
#[derive(Debug, Default)]
pub(crate) struct Notes {
    queue: Mutex<VecDeque<(Note, oneshot::Sender<bool>)>>,
    has_notes: Notify,
}

impl Notes {
    /// Queues a note. The receiver learns whether the child may run.
    pub(crate) fn send(&self, note: Note) -> oneshot::Receiver<bool> {
        let (tx, rx) = oneshot::channel();
        self.queue.lock().push_back((note, tx));
        self.has_notes.notify_one();
        rx
    }

    /// Repeats a note until the host drops this future.
    pub(crate) async fn repeat(self: Arc<Self>, note: Note) {
        loop {
            let _verdict = self.send(note.clone()).await;
            sleep(5 * RETRY_DELAY).await;
        }
    }

    /// Delivers the notes until the host drops this future.
    pub(crate) async fn deliver(self: Arc<Self>, node: LocalNode, supervisor: Arc<str>) {
        let coordinator = Global(coordinator_name(&supervisor));
        let mut delay = RETRY_DELAY_MIN;
        loop {
            let limit = part_size(&node) / NOTE_SIZE;
            let notes = self.first(limit.max(1));
            if notes.is_empty() {
                self.has_notes.notified().await;
                continue;
            }

            let host = node.creation();
            let make = move |reply| CoordinatorCall::Notes(host, notes, reply);
            match Coordinator::call(coordinator.clone(), make)
                .timeout(Duration::MAX)
                .await
            {
                Ok(verdicts) => {
                    delay = RETRY_DELAY_MIN;
                    self.confirm(verdicts);
                }
                Err(_) => {
                    sleep(delay).await;
                    delay = RETRY_DELAY.min(2 * delay);
                }
            }
        }
    }

    fn first(&self, count: usize) -> Vec<Note> {
        let queue = self.queue.lock();
        queue
            .iter()
            .take(count)
            .map(|(note, _)| note.clone())
            .collect()
    }

    fn confirm(&self, verdicts: Vec<bool>) {
        let mut queue = self.queue.lock();
        for verdict in verdicts {
            if let Some((_, tx)) = queue.pop_front() {
                let _is_not_awaited = tx.send(verdict);
            }
        }
    }
}
