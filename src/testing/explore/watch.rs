//! `quiet`, and `Watch`, which decides when all work is done, and when it never will be.
//!
//! A scenario that does nothing but wait for 100,000 clock jumps may be stuck, or just in a long
//! sleep. To find out which, `explore` advances the clock by years. If the scenario wakes up, the
//! run is repeated with a higher limit.

use std::sync::atomic::Ordering;
use std::time::Duration;

use noex_core::sorted::SortedMap;
use noex_durable::MessageSource;
use noex_durable::backend::Key;
use noex_durable::backend::auxiliary::{Message, MessageId};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::activity::{SILENCE, STUCK_TIME};
use super::blind::Used;
use super::director::Director;
use super::durable_work::RunningHandler;
use super::outages::RECOVERY_TIME;
use super::plan::TIME_MAX;
use super::report::{Cost, End};
use super::servers::disturb_hosts;
use super::state::State;
use super::words::{function_of, row_of, span};
use crate::simulated_store::Work;
use crate::testing::{TestCluster, delivered};

/// The limits for the time between two looks at the store.
const INTERVAL_MIN: Duration = Duration::from_millis(30);
const INTERVAL_MAX: Duration = Duration::from_hours(24);

/// By then, `fail_on_deadlock` has ended a deadlock.
const DEADLOCK_TIME: Duration = Duration::from_secs(1);

/// A scenario is stuck if the clock has jumped this often while it has only waited, or if this many
/// of its calls have failed in a row. Both are counts, so a slow machine changes nothing.
pub(super) const TICKS_MAX: usize = 100_000;
const FAILED_CALLS_MAX: usize = 100;

/// A scenario may be waiting for a durable timer that rings within this time.
const HORIZON: Duration = Duration::from_hours(24);

/// A search that only knows durable servers is this many times as patient, so that it fails no test
/// that has passed in an earlier release.
const PATIENCE: u32 = 10;

/// The limit of events in the run without faults, and how many more another run may have than five
/// times those of that run.
const EVENTS_MAX: usize = 100_000;
const EXTRA_EVENTS: usize = 2_000;

/// How much longer than twice the run without faults another one may take after its faults. A job
/// can fail for a day.
const EXTRA_TIME: Duration = Duration::from_hours(72);

/// The same for the time without rest during faults. It is what costs processor time.
const EXTRA_AWAKE_TIME: Duration = Duration::from_mins(15);

/// Waits until all pending work is done. This covers messages, due timers, jobs and their results,
/// running handlers, and mock [requests](super::request). Call this function before a test scenario
/// makes its assertions.
///
/// <span class="stab portability">Requires the `testing` feature</span>
///
/// In [`explore`](super::explore), faults are still injected during the wait, and this function
/// also waits out any delays that they cause. No faults are injected after the scenario's last call
/// to `quiet`. Outside of `explore`, this function is the same as [`delivered`].
///
/// This function does not wait for tasks, non-durable timers, or timers that are not due yet. To
/// wait for those, use a sleep. If the test injects faults into [all
/// servers](super::Explore::faults), this function also waits for the handlers of non-durable
/// servers. The exception is handlers that keep running for ten minutes, such as those driven by an
/// interval.
///
/// # Panics
/// Outside of `explore`, this function panics in the same cases as `delivered`. Inside `explore`,
/// it fails the run instead of panicking. That happens if a message or a job is parked, or if the
/// work does not finish.
pub async fn quiet() {
    let Some(director) = Director::current() else {
        return delivered().await;
    };
    let (tx, rx) = oneshot::channel();
    director.during_run(|state| {
        state.timeline.add_moment(state.now());
        state.timeline.handle_change(state.now());
        state.quiets.add(tx);
        state.activity.begin_wait(state.now());
        if state.tells_all() {
            disturb_hosts(state);
        }
    });
    director.kill_struck_servers();
    // Before the scenario has begun, there is nothing to wait for.
    let _is_early = rx.await;
}

pub(super) struct Watch<'a> {
    director: &'a Director,
    net: &'a TestCluster,
    /// The cost of the run without faults, unless this is that run.
    usual: Option<Cost>,
    /// The first message or timer of each server, with its failures, and since when it is that.
    fronts: SortedMap<Key, (Option<(MessageId, u32)>, Duration)>,
    /// The events during faults, which count towards no limit.
    excused: usize,
    events: usize,
    /// The ticks at the last event.
    ticks: usize,
    ticks_max: usize,
}

impl<'a> Watch<'a> {
    pub(super) const fn new(
        director: &'a Director,
        net: &'a TestCluster,
        usual: Option<Cost>,
        ticks_max: usize,
    ) -> Self {
        Self {
            director,
            net,
            usual,
            fronts: SortedMap::new(),
            excused: 0,
            events: 0,
            ticks: 0,
            ticks_max,
        }
    }

    /// Returns the text of a failure if the scenario seems to wait for ever. It may only sleep.
    pub(super) async fn run(mut self) -> String {
        loop {
            // The store calls the director under its own lock, so that one is taken first.
            let work = self.net.store.work();
            let has_delayed_children = self.net.has_delayed_children();
            let (idle, is_quiet) = {
                let state = &mut *self.director.state();
                if has_delayed_children {
                    state.recover_after(RECOVERY_TIME);
                }
                if let Some(text) = self.check_waiting(state, &work) {
                    return text;
                }
                self.check_limits(state, &work);
                self.check_stuck(state, &work);
                let is_quiet = self.check_quiet(state, &work);
                let mut changed_at = state.timeline.changed_at();
                if state.tells_all()
                    && state.quiets.is_awaited()
                    && !is_recovering(state)
                    && work.is_empty()
                {
                    changed_at = changed_at.max(state.activity.active_at());
                }
                (state.now() - changed_at, is_quiet)
            };
            if is_quiet {
                self.net.store.end_delays();
            }

            sleep(INTERVAL_MIN).await;
            let pause = (idle / 4).min(INTERVAL_MAX);
            let _either = timeout(pause, self.director.changed.notified()).await;
        }
    }

    /// Ends the waits of `quiet` if all work is done. Returns `true` if the faults have ended.
    fn check_quiet(&self, state: &mut State, work: &[Work]) -> bool {
        let now = state.now();
        if !state.quiets.is_awaited() {
            return false;
        }
        for Work { server, row, .. } in work {
            if let Some(row) = row.as_ref().filter(|row| row.is_parked()) {
                let error = row.cause().unwrap_or("an operator has parked it");
                let what = describe(server, Some(row));
                (self.director).fail("parked", format!("{what} is parked: {error}"));
            }
        }

        if !work.is_empty() || is_recovering(state) {
            state.activity.wait_for_other_work(now);
            return false;
        }
        if is_busy(state) {
            return false;
        }

        state.sight.handle_quiet();
        state.timeline.forget_repeats();
        state.story.add_quiet();
        state.script.handle_quiet();
        let count = state.quiets.release();
        let last = self.usual.map_or(0, |usual| usual.quiets);
        let is_last = last > 0 && count >= last;
        if is_last {
            state.script.end();
        }
        is_last
    }

    fn check_stuck(&mut self, state: &mut State, work: &[Work]) {
        let now = state.now();
        if let Some((text, since)) = &state.stalls.deadlock
            && now > *since + DEADLOCK_TIME
        {
            self.director.fail("deadlock", text.clone());
        }
        for RunningHandler { since, line, .. } in state.durable.handlers.values() {
            if now > *since + STUCK_TIME {
                let line = state.story.line(*line);
                let text = format!("`{}` of {} does not return", line.action, line.who);
                self.director.fail("handler", text);
            }
        }

        let mut fronts = SortedMap::new();
        let mut delayed_lane = None;
        for work in work {
            let row = work.row.as_ref();
            let lane = row.map(|row| (&work.server, row.id.lane()));
            if work.is_delayed || row.is_some_and(|row| row.is_parked()) {
                delayed_lane.clone_from(&lane);
            }
            let is_excused = lane.is_some() && lane == delayed_lane;
            if is_excused || row.is_some_and(|row| row.id.is_job()) {
                continue;
            }

            let front = row.map(|row| (row.id.clone(), row.failures));
            let since = match self.fronts.get(&work.server) {
                Some((known, since)) if *known == front => *since,
                Some(_) | None => now,
            };
            if now > since + STUCK_TIME {
                let what = describe(&work.server, row);
                let text = format!("{what} is never handled; does a node host its receiver?");
                self.director.fail("stuck", text);
            }
            fronts.entry(work.server.clone()).or_insert((front, since));
        }
        self.fronts = fronts;
    }

    /// Looks for a scenario that makes no progress, while other timers keep the clock from jumping to
    /// the limit of the run.
    fn check_waiting(&mut self, state: &State, work: &[Work]) -> Option<String> {
        let now = state.now();
        let ticks = self.director.ticks.load(Ordering::Relaxed);
        if cost_of(state, self.net).events != self.events {
            self.ticks = ticks;
        }
        let is_ticking = ticks - self.ticks > self.ticks_max;
        let (began, ends) = state.outages.period();
        if now < ends && ticks - self.ticks > TICKS_MAX && state.tells_all() {
            self.director.end(End::TooLong(now - began));
        }

        let patience = if state.sight.has(Used::DurableServer) && !state.tells_all() {
            PATIENCE
        } else {
            1
        };
        let has_timer = state
            .timeline
            .moments()
            .range(now..now + patience * HORIZON)
            .any(|at| *at > now);
        if now < ends || has_timer || !work.is_empty() || state.quiets.is_awaited() {
            if now >= ends {
                self.ticks = ticks;
            }
            return None;
        }
        if let Some((count, since, last)) = state.stalls.failed_calls()
            && count > FAILED_CALLS_MAX * patience as usize
            && last > since.max(ends) + patience * STUCK_TIME
        {
            let text = format!(
                "all calls of the scenario have failed for {}",
                span(now - since)
            );
            self.director
                .fail("endless", text + &state.stalls.last_error_text());
        }
        is_ticking.then(|| match state.client() {
            Some(_) => format!(
                "the scenario still waits after {}, and only plain timers run",
                span(now)
            ),
            None => "`host` does not return".into(),
        })
    }

    fn check_limits(&mut self, state: &State, work: &[Work]) {
        let cost = cost_of(state, self.net);
        let (began, ends) = state.outages.period();
        if cost.time < ends || state.tells_all() && is_recovering(state) {
            self.excused += cost.events - self.events;
        }
        self.events = cost.events;

        let (events_max, time_max) = match self.usual {
            None => (EVENTS_MAX, TIME_MAX),
            Some(usual) if cost.time < ends && cost.awake > 2 * usual.awake + EXTRA_AWAKE_TIME => {
                self.director.end(End::TooLong(cost.time - began));
                return;
            }
            Some(usual) => (
                5 * usual.events + EXTRA_EVENTS,
                2 * usual.time + ends + EXTRA_TIME,
            ),
        };

        if cost.events - self.excused > events_max || cost.time > time_max {
            let time = span(cost.time);
            let text = match work.first() {
                Some(work) => {
                    let what = describe(&work.server, work.row.as_ref());
                    format!("the work has not ended after {time}: {what} is left")
                }
                None if !state.quiets.is_awaited() => {
                    let error = state.stalls.last_error_text();
                    format!("the scenario still waits after {time}, and no work is left{error}")
                }
                None => format!("the work has not ended after {time}"),
            };
            self.director.fail("endless", text);
        }
    }
}

fn is_recovering(state: &State) -> bool {
    state.outages.is_recovering(state.now()) || state.stalls.deadlock.is_some()
}

/// Returns `true` if a handler or a request runs, or a cast may be on its way.
fn is_busy(state: &mut State) -> bool {
    let now = state.now();
    let mut running = state.activity.requests();
    for handler in state.durable.handlers.values() {
        let line = state.story.line(handler.line);
        running.push((line.who.does(&line.action), handler.since));
    }
    if state.has_all_servers() {
        state.activity.is_busy(running, now)
    } else {
        !running.is_empty() || now < state.timeline.changed_at() + SILENCE
    }
}

pub(super) fn cost_of(state: &State, net: &TestCluster) -> Cost {
    let time = state.now();
    Cost {
        time,
        awake: time.saturating_sub(net.rest.total()),
        events: state.timeline.events(),
        quiets: state.quiets.of_scenario(),
    }
}

fn describe(server: &Key, row: Option<&Message>) -> String {
    let name = format!("{} {:?}", server.kind, server.key);
    match (row, function_of(&server.kind)) {
        (Some(row), Some(function)) => {
            format!("{function} of {}", MessageSource::of(&row.id))
        }
        (Some(row), None) => format!("{} to {name}", row_of(&row.id)),
        (None, _) => format!("the alarm of {name}"),
    }
}
