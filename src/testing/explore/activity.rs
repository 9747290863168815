//! Pure: `Activity`, which decides whether the servers of a run still have work that will end.
//!
//! A plain server can have an interval, or a handler that never returns. Nothing but waiting tells
//! these from slow work. So `quiet` waits long once, and the search remembers what has not ended.

use std::time::Duration;

use noex_core::Pid;
use noex_core::sorted::{SortedMap, SortedSet};

/// The run is quiet when nothing has happened for this long. By then, casts have arrived.
pub(super) const SILENCE: Duration = Duration::from_millis(60);

/// What goes on for this long does not end. A back-off is half as long.
pub(super) const STUCK_TIME: Duration = Duration::from_mins(10);

/// Nor does what happens this often while `quiet` waits, and for at least this long.
const COUNT_MAX: usize = 20_000;
const TIME_MIN: Duration = Duration::from_secs(10);

/// The type of an actor, and what it does.
pub(super) type Action = (String, String);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Endless {
    recurring: SortedSet<Action>,
    hanging: SortedSet<Action>,
}

#[derive(Debug, Default)]
pub(super) struct Activity {
    endless: Endless,
    /// When the last action has happened that is not recurring.
    active_at: Duration,
    /// The plain servers that are in a handler, and since when.
    running: SortedMap<Pid, (Action, Duration)>,
    /// The requests of mocks and of `on_host` that are on their way, and since when.
    requests: SortedMap<usize, (Action, Duration)>,
    /// How many casts of the scenario have not begun.
    asked: SortedMap<Action, usize>,
    /// For how long `quiet` has waited for nothing else, and when it has last looked.
    waited: Duration,
    looked_at: Duration,
    /// How often each action has happened while `quiet` waits, and when last.
    seen: SortedMap<Action, (usize, Duration)>,
}

impl Activity {
    pub(super) fn new(endless: Endless) -> Self {
        Self {
            endless,
            ..Self::default()
        }
    }

    /// Returns the number of the request.
    pub(super) fn begin_request(&mut self, action: Action, now: Duration) -> usize {
        let number = self
            .requests
            .last_key_value()
            .map_or(0, |(last, _)| last + 1);
        self.requests.insert(number, (action, now));
        number
    }

    pub(super) fn end_request(&mut self, number: usize, now: Duration) {
        if let Some((action, _)) = self.requests.remove(&number) {
            self.add(action, now);
        }
    }

    pub(super) fn add(&mut self, action: Action, now: Duration) {
        if !self.endless.recurring.contains(&action) {
            self.active_at = now;
            let (count, last) = self.seen.entry(action).or_default();
            *count += 1;
            *last = now;
        }
    }

    /// Lets `quiet` wait for one handler of this kind, even if an interval uses it too.
    pub(super) fn ask(&mut self, action: Action) {
        *self.asked.entry(action).or_default() += 1;
    }

    pub(super) fn begin_handler(&mut self, pid: Pid, mut action: Action, now: Duration) {
        if let Some(count @ 1..) = self.asked.get_mut(&action) {
            // With its number, it never counts as recurring.
            action.1 = format!("{} {count}", action.1);
            *count -= 1;
        }
        self.running.insert(pid, (action, now));
    }

    pub(super) fn end_handler(&mut self, pid: Pid, now: Duration) {
        if let Some((action, _)) = self.running.remove(&pid) {
            self.add(action, now);
        }
    }

    pub(super) fn begin_wait(&mut self, now: Duration) {
        self.waited = Duration::ZERO;
        self.seen.clear();
        self.wait_for_other_work(now);
    }

    pub(super) const fn wait_for_other_work(&mut self, now: Duration) {
        self.looked_at = now;
        self.active_at = now;
    }

    /// `others` are the durable handlers and the requests that run, each with its start.
    pub(super) fn is_busy(&mut self, mut others: Vec<(Action, Duration)>, now: Duration) -> bool {
        others.extend(self.running.values().cloned());
        self.find_endless(&others, now);
        // A handler that recurs can also be the work that the scenario has asked for.
        let is_awaited = |(action, began): &(Action, Duration)| {
            let is_background =
                self.endless.recurring.contains(action) && *began > self.active_at + SILENCE;
            !is_background && !self.endless.hanging.contains(action)
        };
        now < self.active_at + SILENCE || others.iter().any(is_awaited)
    }

    pub(super) fn requests(&self) -> Vec<(Action, Duration)> {
        self.requests.values().cloned().collect()
    }

    pub(super) const fn active_at(&self) -> Duration {
        self.active_at
    }

    pub(super) fn into_endless(self) -> Endless {
        self.endless
    }

    fn find_endless(&mut self, running: &[(Action, Duration)], now: Duration) {
        self.waited += now - self.looked_at;
        self.looked_at = now;
        let waited = self.waited;
        for (action, (count, last)) in &self.seen {
            let is_frequent = *count > COUNT_MAX && waited > TIME_MIN;
            let is_lasting = *count > 2 && waited > STUCK_TIME && now - *last < waited / 2;
            if is_frequent || is_lasting {
                self.endless.recurring.insert(action.clone());
            }
        }
        for (action, began) in running {
            if waited > STUCK_TIME && now - *began > STUCK_TIME {
                self.endless.hanging.insert(action.clone());
            }
        }
    }
}
