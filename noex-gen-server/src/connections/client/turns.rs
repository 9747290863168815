//! `Turns`: limits the requests that one node has on their way to one server, so that the server's
//! other messages pass between the snapshots of many clients.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use noex_core::{LocalNode, task};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

const COUNT: usize = 8;

/// A turn passes on after this time, because its client may have stopped polling.
const LENGTH_MAX: Duration = Duration::from_secs(1);

pub(super) struct Turns {
    semaphore: Semaphore,
    /// The number of requests that the server has answered.
    answers: AtomicU64,
    all: Arc<AllTurns>,
    hash: u64,
}

/// The turns that are in use on a node, by the hash of their server's address.
#[derive(Default)]
struct AllTurns(Mutex<BTreeMap<u64, Weak<Turns>>>);

impl Turns {
    pub(super) fn of(node: &LocalNode, hash: u64) -> Arc<Self> {
        let all = node.extension_or_default::<AllTurns>();
        let mut by_hash = all.0.lock();
        if let Some(turns) = by_hash.get(&hash).and_then(Weak::upgrade) {
            return turns;
        }
        let turns = Arc::new(Self {
            semaphore: Semaphore::new(COUNT),
            answers: AtomicU64::new(0),
            all: Arc::clone(&all),
            hash,
        });
        by_hash.insert(hash, Arc::downgrade(&turns));
        turns
    }

    /// Waits for a turn, which lasts until the received sender is dropped.
    pub(super) fn next(
        self: &Arc<Self>,
        node: &LocalNode,
    ) -> oneshot::Receiver<oneshot::Sender<()>> {
        let (mut grant, granted) = oneshot::channel();
        let turns = Arc::clone(self);
        drop(task::spawn(node, async move {
            let _permit = tokio::select! {
                biased;
                () = grant.closed() => return,
                permit = turns.semaphore.acquire() => permit,
            };
            let (turn, ended) = oneshot::channel();
            drop(grant.send(turn));
            let _in_time = timeout(LENGTH_MAX, ended).await;
        }));
        granted
    }

    pub(super) fn add_answer(&self) {
        self.answers.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn answers(&self) -> u64 {
        self.answers.load(Ordering::Relaxed)
    }
}

impl Drop for Turns {
    fn drop(&mut self) {
        let mut by_hash = self.all.0.lock();
        // Another thread may have replaced the entry already.
        if by_hash
            .get(&self.hash)
            .is_some_and(|turns| turns.strong_count() == 0)
        {
            by_hash.remove(&self.hash);
        }
    }
}
