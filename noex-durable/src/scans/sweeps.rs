//! Pure: `Sweeps`, which decides what is read beside a pass that is busy with a backlog.
//!
//! A *sweep* lists the rows that are due in a range of time. Its cost depends only on the rows in
//! that range, so a sweep over the last second is fast however many older rows wait.
//!
//! Without sweeps, a long pass would also delay the timers of running entities, which don't
//! remember distant timers. Keeping the next timer in memory would cost a read at each start.
//! Alarms need no sweeps, because a running server knows its alarm from its state.

use std::collections::VecDeque;
use std::mem;
use std::ops::Range;
use std::time::Duration;

use noex_core::sorted::sort;

use crate::backend::StoredTime;
use crate::backend::auxiliary::NextAttempt;
use crate::backend::auxiliary_tables::DueMessage;
use crate::leases::LEAD_TIME;

/// While this many sweeps are unfinished, none is added. The next one then has a longer range.
const SWEEPS_MAX: usize = 64;

/// A sweep that is repeated rests for one round for each this many pages that it has read.
const PAGES_PER_ROUND: usize = 10;

/// The resolution of stored times.
const TICK: Duration = Duration::from_millis(1);

#[derive(Debug)]
pub(super) struct Sweeps {
    /// They read one page each in turn, and new ones go first.
    active: VecDeque<Sweep>,
    resting: Vec<Sweep>,
    /// The time of the last round that has added sweeps.
    swept: StoredTime,
}

#[derive(Debug, Clone)]
pub(super) struct Sweep {
    pub(super) scope: Scope,
    pub(super) dues: Range<StoredTime>,
    /// The last row of the previous page.
    pub(super) after: Option<DueMessage>,
    /// The pages that it has read, and not yet rested for.
    pages: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// The rows that have come within the lead time since the last round.
    Upcoming,
    /// The rows that have fallen due since the last round.
    Recent,
    /// The rows that wait for no time, such as messages without a wake-up. It is repeated.
    Untimed,
    /// All overdue rows. This sweep is repeated.
    Overdue,
}

impl Sweeps {
    /// Creates the sweeps of a kind whose servers were last woken on time at `swept`.
    pub(super) fn new(swept: StoredTime) -> Self {
        let first_time = NextAttempt::HASTENED.time() + TICK;
        Self {
            active: VecDeque::new(),
            resting: vec![
                Sweep::new(Scope::Untimed, StoredTime::ZERO..first_time),
                Sweep::new(Scope::Overdue, first_time..swept),
            ],
            swept,
        }
    }

    pub(super) fn begin_round(&mut self, now: StoredTime) {
        for mut sweep in mem::take(&mut self.resting) {
            sweep.pages = sweep.pages.saturating_sub(PAGES_PER_ROUND);
            if sweep.pages > 0 {
                self.resting.push(sweep);
                continue;
            }
            if sweep.scope == Scope::Overdue {
                sweep.dues.end = self.swept;
            }
            self.active.push_back(sweep);
        }

        if self.active.len() < SWEEPS_MAX {
            let last = mem::replace(&mut self.swept, now);
            self.add(Sweep::new(
                Scope::Upcoming,
                last + LEAD_TIME..now + LEAD_TIME,
            ));
            self.add(Sweep::new(Scope::Recent, last..now));
        }
    }

    /// Handles a page of the [current](Self::current) sweep, which was read with this `limit`.
    pub(super) fn handle_page(&mut self, page: &[DueMessage], limit: usize) {
        let mut sweep = self.active.pop_front().expect("the page has a sweep");
        let is_repeated = matches!(sweep.scope, Scope::Untimed | Scope::Overdue);
        sweep.pages += 1;
        if page.len() < limit {
            if is_repeated {
                sweep.after = None;
                self.resting.push(sweep);
            }
            return;
        }

        sweep.after = page.last().cloned();
        // The rows just before and after a burst must not wait until all of it is read.
        if !is_repeated
            && self.active.len() < SWEEPS_MAX
            && let Some(burst) = time_of_most(page)
        {
            let whole = mem::replace(&mut sweep.dues, burst..burst + TICK);
            for dues in [sweep.dues.end..whole.end, whole.start..burst] {
                self.add(Sweep {
                    dues,
                    ..sweep.clone()
                });
            }
        }
        self.active.push_back(sweep);
    }

    /// Returns the sweep that reads the next page, or `None` if the round is complete.
    pub(super) fn current(&self) -> Option<&Sweep> {
        self.active.front()
    }

    fn add(&mut self, sweep: Sweep) {
        if !sweep.dues.is_empty() {
            self.active.push_front(sweep);
        }
    }
}

impl Sweep {
    const fn new(scope: Scope, dues: Range<StoredTime>) -> Self {
        Self {
            scope,
            dues,
            after: None,
            pages: 0,
        }
    }

    /// Returns the last time in its range.
    pub(super) const fn due_by(&self) -> StoredTime {
        StoredTime::from_millis(self.dues.end.as_millis().saturating_sub(1))
    }
}

/// Returns the time at which more than half of the rows are due, if there is one.
fn time_of_most(page: &[DueMessage]) -> Option<StoredTime> {
    let mut times = Vec::from_iter(page.iter().map(|row| row.due.time()));
    sort(&mut times);
    let median = *times.get(times.len() / 2)?;
    let count = times.iter().filter(|time| **time == median).count();
    if 2 * count > times.len() {
        Some(median)
    } else {
        None
    }
}
