//! `Prefetcher`: measures batches of one kind, and prefetches their pages while that helps.

use noex_durable::backend::{BackendError, Key};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::policy::{Batch, KEYS_MIN, PrefetchPolicy};
use crate::postgres::connecting::channel::{Channel, LostPrefetch};
use crate::postgres::statements::columns::column;

#[derive(Debug, Default)]
pub(crate) struct Prefetcher {
    policy: Mutex<PrefetchPolicy>,
}

impl Prefetcher {
    /// Sends a request that reads or writes the states of these `items` on `channel`.
    pub(crate) async fn run<I: Sync, T, F: Future<Output = Result<T, BackendError>>>(
        &self,
        channel: &Channel,
        items: &[I],
        key_of: fn(&I) -> &Key,
        send: impl FnOnce() -> F,
    ) -> Result<T, BackendError> {
        let sent = Instant::now();
        let mut turn = channel.batch_turn().await;
        // Batches on one connection fail together. This one must not pass the one it has waited for.
        if let Some(lost) = &*turn
            && lost.at > sent
        {
            return Err(lost.error.clone());
        }

        let is_prefetched = items.len() >= KEYS_MIN && self.policy.lock().is_on();
        if is_prefetched
            && let Err(error) = Box::pin(self.prefetch(channel, &column(items, key_of))).await
        {
            *turn = Some(LostPrefetch {
                at: Instant::now(),
                error: error.clone(),
            });
            return Err(error);
        }
        drop(turn);

        let outcome = send().await;
        let batch = Batch {
            keys: items.len(),
            time: channel.handle_batch_end(sent),
        };
        if batch.keys < KEYS_MIN {
            return outcome;
        }
        let mut policy = self.policy.lock();
        match (&outcome, is_prefetched) {
            (Ok(_), false) => policy.handle_plain(batch),
            (Ok(_), true) => policy.handle_prefetched(batch),
            (Err(_), true) => policy.handle_failure(),
            (Err(_), false) => {}
        }
        outcome
    }

    /// Fails only if the connection has failed. The batch would have met that failure too, and a
    /// second wait for it would delay the retry.
    async fn prefetch(&self, channel: &Channel, keys: &[&Key]) -> Result<(), BackendError> {
        let answer = channel.prefetch(keys).await;
        if let Err(error) | Ok(Err(error)) = &answer {
            noex_core::debug!(%error, "pages not prefetched");
            self.policy.lock().handle_failure();
        }
        answer.map(drop)
    }
}
