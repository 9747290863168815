//! Pure: `JobPoint`, the figures of all functions with jobs at one time, for the plots of the tab
//! Jobs.

use std::collections::BTreeMap;

use noex_durable::{Backlog, job_function_of};
use serde::Serialize;

use super::history::History;
use crate::dashboard::report::briefs::{Brief, JobRates};
use crate::dashboard::report::time::{Millis, millis};

/// The most points of a plot.
const POINTS_MAX: usize = 180;

/// The figures by kind. It leaves out the idle functions.
#[derive(Debug, Default)]
pub(crate) struct JobPoint(BTreeMap<String, JobFigures>);

/// Each stored job counts in one of the first four numbers.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(crate) struct JobFigures {
    waiting: u64,
    running: u64,
    retried: u64,
    parked: u64,
    oldest: Millis,
    /// The jobs that have given up in the hour before.
    gave_up: u64,
    #[serde(flatten)]
    rates: JobRates,
}

impl JobPoint {
    /// Takes the counts of the store, and adds up the rates of the nodes.
    pub(crate) fn new<'a>(backlog: &[Backlog], briefs: impl Iterator<Item = &'a Brief>) -> Self {
        let mut kinds = BTreeMap::new();
        for jobs in backlog.iter().filter(|jobs| jobs.waiting + jobs.parked > 0) {
            if job_function_of(&jobs.kind).is_some() {
                let figures = JobFigures {
                    waiting: jobs.queued(),
                    running: jobs.running,
                    retried: jobs.retried,
                    parked: jobs.parked,
                    oldest: millis(jobs.oldest),
                    ..JobFigures::default()
                };
                kinds.insert(jobs.kind.clone(), figures);
            }
        }
        for brief in briefs {
            for (kind, rates) in &brief.jobs {
                let sum = &mut kinds.entry(kind.clone()).or_default().rates;
                sum.end_rate += rates.end_rate;
                sum.gave_up_rate += rates.gave_up_rate;
                sum.failure_rate += rates.failure_rate;
            }
            for (kind, ends) in brief.ends.iter().filter(|(_, ends)| ends.gave_up > 0) {
                let sum = &mut kinds.entry(kind.clone()).or_default().gave_up;
                *sum = sum.saturating_add(ends.gave_up);
            }
        }
        Self(kinds)
    }

    /// Returns the memory that it owns.
    pub(crate) fn size(&self) -> usize {
        self.0
            .keys()
            .map(|kind| kind.len() + size_of::<(String, JobFigures)>())
            .sum()
    }
}

/// The figures of each kind at the same times.
#[derive(Debug, Default, Serialize)]
pub(crate) struct JobPlots<'a> {
    times: Vec<Millis>,
    functions: BTreeMap<&'a str, Vec<JobFigures>>,
}

impl<'a> JobPlots<'a> {
    /// Takes the last point of each step in a period.
    pub(crate) fn of(history: &'a History<JobPoint>, from: Millis, to: Millis) -> Self {
        let all = Vec::from_iter(
            history
                .iter()
                .filter(|entry| (from..=to).contains(&entry.time)),
        );
        let length = all.first().map_or(0, |first| to - first.time);
        let step = (length / POINTS_MAX as Millis).next_power_of_two();
        let steps = all.chunk_by(|one, other| one.time / step == other.time / step);
        let points = Vec::from_iter(steps.filter_map(<[_]>::last));

        let mut plots = Self::default();
        for (index, point) in points.iter().enumerate() {
            plots.times.push(point.time);
            for (kind, figures) in &point.value.0 {
                let empty = || vec![JobFigures::default(); points.len()];
                plots.functions.entry(kind).or_insert_with(empty)[index] = *figures;
            }
        }
        plots
    }
}
