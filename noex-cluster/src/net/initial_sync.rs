//! `InitialSync`: what a starting node fetches from its cluster before it is running.

use std::fmt;
use std::future::{Future, pending};
use std::pin::Pin;

/// A future that completes when a starting node has fetched the state that it needs from its
/// cluster. It is first polled when the node has found its cluster, and dropped when the node's
/// status becomes `Running`.
pub(crate) struct InitialSync(Option<Pin<Box<dyn Future<Output = ()> + Send>>>);

impl InitialSync {
    pub(crate) fn new(sync: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(Some(Box::pin(sync)))
    }

    /// Waits until the future has completed. Once this has returned, further calls never return.
    ///
    /// # Cancel safety
    /// The future keeps its progress.
    pub(super) async fn completed(&mut self) {
        match &mut self.0 {
            Some(sync) => sync.await,
            None => pending().await,
        }
        self.0 = None;
    }

    /// Drops the future. Returns `true` if it has not completed.
    pub(super) fn end(&mut self) -> bool {
        self.0.take().is_some()
    }
}

impl fmt::Debug for InitialSync {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = if self.0.is_some() { "pending" } else { "ended" };
        write!(f, "InitialSync({state})")
    }
}
