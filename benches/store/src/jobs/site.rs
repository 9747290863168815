//! `Site`: a node with a store of its own, on which jobs are stored and awaited.

use std::sync::Arc;
use std::time::{Duration, Instant};

use noex::prelude::*;
use noex_core::task::within;
use tokio::time::sleep;

use super::owner::{Function, Owner, OwnerClient, RESULTS, TIMEOUT};
use crate::rounds::{CALLERS, total};
use crate::scratch_store::ScratchStore;
use crate::spy::Spy;

pub(super) struct Site {
    pub(super) node: Node,
    pub(super) spy: Arc<Spy>,
}

impl Site {
    pub(super) async fn start(scratch: &ScratchStore) -> Self {
        let (node, _store, spy) = scratch.start_node().await;
        within(node.local(), async { Owner::host(()).await.unwrap() }).await;
        Self { node, spy }
    }

    /// Stores `count` jobs, `batch` of them in each call. Each caller has an owner of its own.
    pub(super) async fn store(&self, function: Function, count: u64, batch: u64) {
        let caller = |key: u64| async move {
            let mut stored = 0;
            for _call in (key..count / batch).step_by(CALLERS as usize) {
                let owner = Owner::of(key);
                let submit = owner.submit(function, batch);
                submit.timeout(TIMEOUT).await.unwrap();
                stored += batch;
            }
            stored
        };
        let stored = total(CALLERS, |key| within(self.node.local(), caller(key))).await;
        assert_eq!(stored, count);
    }

    /// Returns how many jobs are stored, run and removed in a second.
    pub(super) async fn rate(&self, function: Function, count: u64, batch: u64) -> f64 {
        let began = Instant::now();
        self.store(function, count, batch).await;
        self.until_removed(count).await;
        if matches!(function, Function::Answered) {
            RESULTS.acquire_many(count as u32).await.unwrap().forget();
            // An owner answers when its results are committed.
            let owners = |key| async move {
                Owner::of(key).submit(function, 0).await.unwrap();
                1
            };
            total(CALLERS, |key| within(self.node.local(), owners(key))).await;
        }
        count as f64 / began.elapsed().as_secs_f64()
    }

    /// Waits until the store has confirmed the end of `count` more jobs.
    pub(super) async fn until_removed(&self, count: u64) {
        let mut removed = self.spy.take_removed_jobs();
        while removed < count {
            sleep(Duration::from_millis(1)).await;
            removed += self.spy.take_removed_jobs();
        }
        assert_eq!(removed, count);
    }
}
