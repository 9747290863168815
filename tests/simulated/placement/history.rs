//! Pure: `RunHistory`, what has happened in a run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use noex::prelude::*;

use crate::plan::Site;

pub(crate) const CHILDREN: usize = 20;

pub(crate) type Part = BTreeSet<Site>;

/// All times are measured from the start of the run.
#[derive(Debug, Default)]
pub(crate) struct RunHistory {
    /// All copies of all children, in the order of their starts.
    pub(crate) copies: Vec<Copy>,
    /// The parts of the cluster, from each time on. A site is in no part while it is frozen, or has
    /// no supervisor.
    pub(crate) parts: BTreeMap<Duration, Vec<Part>>,
    /// When faults began or ended.
    pub(crate) faults: BTreeSet<Duration>,
    /// When nodes began to stop.
    pub(crate) stops: Vec<(Duration, Site)>,
    /// The holder of each child's name at the end, as each node knows it.
    pub(crate) holders: BTreeMap<Site, Vec<Option<Pid>>>,
    pub(crate) end: Duration,
}

#[derive(Debug)]
pub(crate) struct Copy {
    pub(crate) child: usize,
    pub(crate) site: Site,
    pub(crate) pid: Pid,
    pub(crate) started: Duration,
    /// `Duration::MAX` while the copy runs.
    pub(crate) ended: Duration,
    /// `None` if the copy runs, or has ended with its node.
    pub(crate) reason: Option<ExitReason>,
    /// The other nodes that the copy's node considered up when the copy started.
    pub(crate) up: Vec<NodeId>,
}

/// A period in which a child did not have exactly one copy in a part of the cluster.
#[derive(Debug)]
pub(crate) struct Span {
    pub(crate) child: usize,
    pub(crate) is_absent: bool,
    pub(crate) since: Duration,
    pub(crate) until: Duration,
}

impl Copy {
    pub(crate) fn runs_at(&self, at: Duration) -> bool {
        (self.started..self.ended).contains(&at)
    }
}

impl RunHistory {
    pub(crate) fn copies_of(&self, child: usize) -> impl Iterator<Item = &Copy> {
        self.copies.iter().filter(move |copy| copy.child == child)
    }

    pub(crate) fn parts_at(&self, at: Duration) -> &[Part] {
        let last = self.parts.range(..=at).next_back();
        last.map_or(&[], |(_, parts)| parts)
    }

    /// Returns each copy that has lost a conflict, with the copy that has won it.
    pub(crate) fn conflicts(&self) -> impl Iterator<Item = (&Copy, &Copy)> {
        self.copies.iter().filter_map(|loser| {
            let Some(ExitReason::NameConflict(pid)) = loser.reason else {
                return None;
            };
            let is_winner =
                |copy: &&Copy| copy.pid.creation() == pid.creation() && copy.runs_at(loser.ended);
            Some((loser, self.copies_of(loser.child).find(is_winner)?))
        })
    }

    /// Returns `true` if `copy` is the first one that has started after an orderly stop.
    pub(crate) fn is_handed_over(&self, copy: &Copy) -> bool {
        let starts = self.copies_of(copy.child).map(|other| other.started);
        let previous = starts.filter(|at| *at < copy.started).max();
        let between = previous.unwrap_or_default()..=copy.started;
        self.copies_of(copy.child).any(|other| {
            other.reason == Some(ExitReason::Shutdown) && between.contains(&other.ended)
        })
    }

    /// Returns the periods after `begin` in which a child had no copy, or several.
    pub(crate) fn spans(&self, begin: Duration) -> Vec<Span> {
        let mut spans = Vec::new();
        for child in 0..CHILDREN {
            let changes = self
                .copies_of(child)
                .flat_map(|copy| [copy.started, copy.ended]);
            let mut times: BTreeSet<_> = changes.chain(self.parts.keys().copied()).collect();
            times.extend([begin, self.end]);
            let mut open = BTreeMap::new();
            for &at in times.range(begin..=self.end) {
                let wrong = self.wrong_parts(child, at);
                let closed = open.extract_if(.., |part, _| at == self.end || !wrong.contains(part));
                spans.extend(closed.map(|((_, is_absent), since)| Span {
                    child,
                    is_absent,
                    since,
                    until: at,
                }));
                for part in wrong {
                    open.entry(part).or_insert(at);
                }
            }
        }
        spans
    }

    /// Returns each child of a node that was stopped, with the time from the beginning of the stop
    /// until the child ran on another node.
    pub(crate) fn handovers(&self) -> Vec<(usize, Duration)> {
        let mut handovers = Vec::new();
        for &(at, site) in &self.stops {
            let moved = self.copies.iter();
            for Copy { child, .. } in moved.filter(|copy| copy.site == site && copy.runs_at(at)) {
                let mut copies = self.copies_of(*child);
                let next = copies.find(|copy| copy.site != site && copy.ended > at);
                let started = next.map_or(self.end, |next| next.started);
                handovers.push((*child, started.saturating_sub(at)));
            }
        }
        handovers
    }

    /// Returns the parts that don't have exactly one copy of a child: the first site of each, and
    /// whether it has no copy.
    fn wrong_parts(&self, child: usize, at: Duration) -> Vec<(Site, bool)> {
        let running: Vec<&Copy> = self
            .copies_of(child)
            .filter(|copy| copy.runs_at(at))
            .collect();
        let wrong = |part: &Part| {
            let count = running
                .iter()
                .filter(|copy| part.contains(copy.site))
                .count();
            if count == 1 {
                None
            } else {
                Some((*part.first()?, count == 0))
            }
        };
        self.parts_at(at).iter().filter_map(wrong).collect()
    }
}
