//! Pure: `Timeline`, the figures and the incidents of a period.

use std::ops::RangeInclusive;

use serde::Serialize;

use super::history::History;
use crate::dashboard::report::briefs::Figures;
use crate::dashboard::report::problem::Level;
use crate::dashboard::report::time::Millis;

const POINTS_MAX: usize = 240;

/// The minimum time step between the points of a timeline. The figures of other nodes are only
/// fetched at this interval.
const STEP_MIN: Millis = 4_000;

/// A point of the timeline: a small summary of the cluster at one time.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Point {
    pub(crate) time: Millis,
    pub(crate) figures: Figures,
    /// The level of the worst problem.
    pub(crate) level: Option<Level>,
    #[serde(skip)]
    pub(crate) incident: Option<Incident>,
}

/// The beginning of a problem.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Incident {
    pub(crate) time: Millis,
    pub(crate) level: Level,
    pub(crate) title: String,
}

#[derive(Debug, Serialize)]
pub(crate) struct Timeline {
    /// The time of the oldest point in the history, even if it is outside the requested period.
    first: Option<Millis>,
    points: Vec<Point>,
    incidents: Vec<Incident>,
}

impl Timeline {
    /// Returns the timeline for `period`. Where points or incidents are too close together to be
    /// drawn separately, only the most severe one is kept.
    pub(crate) fn of(history: &History<Point>, period: &RangeInclusive<Millis>) -> Self {
        let all: Vec<&Point> = history
            .iter()
            .map(|entry| &entry.value)
            .filter(|point| period.contains(&point.time))
            .collect();
        let length = match all[..] {
            [first, .., last] => last.time - first.time,
            [] | [_] => 0,
        };

        // Round the step to a power of two, so that small changes of the period don't change how
        // the points are grouped.
        let step = (length / POINTS_MAX as Millis)
            .max(STEP_MIN)
            .next_power_of_two();
        let groups = || all.chunk_by(|a, b| a.time / step == b.time / step);

        let point = |group: &[&Point]| {
            group
                .iter()
                .copied()
                .max_by_key(|point| point.level)
                .cloned()
        };
        let incident = |group: &[&Point]| {
            let incidents = group
                .iter()
                .rev()
                .filter_map(|point| point.incident.as_ref());
            incidents.max_by_key(|incident| incident.level).cloned()
        };

        Self {
            first: history.iter().next().map(|entry| entry.time),
            points: groups().filter_map(point).collect(),
            incidents: groups().filter_map(incident).collect(),
        }
    }
}
