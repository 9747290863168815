//! `StopWatch`: waits for a process that is asked to stop, and tells when it is out of time.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::clock::{State, StopClock};
use super::hang_watch::LOOK_INTERVAL;
use super::orphans::is_server;
use super::progress::{Counts, Progress};
use super::remote_stops::{RemoteStop, StopActivity};
use super::standstill::CENSUS_DELAY;
use super::stop_order::ServerType;
use crate::call::deadline_after;
use crate::exit::ExitReason;
use crate::id::Pid;
use crate::inspect::Role;
use crate::mailbox::Info;
use crate::node::{Ended, LocalNode};
use crate::process::AnyProcess;
use crate::sorted::SortedMap;
use crate::stop_budget::{StopBudget, StopMark};
use crate::{EventKind, report};

/// A server that is asked late gets this part of the time left for its messages, but at least
/// [`LATE_BACKLOG_MIN`].
const LATE_BACKLOG_PARTS: u32 = 16;
const LATE_BACKLOG_MIN: Duration = Duration::from_millis(10);

/// A late server without a parent gets at most this part of the time that is left for all servers.
const LATE_ROOT_PARTS: u32 = 4;

/// When a process that is asked to stop is out of time.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "one for each graceful `Shutdown`")]
pub enum StopRule {
    /// Once it makes no progress.
    Progress,
    /// This long after the request.
    Within(Duration),
    Unlimited,
}

/// Watches one stop. While it exists, the process that waits for this stop makes progress itself.
#[doc(hidden)]
pub struct StopWatch {
    node: LocalNode,
    clock: Arc<StopClock>,
    waiter: Option<Pid>,
    pid: Pid,
    /// `None` once the process has ended.
    ended: Option<Ended>,
    rule: StopRule,
    asked: Instant,
    progress: Progress,
    /// How many messages the latest successor has to handle.
    inherited: Option<u64>,
    /// When it last made progress.
    since: Instant,
    /// When it is out of time, because it hangs beside another server.
    shared_end: Option<Instant>,
    /// The time for its `terminate`, if other servers of its tree have hung.
    terminate_timeout: Option<Duration>,
    /// The linked children that it may be waiting for.
    children: SortedMap<Pid, Progress>,
    /// For a process that the node waits for: the least time that the node gives it.
    root_time: Option<Duration>,
    /// Replaces the patience of the node.
    patience: Option<Duration>,
    deadline: Option<Instant>,
    is_hurried: bool,
    /// Whether its progress is also that of the node.
    is_part_of_stop: bool,
}

impl LocalNode {
    /// Begins to watch `pid`, for which `waiter` waits. Call this just before asking `pid` to stop.
    #[doc(hidden)]
    #[must_use]
    pub fn watch_stop(&self, waiter: Option<Pid>, pid: Pid, rule: StopRule) -> StopWatch {
        let counts = self.process(pid).map(|process| counts_of(&*process));
        let counts = counts.unwrap_or_default();
        let now = Instant::now();
        let clock = self.stop_clock();

        let mut state = clock.state.lock();
        if let Some(waiter) = waiter {
            *state.waiters.entry(waiter).or_default() += 1;
            if pid.creation() != self.creation() {
                state.remote_stops.insert(pid, RemoteStop::default());
            }
        }
        let patience = state.budget.patience();
        let standstill = &state.standstill;
        let shared_end = standstill.end_of(pid, counts.taken, patience, now.into_std());
        let last_serial = state.last_serial;
        drop(state);

        StopWatch {
            node: self.clone(),
            clock,
            waiter,
            pid,
            ended: Some(self.ended(pid)),
            rule,
            asked: now,
            progress: Progress::new(counts),
            inherited: None,
            since: now,
            shared_end: shared_end
                .filter(|_| counts.is_handling)
                .map(Instant::from_std),
            terminate_timeout: None,
            children: SortedMap::new(),
            root_time: None,
            patience: None,
            deadline: None,
            is_hurried: false,
            is_part_of_stop: last_serial.is_none_or(|last| self.is_part_of_stop(waiter, pid, last)),
        }
    }

    /// Returns `false` for a process that is newer than the stop of the node, below an older one that
    /// keeps running. That one could start and stop such processes for ever.
    fn is_part_of_stop(&self, waiter: Option<Pid>, pid: Pid, last_serial: u64) -> bool {
        let is_old = |pid: Pid| pid.creation() == self.creation() && pid.serial() <= last_serial;
        if is_old(pid) {
            return true;
        }
        let parent = waiter.or_else(|| self.parent_of(pid));
        let old =
            std::iter::successors(parent, |pid| self.parent_of(*pid)).find(|pid| is_old(*pid));
        old.and_then(|pid| self.process(pid)).is_none_or(|process| {
            let mailbox = process.mailbox();
            mailbox.header.is_stop_queued()
                || mailbox.is_stopping_owned()
                || mailbox.has_lost_parent()
        })
    }

    /// Returns the servers in a handler that may be asked to stop after `pid`, with their counts.
    fn busy_servers(&self, pid: Pid) -> Vec<(Pid, u64)> {
        let processes = if self.is_draining() {
            self.live_processes().collect()
        } else {
            let line = std::iter::successors(Some(pid), |pid| self.parent_of(*pid));
            let top = line.filter(|pid| self.is_alive(*pid)).last();
            self.linked_descendants(top.unwrap_or(pid))
        };
        let mut busy = Vec::new();
        for process in processes {
            let mailbox = process.mailbox();
            if is_server(&*process) && mailbox.header.last_kind.is_handling() {
                busy.push((process.pid(), mailbox.watch_progress()));
            }
        }
        busy
    }
}

impl StopWatch {
    /// Makes this a stop that has to leave time for the older servers of a stopping node. It still
    /// gets `time`, if that much is left.
    #[must_use]
    pub const fn of_root(mut self, time: Duration) -> Self {
        self.root_time = Some(time);
        self
    }

    /// Gives the process `patience` instead of that of the node.
    pub(crate) const fn with_patience(mut self, patience: Duration) -> Self {
        self.patience = Some(patience);
        self
    }

    pub(super) const fn until(mut self, deadline: Instant) -> Self {
        self.deadline = Some(deadline);
        self
    }

    /// Lets the server handle all of its messages, because no other server waits for it.
    pub(super) const fn unhurried(mut self) -> Self {
        self.is_hurried = true;
        self
    }

    /// Returns the process that is watched.
    #[must_use]
    pub const fn pid(&self) -> Pid {
        self.pid
    }

    /// Records that the process has failed, and has left its mailbox to `successor`. Returns `true` if
    /// that should start. Each one handles a message, so later messages can't prolong the stop.
    pub fn pass_on(&mut self, successor: Pid) -> bool {
        let successor = self.node.process(successor);
        let queued = successor.map_or(0, |process| process.mailbox().len() as u64);
        let most = self.inherited.map(|earlier| earlier.saturating_sub(1));
        let inherited = queued.min(most.unwrap_or(queued));
        self.inherited = Some(inherited);
        inherited > 0
    }

    /// Continues with `pid`, which has inherited the mailbox. A fixed limit is for all processes.
    pub fn follow(&mut self, pid: Pid) {
        self.pid = pid;
        self.ended = Some(self.node.ended(pid));
        self.progress = Progress::new(Counts {
            queued: self.inherited.unwrap_or(0),
            ..Counts::default()
        });
        self.is_hurried = false;
        self.terminate_timeout = None;
        self.note_progress(Instant::now());
    }

    /// Waits until the process has ended, or returns `false` once it is out of time.
    ///
    /// # Cancel safety
    /// A later call continues the wait.
    pub async fn ends_in_time(&mut self) -> bool {
        let mut look_at = self.first_look();
        while !self.ends_by(look_at).await {
            match self.look(Instant::now()) {
                Some(next) => look_at = next,
                None => return false,
            }
        }
        true
    }

    /// Waits for all of these processes at once, and calls `on_overdue` for each that is out of time.
    pub async fn wait_for_all(mut watches: Vec<Self>, on_overdue: &mut (dyn FnMut(Pid) + Send)) {
        // The last one is awaited first.
        watches.reverse();
        let mut look_at = watches.iter().map(Self::first_look).min();
        while let (Some(watch), Some(time)) = (watches.last_mut(), look_at) {
            let _wait = watch.node.note_wait_for(watch.pid);
            if watch.ends_by(time).await {
                watches.pop();
                continue;
            }

            let now = Instant::now();
            let mut next_look = now + LOOK_INTERVAL;
            let mut running = Vec::new();
            while let Some(mut watch) = watches.pop() {
                match watch.look(now) {
                    Some(next) => {
                        next_look = next_look.min(next);
                        running.push(watch);
                    }
                    None if watch.ends_by(now).await => {}
                    None => on_overdue(watch.pid),
                }
            }
            running.reverse();
            watches = running;
            look_at = Some(next_look);
        }
    }

    /// Waits until `time`, and returns what the process has done since the last call, unless it has ended.
    pub(super) async fn activity_at(&mut self, time: Instant) -> Option<StopActivity> {
        if self.ends_by(time).await {
            return None;
        }
        let process = self.node.process(self.pid)?;
        let has_advanced = self.progress.advance(process.mailbox().watch_progress());
        Some(if has_advanced || self.have_children_advanced() {
            StopActivity::Working
        } else if self.waits_for_children(&*process) {
            StopActivity::Waiting
        } else {
            StopActivity::Stalled
        })
    }

    /// Most processes end before this time, and are never looked at.
    fn first_look(&self) -> Instant {
        let soon = Instant::now() + LATE_BACKLOG_MIN;
        let end = self.end(&self.clock.state.lock());
        end.map_or(soon, |end| end.min(soon))
    }

    async fn ends_by(&mut self, time: Instant) -> bool {
        if let Some(ended) = &mut self.ended {
            let Ok(reason) = timeout_at(time, ended).await else {
                return false;
            };
            self.ended = None;
            let now = Instant::now();
            if reason == ExitReason::Killed {
                // The time until a kill was no work.
                self.since = now;
            }
            self.note_progress(now);
        }
        true
    }

    fn note_progress(&mut self, now: Instant) {
        if self.is_part_of_stop {
            self.clock.state.lock().note_progress(self.since, now);
        }
        self.since = now;
        self.shared_end = None;
    }

    /// Returns when to look again, or `None` if the process is out of time.
    pub(super) fn look(&mut self, now: Instant) -> Option<Instant> {
        let mut server = None;
        if let Some(process) = self.node.process(self.pid) {
            server = process.origin().process_type().server_type();
            self.look_at_work(&*process, now);
            self.hurry_if_late(&*process, now);
            self.limit_terminate(server);
        }
        if self.rule == StopRule::Progress && now - self.since >= CENSUS_DELAY {
            self.take_census(now);
        }

        let mut state = self.clock.state.lock();
        let remote = state.remote_stops.get_mut(&self.pid);
        let is_remote = remote.is_some();
        let has_waited = remote.is_some_and(|stop| std::mem::take(&mut stop.has_waited));
        if state.reports.remove(&self.pid) {
            // Such a process can't skip its messages, so it is killed instead. A remote child first
            // gets as much time as one that doesn't report.
            let is_late = self.hurry_time(&state).is_some_and(|time| time <= now);
            let is_spared = is_remote && now - self.asked < StopBudget::DIRECT.patience();
            if is_late && !is_spared && self.rule == StopRule::Progress {
                return None;
            }
            if self.is_part_of_stop {
                state.note_progress(self.since, now);
            }
            self.since = now;
        } else if has_waited {
            self.since = now;
        }
        if self.is_part_of_stop
            && matches!(self.rule, StopRule::Within(limit) if limit < Duration::MAX)
        {
            // The program has granted this time, so a lifted deadline must not take it away.
            state.note_progress(self.asked, now);
        }
        let end = self.end(&state);
        drop(state);

        let next = now + LOOK_INTERVAL;
        match end {
            Some(end) if end <= now => {
                self.note_hang(server, now);
                None
            }
            Some(end) => Some(end.min(next)),
            None => Some(next),
        }
    }

    fn note_hang(&self, server: ServerType, now: Instant) {
        let top = self.top();
        let mut state = self.clock.state.lock();
        if self.shared_end.is_none() {
            state.standstill.note_hang(now.into_std());
        }
        let is_node_stopping = state.time_of(StopMark::Trees).is_some();
        if is_node_stopping && self.is_part_of_stop && self.rule == StopRule::Progress {
            let hung = state.hung.entry(top).or_default();
            hung.record(server, self.since.into_std(), now.into_std());
            // Its tree is not stalled, and continues with the older servers.
            state.note_progress(now, now);
        }
    }

    fn limit_terminate(&mut self, server: ServerType) {
        if self.terminate_timeout.is_some() || !self.progress.is_terminating() {
            return;
        }
        let top = self.top();
        let state = self.clock.state.lock();
        if let Some(hung) = state.hung.get(&top)
            && let Some(end) = state.time_of(StopMark::Trees)
        {
            let left = end.duration_since(self.since);
            let patience = state.budget.patience();
            self.terminate_timeout = Some(hung.terminate_timeout(server, patience, left));
        }
    }

    /// Returns the topmost process of the tree on this node.
    fn top(&self) -> Pid {
        let first = self.waiter.unwrap_or(self.pid);
        let line = std::iter::successors(Some(first), |pid| self.node.parent_of(*pid));
        let alive = line.take_while(|pid| self.node.is_alive(*pid));
        alive.last().unwrap_or(first)
    }

    fn look_at_work(&mut self, process: &dyn AnyProcess, now: Instant) {
        if self.progress.advance(process.mailbox().watch_progress()) {
            self.note_progress(now);
        } else if self.waits_for_children(process) {
            // Their own watches tell the node whether they make progress.
            self.since = now;
            self.shared_end = None;
        } else if self.have_children_advanced() {
            self.note_progress(now);
        }
    }

    fn waits_for_children(&self, process: &dyn AnyProcess) -> bool {
        let state = self.clock.state.lock();
        let is_waiter = state.waiters.contains_key(&process.pid());
        drop(state);
        is_waiter || process.mailbox().is_stopping_owned() || process.role() == Role::Host
    }

    /// Looks at the linked children that the process stops with its own code.
    fn have_children_advanced(&mut self) -> bool {
        let mut before = std::mem::take(&mut self.children);
        let mut has_advanced = false;
        for child in self.node.linked_descendants(self.pid) {
            if child.mailbox().header.is_stop_queued() {
                let counts = counts_of(&*child);
                let known = before.remove(&child.pid());
                let mut progress = known.unwrap_or_else(|| Progress::new(counts));
                has_advanced |= progress.advance(counts.taken);
                self.children.insert(child.pid(), progress);
            }
        }
        has_advanced || !before.is_empty()
    }

    fn take_census(&self, now: Instant) {
        let now = now.into_std();
        if self.clock.state.lock().standstill.begin_census(now) {
            let busy = self.node.busy_servers(self.pid);
            self.clock.state.lock().standstill.record(busy, now);
        }
    }

    /// Lets a server skip the rest of its messages, once the deadline of its node requires that.
    /// It then still runs `terminate`, and so do the older servers.
    fn hurry_if_late(&mut self, process: &dyn AnyProcess, now: Instant) {
        if self.is_hurried || self.rule != StopRule::Progress || self.progress.left() == 0 {
            return;
        }
        let time = self.hurry_time(&self.clock.state.lock());
        if time.is_none_or(|time| now < time) {
            return;
        }

        self.is_hurried = true;
        let parent = process.parent().and_then(|pid| self.node.process(pid));
        let is_hosted = parent.is_some_and(|parent| parent.role() == Role::Host);
        // One item is the request to stop.
        let unhandled = process.mailbox().len().saturating_sub(1);
        if is_hosted || unhandled == 0 || !is_program_server(process) {
            return;
        }
        let server = process.origin().process_type().server_type();
        report!(
            warn, self.node, EventKind::UncleanStop, pid = %self.pid, server?,
            "server did not stop in time: it skips its remaining messages; NOEX_STOP_TIMEOUT gives \
             it more time"
        );
        self.node.count_overdue_kills(1);
        let reason = if process.has_remote_parent() {
            ExitReason::node_stopping()
        } else {
            ExitReason::Shutdown
        };
        process.post_urgent(Info::Stop(reason));
    }

    fn hurry_time(&self, state: &State) -> Option<Instant> {
        let left = state.time_of(StopMark::Trees)?.duration_since(self.asked);
        let share = (left / LATE_BACKLOG_PARTS).max(LATE_BACKLOG_MIN);
        let most = state.time_of(StopMark::Servers)?.duration_since(self.asked) / LATE_ROOT_PARTS;
        let own = self.asked + self.root_time.map_or(share, |time| time.min(most));
        Some(state.time_of(StopMark::Backlogs)?.max(own))
    }

    /// Returns when the process is out of time, unless it makes progress before.
    fn end(&self, state: &State) -> Option<Instant> {
        let patience = self.patience.unwrap_or_else(|| state.budget.patience());
        let limit = self.terminate_timeout.unwrap_or(patience);
        let by_rule = match self.rule {
            StopRule::Progress => self.shared_end.or_else(|| self.since.checked_add(limit)),
            StopRule::Within(limit) => self.asked.checked_add(limit),
            StopRule::Unlimited => None,
        };
        let ends = [by_rule, self.deadline, self.end_of_root(state, patience)];
        ends.into_iter().flatten().min()
    }

    /// A tree that makes no progress anywhere leaves more time for the older servers.
    fn end_of_root(&self, state: &State, patience: Duration) -> Option<Instant> {
        let own = self.asked + self.root_time?;
        let last_progress = state.last_progress.unwrap_or(self.asked);
        let stalled = deadline_after(last_progress, patience);
        let end = stalled.clamp(
            state.time_of(StopMark::Backlogs)?,
            state.time_of(StopMark::Trees)?,
        );
        Some(end.max(own).min(state.time_of(StopMark::Servers)?))
    }
}

impl Drop for StopWatch {
    fn drop(&mut self) {
        let Some(waiter) = self.waiter else {
            return;
        };
        let mut state = self.clock.state.lock();
        state.reports.remove(&self.pid);
        state.remote_stops.remove(&self.pid);
        let waiters = &mut state.waiters;
        match waiters.get_mut(&waiter) {
            Some(count) if *count > 1 => *count -= 1,
            Some(_) | None => {
                waiters.remove(&waiter);
            }
        }
    }
}

impl fmt::Debug for StopWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("StopWatch").field(&self.pid).finish()
    }
}

/// Reads the counts of `process`, which keeps them exact from now on.
pub(super) fn counts_of(process: &dyn AnyProcess) -> Counts {
    let mailbox = process.mailbox();
    mailbox.watch_progress();
    let info = mailbox.info();
    Counts {
        taken: info.handled,
        queued: info.len as u64,
        is_handling: mailbox.header.last_kind.is_handling(),
    }
}

/// Returns `true` for a server that is not a supervisor or a host.
pub(super) fn is_program_server(process: &dyn AnyProcess) -> bool {
    is_server(process) && !process.role().stops_children()
}
