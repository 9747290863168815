//! Pure: `StatsGossip`, the statistics of other nodes that digests pass on.

use std::collections::VecDeque;
use std::time::Instant;

use rand::RngExt;

use crate::proto::membership::message::{REPORTS_MAX, Report};

/// The maximum number of reports with the statistics of other nodes that are kept.
const KEPT_MAX: usize = 64;

/// Recent reports with the statistics of other nodes, and the time when each was received.
#[derive(Debug, Default)]
pub(super) struct StatsGossip(VecDeque<(Report, Instant)>);

impl StatsGossip {
    /// Adds a report about a node.
    pub(super) fn add(&mut self, report: Report, now: Instant) {
        if self.0.len() >= KEPT_MAX {
            self.0.pop_front();
        }
        self.0.push_back((report, now));
    }

    /// Chooses some reports at random, with their current age.
    pub(super) fn choose(&self, now: Instant, rng: &mut impl RngExt) -> Vec<Report> {
        let count = REPORTS_MAX.min(self.0.len());
        let mut chosen: Vec<Report> = Vec::with_capacity(count);
        for _ in 0..count {
            let (report, at) = &self.0[rng.random_range(0..self.0.len())];
            if !chosen.iter().any(|c| c.creation == report.creation) {
                let since = now.saturating_duration_since(*at);
                chosen.push(Report {
                    age: report.age.saturating_add(since),
                    ..*report
                });
            }
        }
        chosen
    }
}
