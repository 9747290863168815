//! How the host and the supervisors of a subtree share its [`Tour`](super::tour::Tour).

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use noex_core::{Creation, LocalNode, Pid};

use super::Subtree;

/// Gets the process of the distributed child, the id of a worker, and its consecutive failures.
type WorkerDown = dyn Fn(&LocalNode, Pid, &str, u32) + Send + Sync;

pub(super) struct OnWorkerDown(Arc<WorkerDown>);

impl fmt::Debug for OnWorkerDown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OnWorkerDown")
    }
}

impl Subtree {
    /// Calls `notify` whenever a worker that is down fails to start again, unless the tree rests
    /// after a tour. `notify` gets the process of the distributed child, the worker's ID, and the
    /// number of its consecutive failures.
    pub fn on_worker_down(
        &self,
        notify: impl Fn(&LocalNode, Pid, &str, u32) + Send + Sync + 'static,
    ) {
        self.0.lock().on_worker_down = Some(OnWorkerDown(Arc::new(notify)));
    }

    /// Records that the tree should try another node, because a worker is down.
    pub fn begin_tour(&self) {
        self.0.lock().tour.begin(now());
    }

    /// Continues the tour of a tree that has arrived from the nodes `tried`, if there are any.
    pub fn continue_tour(&self, node: &LocalNode, tried: Vec<Creation>) {
        self.0.lock().tour.arrived(tried, node.creation(), now());
    }

    /// Records that the tree starts on the node that has tried to give it away at `given_up_at`.
    pub fn came_back(&self, given_up_at: Instant) {
        self.0.lock().tour.came_back(given_up_at, now());
    }

    /// Returns `true` if the next move is the first of a tour.
    #[must_use]
    pub fn is_setting_out(&self) -> bool {
        self.0.lock().tour.is_setting_out(now())
    }

    /// Returns `true` if the tree is starting, and does so without the workers that fail.
    #[must_use]
    pub fn excuses_workers(&self) -> bool {
        self.0.lock().tour.excuses_failed_start(false)
    }

    /// Returns `true` if the start of the tree has got past a failing worker since the last call.
    #[must_use]
    pub fn take_excused_start(&self) -> bool {
        self.0.lock().tour.take_excused_start()
    }

    /// Returns what the next node passes to [`Self::continue_tour`].
    #[must_use]
    pub fn tried_nodes(&self, node: &LocalNode) -> Vec<Creation> {
        let state = self.0.lock();
        state.tour.tried_after_leaving(node.creation(), now())
    }

    pub(super) fn worker_down(&self, node: &LocalNode, root: Pid, worker: &str, failures: u32) {
        let state = self.0.lock();
        let notify = match &state.on_worker_down {
            Some(OnWorkerDown(notify)) if !state.tour.is_resting(now()) => Arc::clone(notify),
            Some(_) | None => return,
        };
        drop(state);
        notify(node, root, worker, failures);
    }

    pub(super) fn excuses_failed_start(&self, runs_as_a_whole: bool) -> bool {
        self.0.lock().tour.excuses_failed_start(runs_as_a_whole)
    }

    pub(super) fn is_moving_on(&self) -> bool {
        self.0.lock().tour.is_moving_on(now())
    }
}

pub(super) fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}
