//! Pure: `Tour`, the search of a tree for a node on which its failing workers start.
//!
//! ```text
//!          a worker is down           the tree is back on a node that it has tried
//!   Off ───────────────────► Trying ──────────────────────────────────────────────► Resting
//!                               ▲                                                      │
//!                               └────────── a worker is down after ten minutes ────────┘
//!
//!   Once all workers have run for 5 s, each phase leads to Off.
//! ```
//!
//! The cause may be the same on all nodes, such as a database that is down. So until its tour is
//! over, a tree starts without the workers that fail, and keeps the others running.

use std::time::Instant;

use noex_core::sorted::SortedSet;
use noex_core::{Creation, Pid};

use crate::outages::{GOOD_RUN, STREAK_MEMORY};

/// What this node knows about the tour of one tree.
#[derive(Debug, Default)]
pub(super) struct Tour {
    phase: Phase,
    /// The nodes that the tree has left during this tour.
    tried: Vec<Creation>,
    /// Whether a worker that is down has asked for a move since the tree started.
    has_asked_to_move: bool,
    is_starting: bool,
    has_excused_start: bool,
    /// The supervisors that have yet to restart a child.
    incomplete: SortedSet<Pid>,
    /// Since when the tree has been running with all its workers.
    complete_since: Option<Instant>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Off,
    Trying,
    Resting {
        until: Instant,
    },
}

impl Tour {
    /// Begins a tour, unless the tree is already trying one node after another.
    pub(super) fn begin(&mut self, now: Instant) {
        if self.phase(now) != Phase::Trying {
            self.phase = Phase::Trying;
            self.tried.clear();
        }
        self.has_asked_to_move = true;
        self.complete_since = None;
    }

    /// Continues on the node `me` the tour of a tree that has left the nodes `tried`.
    pub(super) fn arrived(&mut self, tried: Vec<Creation>, me: Creation, now: Instant) {
        if tried.is_empty() {
            return;
        }
        self.phase = if tried.contains(&me) {
            Phase::Resting {
                until: now + STREAK_MEMORY,
            }
        } else {
            Phase::Trying
        };
        self.tried = tried;
        self.complete_since = None;
    }

    /// Handles the first start after this node has tried to give the tree away at `given_up_at`.
    /// The list of tried nodes is missing if the offer was refused, or if a node on the way has
    /// crashed or doesn't know of tours.
    pub(super) fn came_back(&mut self, given_up_at: Instant, now: Instant) {
        let until = given_up_at + STREAK_MEMORY;
        if self.tried.is_empty() && now < until {
            self.phase = Phase::Resting { until };
            self.complete_since = None;
        }
    }

    pub(super) fn starting(&mut self, now: Instant) {
        self.end_if_recovered(now);
        self.has_asked_to_move = false;
        self.is_starting = true;
        self.has_excused_start = false;
        self.incomplete.clear();
        self.complete_since = None;
    }

    pub(super) const fn note_excused_start(&mut self) {
        self.has_excused_start = true;
    }

    pub(super) const fn take_excused_start(&mut self) -> bool {
        std::mem::replace(&mut self.has_excused_start, false)
    }

    pub(super) fn started(&mut self, now: Instant) {
        self.is_starting = false;
        self.update_complete_since(now);
    }

    /// Records whether `supervisor` runs all the children that it should. Supervisors that have
    /// exited no longer count, because their parents now know of that.
    pub(super) fn set_complete(
        &mut self,
        supervisor: Pid,
        is_complete: bool,
        is_alive: impl Fn(Pid) -> bool,
        now: Instant,
    ) {
        self.end_if_recovered(now);
        self.incomplete.retain(|pid| is_alive(*pid));
        if is_complete {
            self.incomplete.remove(&supervisor);
        } else {
            self.incomplete.insert(supervisor);
        }
        self.update_complete_since(now);
    }

    /// Returns `true` if a supervisor should start although one of its children fails to.
    ///
    /// A tree that only runs as a whole has no healthy worker to keep. It fails on the nodes that
    /// it tries, which gets it back sooner.
    pub(super) const fn excuses_failed_start(&self, runs_as_a_whole: bool) -> bool {
        match self.phase {
            Phase::Off => false,
            Phase::Trying => self.is_starting && !runs_as_a_whole,
            Phase::Resting { .. } => self.is_starting,
        }
    }

    /// Returns `true` if the tree is on a tour, and some of its workers may not have started yet.
    pub(super) fn lacks_workers(&self) -> bool {
        self.phase != Phase::Off && !self.incomplete.is_empty()
    }

    pub(super) fn is_resting(&self, now: Instant) -> bool {
        matches!(self.phase(now), Phase::Resting { until } if now < until)
    }

    /// Returns `true` if the next move is a later one of a tour.
    pub(super) fn is_moving_on(&self, now: Instant) -> bool {
        self.has_asked_to_move && self.phase(now) == Phase::Trying && !self.tried.is_empty()
    }

    /// Returns `true` if the next move is the first of a tour.
    pub(super) fn is_setting_out(&self, now: Instant) -> bool {
        self.phase(now) == Phase::Trying && self.tried.is_empty()
    }

    /// Returns the nodes that the tree has tried once it has left `me`. Without a tour, there are
    /// none.
    pub(super) fn tried_after_leaving(&self, me: Creation, now: Instant) -> Vec<Creation> {
        if self.phase(now) == Phase::Off {
            return Vec::new();
        }
        let mut tried = self.tried.clone();
        if !tried.contains(&me) {
            tried.push(me);
        }
        tried
    }

    fn phase(&self, now: Instant) -> Phase {
        match self.complete_since {
            Some(since) if since + GOOD_RUN <= now => Phase::Off,
            Some(_) | None => self.phase,
        }
    }

    fn end_if_recovered(&mut self, now: Instant) {
        if self.phase(now) == Phase::Off {
            self.phase = Phase::Off;
            self.tried.clear();
        }
    }

    fn update_complete_since(&mut self, now: Instant) {
        if self.is_starting || !self.incomplete.is_empty() {
            self.complete_since = None;
        } else {
            self.complete_since.get_or_insert(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const A: Creation = Creation::from_bits(1);
    const B: Creation = Creation::from_bits(2);
    const SECOND: Duration = Duration::from_secs(1);

    fn supervisor() -> Pid {
        Pid::new(B, 1)
    }

    /// Returns the tour of a tree that has started on `B` without a worker.
    fn on_b(tried: Vec<Creation>) -> (Tour, Instant) {
        let now = tokio::time::Instant::now().into_std();
        let mut tour = Tour::default();
        tour.arrived(tried, B, now);
        tour.starting(now);
        tour.set_complete(supervisor(), false, |_| true, now);
        tour.started(now);
        (tour, now)
    }

    #[test]
    fn a_tree_rests_on_a_node_that_it_has_tried_and_then_begins_a_new_tour() {
        let (mut tour, now) = on_b(vec![B, A]);
        assert!(tour.is_resting(now + STREAK_MEMORY - SECOND));

        let later = now + STREAK_MEMORY;
        assert!(!tour.is_resting(later));
        tour.begin(later);
        assert!(tour.is_setting_out(later));
        assert_eq!(tour.tried_after_leaving(B, later), [B]);
    }

    #[test]
    fn a_tour_ends_once_all_workers_have_run_for_five_seconds() {
        let (mut tour, now) = on_b(vec![A]);
        let at = |seconds| now + SECOND * seconds;
        tour.set_complete(supervisor(), true, |_| true, at(10));
        tour.set_complete(supervisor(), false, |_| true, at(14));
        assert_eq!(tour.tried_after_leaving(B, at(20)), [A, B]);

        tour.set_complete(supervisor(), true, |_| true, at(20));
        tour.set_complete(supervisor(), false, |_| true, at(25));
        assert_eq!(tour.tried_after_leaving(B, at(25)), []);
    }

    #[test]
    fn an_earlier_tour_from_this_node_does_not_cut_a_new_one_short() {
        let (mut tour, now) = on_b(vec![A]);
        tour.came_back(now, now);
        assert!(!tour.is_resting(now));

        let (mut tour, now) = on_b(Vec::new());
        tour.came_back(now, now);
        assert!(tour.is_resting(now));
    }

    #[test]
    fn a_move_only_belongs_to_the_tour_if_a_worker_has_asked_for_it() {
        let (mut tour, now) = on_b(vec![A]);
        assert!(!tour.is_moving_on(now));
        tour.begin(now);
        assert!(tour.is_moving_on(now));
    }

    #[test]
    fn only_the_start_of_a_tree_on_a_tour_is_excused() {
        let (mut tour, now) = on_b(Vec::new());
        tour.starting(now);
        assert!(!tour.excuses_failed_start(false));

        let (mut tour, now) = on_b(vec![A]);
        assert!(!tour.excuses_failed_start(false));
        tour.starting(now);
        assert!(tour.excuses_failed_start(false));
        assert!(!tour.excuses_failed_start(true));
    }
}
