//! `StallDetector`: detects that the application's runtime runs no tasks.
//!
//! Busy processes don't delay the cluster's thread. But while the runtime is blocked, the node
//! can't serve any request, so it must not send heartbeats.

use std::time::Duration;

use noex_core::task::spawn_on;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout_at};

/// The number of probe tasks that are spawned per `timeout` period.
const PROBES: u32 = 4;

/// Spawns probe tasks on the application's runtime, and measures how long they wait.
#[derive(Debug)]
pub(super) struct StallDetector {
    runtime: Handle,
    timeout: Duration,
    probed_at: Instant,
    /// The last probe task, unless it has completed.
    probe: Option<JoinHandle<()>>,
}

/// Why the application's runtime runs no tasks.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RuntimeStall {
    /// A probe task has waited too long. Blocking code probably occupies all worker threads.
    Blocked,
    /// The runtime was shut down.
    Ended,
}

impl StallDetector {
    /// Creates a detector. The runtime counts as blocked if a task has to wait for `timeout`.
    pub(super) fn new(runtime: Handle, timeout: Duration) -> Self {
        Self {
            runtime,
            timeout,
            probed_at: Instant::now(),
            probe: None,
        }
    }

    /// Waits until the runtime is blocked or was shut down.
    ///
    /// # Cancel safety
    /// Nothing is lost when the future is dropped.
    pub(super) async fn wait_until_blocked(&mut self) -> RuntimeStall {
        loop {
            if let Some(probe) = &mut self.probe {
                let overdue_at = self.probed_at + self.timeout;
                let Ok(probe) = timeout_at(overdue_at, probe).await else {
                    return RuntimeStall::Blocked;
                };
                self.probe = None;
                if probe.is_err() {
                    return RuntimeStall::Ended;
                }
            }
            sleep_until(self.probed_at + self.timeout / PROBES).await;
            self.probed_at = Instant::now();
            self.probe = Some(spawn_on(&self.runtime, async {}));
        }
    }

    /// Waits until the runtime runs tasks again, and returns for how long it was blocked. Returns
    /// `None` if it was shut down.
    ///
    /// # Cancel safety
    /// Nothing is lost when the future is dropped.
    pub(super) async fn wait_until_resumed(&mut self) -> Option<Duration> {
        if let Some(probe) = &mut self.probe {
            let probe = probe.await;
            self.probe = None;
            probe.ok()?;
        }
        Some(self.probed_at.elapsed())
    }

    pub(super) const fn timeout(&self) -> Duration {
        self.timeout
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Sender, channel};

    use tokio::runtime::{Builder, Runtime};

    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(50);

    /// A runtime with one worker, which is blocked until the sender is dropped.
    fn blocked() -> (Runtime, Sender<()>) {
        let mut builder = Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).build().unwrap();
        let (release, released) = channel::<()>();
        drop(spawn_on(runtime.handle(), async move {
            // This returns when the sender is dropped.
            let _ended = released.recv();
        }));
        (runtime, release)
    }

    fn detector_of(runtime: &Runtime) -> StallDetector {
        StallDetector::new(runtime.handle().clone(), TIMEOUT)
    }

    #[tokio::test]
    async fn a_blocked_runtime_is_detected_until_it_resumes() {
        let (runtime, release) = blocked();
        let mut detector = detector_of(&runtime);
        assert_eq!(detector.wait_until_blocked().await, RuntimeStall::Blocked);
        // The result is the same while the runtime stays blocked.
        assert_eq!(detector.wait_until_blocked().await, RuntimeStall::Blocked);
        let wait_until_resumed =
            timeout_at(Instant::now() + TIMEOUT, detector.wait_until_resumed());
        assert!(wait_until_resumed.await.is_err());
        drop(release);
        assert!(detector.wait_until_resumed().await.unwrap() >= 2 * TIMEOUT);
        runtime.shutdown_background();
    }

    #[tokio::test]
    async fn a_runtime_that_was_shut_down_has_ended() {
        let runtime = Builder::new_multi_thread().build().unwrap();
        let mut detector = detector_of(&runtime);
        runtime.shutdown_background();
        assert_eq!(detector.wait_until_blocked().await, RuntimeStall::Ended);
    }
}
