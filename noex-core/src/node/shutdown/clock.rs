//! `StopClock`: the deadline of a stopping node, and what its `StopWatch`es share.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::hung_servers::HungServers;
use super::remote_stops::RemoteStop;
use super::standstill::Standstill;
use crate::id::Pid;
use crate::node::LocalNode;
use crate::sorted::{SortedMap, SortedSet};
use crate::stop_budget::{StopBudget, StopMark};

#[derive(Default)]
pub(super) struct StopClock {
    pub(super) state: Mutex<State>,
    begun: Notify,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) budget: StopBudget,
    is_planned: bool,
    /// From when the budget counts. `None` until the node stops.
    origin: Option<Instant>,
    /// The same for the marks of hosts. Other servers only pause this clock of a lifted stop while they
    /// work, or else the end of each server would give a hung entity all of its time again.
    hosts_origin: Option<Instant>,
    /// The serial number of the newest process when the node began to stop.
    pub(super) last_serial: Option<u64>,
    pub(super) last_progress: Option<Instant>,
    /// The processes that wait for the stop of their children, each with the number of these.
    pub(super) waiters: SortedMap<Pid, usize>,
    /// The children that have reported progress since their watch has last looked.
    pub(super) reports: SortedSet<Pid>,
    pub(super) remote_stops: SortedMap<Pid, RemoteStop>,
    pub(super) standstill: Standstill,
    /// By the topmost process of their tree.
    pub(super) hung: SortedMap<Pid, HungServers>,
}

impl State {
    pub(super) fn time_of(&self, mark: StopMark) -> Option<Instant> {
        let origin = if mark.is_for_hosts() {
            self.hosts_origin
        } else {
            self.origin
        };
        Some(origin? + self.budget.time_of(mark))
    }

    /// Records that a server has got further, with work that began at the time `since`.
    pub(super) fn note_progress(&mut self, since: Instant, now: Instant) {
        let worked = now - self.last_progress.map_or(since, |last| last.max(since));
        self.last_progress = Some(now);
        if self.budget.is_lifted()
            && let Some(hosts_origin) = self.hosts_origin
        {
            self.origin = self.origin.max(Some(now));
            self.hosts_origin = Some(now.min(hosts_origin + worked));
        }
    }

    /// Lets all marks of a lifted stop count from `now`.
    fn restart(&mut self, now: Instant) {
        self.note_progress(now, now);
        self.hosts_origin = self.origin;
    }
}

impl LocalNode {
    pub(super) fn stop_clock(&self) -> Arc<StopClock> {
        self.extension_or_default()
    }

    /// Sets the budget for a stop that begins later. Its patience applies from now on.
    #[doc(hidden)]
    pub fn plan_stop(&self, budget: StopBudget) {
        let clock = self.stop_clock();
        let mut state = clock.state.lock();
        state.budget = budget;
        state.is_planned = true;
    }

    /// Returns the budget of the current or the planned stop.
    #[doc(hidden)]
    #[must_use]
    pub fn stop_budget(&self) -> StopBudget {
        self.stop_clock().state.lock().budget
    }

    /// Returns the patience of the stop, if one is planned or has begun.
    pub(crate) fn planned_patience(&self) -> Option<Duration> {
        let clock = self.stop_clock();
        let state = clock.state.lock();
        (state.is_planned || state.origin.is_some()).then(|| state.budget.patience())
    }

    /// Starts the clock, with the [planned](Self::plan_stop) budget that counts from `asked`.
    #[doc(hidden)]
    pub fn begin_stop(&self, asked: Instant) {
        let clock = self.stop_clock();
        let mut state = clock.state.lock();
        state.origin = Some(asked);
        state.hosts_origin = Some(asked);
        state.last_serial = Some(self.last_serial());
        drop(state);
        clock.begun.notify_waiters();
    }

    /// Gives a lifted stop a fixed deadline, which counts from now.
    #[doc(hidden)]
    pub fn fix_stop_deadline(&self) {
        let clock = self.stop_clock();
        let mut state = clock.state.lock();
        state.restart(Instant::now());
        state.budget = state.budget.fixed();
    }

    /// Records that work from before the stop has finished. This postpones a lifted deadline.
    #[doc(hidden)]
    pub fn note_stop_progress(&self) {
        self.stop_clock().state.lock().restart(Instant::now());
    }

    /// Records the progress of a stopping child that has taken its messages out of its mailbox.
    #[doc(hidden)]
    pub fn note_progress_of(&self, child: Pid) {
        let parent = self.parent_of(child);
        let clock = self.stop_clock();
        let mut state = clock.state.lock();
        if parent.is_some_and(|parent| state.waiters.contains_key(&parent)) {
            state.reports.insert(child);
        }
    }

    /// Returns the time of `mark`, or `None` if the node does not stop. It can still become later.
    #[doc(hidden)]
    #[must_use]
    pub fn stop_time(&self, mark: StopMark) -> Option<Instant> {
        self.stop_clock().state.lock().time_of(mark)
    }

    /// Returns the time until `mark`, or zero if the node does not stop.
    #[doc(hidden)]
    #[must_use]
    pub fn stop_time_left(&self, mark: StopMark) -> Duration {
        let time = self.stop_time(mark);
        time.map_or(Duration::ZERO, |time| time.duration_since(Instant::now()))
    }

    /// Waits until the node stops, and has reached `mark`.
    ///
    /// # Cancel safety
    /// Dropping the future has no effect.
    #[doc(hidden)]
    pub async fn until_stop_time(&self, mark: StopMark) {
        let clock = self.stop_clock();
        loop {
            let begun = clock.begun.notified();
            let time = clock.state.lock().time_of(mark);
            match time {
                None => begun.await,
                Some(time) if time <= Instant::now() => return,
                Some(time) => sleep_until(time).await,
            }
        }
    }
}
