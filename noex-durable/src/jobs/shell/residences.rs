//! `Residences`: lets a host count the attempts that its queues have left on this node, wait for
//! them, and stop them.

use std::time::Duration;

use noex_core::LocalNode;
use noex_core::stop_budget::JOB_INTERRUPT_TIME;
use tokio::sync::watch;
use tokio::time::Instant;

use super::last_steps::after_interrupt_time;

/// The residences of one host. This handle is cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Residences(watch::Sender<State>);

#[derive(Debug, Default)]
struct State {
    /// The last attempt of a residence counts until its claim is released.
    attempts: usize,
    /// When they were first asked to stop.
    stopping: Option<Instant>,
}

impl Residences {
    /// Returns the number of their attempts.
    #[must_use]
    pub fn attempts(&self) -> usize {
        self.0.borrow().attempts
    }

    /// Waits until all attempts have ended, and that is stored.
    pub async fn ended(&self) {
        let mut state = self.0.subscribe();
        let _has_sender = state.wait_for(|state| state.attempts == 0).await;
    }

    /// Gives the attempts as much time as a queue that stops, and then interrupts them. The future
    /// only waits for that.
    pub fn stop(&self, node: &LocalNode) -> impl Future<Output = ()> + use<> {
        let since = self.0.borrow().stopping.unwrap_or_else(Instant::now);
        self.0.send_modify(|state| state.stopping = Some(since));
        let residences = self.clone();
        let node = node.clone();
        async move {
            tokio::select! {
                biased;
                () = residences.ended() => {}
                // An attempt that blocks its thread counts as crashed when the lease ends.
                () = after_interrupt_time(&node, since, JOB_INTERRUPT_TIME) => {}
            }
        }
    }

    pub(super) fn add(&self, attempts: usize) {
        self.0.send_modify(|state| state.attempts += attempts);
    }

    pub(super) fn remove(&self, attempts: usize) {
        self.0.send_modify(|state| state.attempts -= attempts);
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.0.borrow().stopping.is_some()
    }

    /// Waits until the attempts must be interrupted.
    pub(super) async fn out_of_time(&self, node: &LocalNode) {
        let mut state = self.0.subscribe();
        loop {
            let stopping = state.borrow_and_update().stopping;
            if let Some(since) = stopping {
                return after_interrupt_time(node, since, Duration::ZERO).await;
            }
            state.changed().await.expect("`self` has the sender");
        }
    }
}
