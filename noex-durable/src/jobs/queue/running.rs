//! Pure: `Running`, a job during an attempt, which decides where its steps are written.
//!
//! The first steps are in the row of the job, which each of them writes again. After these, all are
//! in a [`Series`], so that the cost of a step does not depend on the number of earlier ones.

use std::mem;
use std::time::Duration;

use noex_gen_server::durable::JobOptions;

use crate::backend::StoredTime;
use crate::backend::auxiliary::NextAttempt;
use crate::jobs::rows::{
    BYTES_MAX, JobRow, LineKind, ReadSteps, ResidenceId, Resident, Series, Step, StoredSteps,
    Write, size_of_steps,
};

/// How many steps are added to the row of their job.
const STEPS_IN_ROW_MAX: usize = 16;

/// How far the time of the last step in that row can lag behind the series.
const LAG_MAX: Duration = Duration::from_mins(1);

/// A series with more rows is purged in several commits.
const REMOVED_MAX: u32 = 256;

#[derive(Debug)]
pub(super) struct Running {
    pub(super) job: JobRow,
    /// The line in which it has waited.
    pub(super) kind: LineKind,
    /// Whether an operator has parked or removed its row.
    pub(super) is_taken_away: bool,
    /// The number of rows of its series. It is 0 until the attempt has read or begun that.
    rows: u32,
    /// The steps of the series, for as long as they would fit into the row of the job.
    fitting: Option<Vec<Step>>,
    /// The size of the arguments and the steps of the series.
    size: usize,
}

impl Running {
    pub(super) fn new(job: JobRow, kind: LineKind) -> Self {
        Self {
            size: job.data.stored.len(),
            job,
            kind,
            is_taken_away: false,
            rows: 0,
            fitting: None,
        }
    }

    /// Continues an attempt that an earlier queue has begun. Its series stays one until it ends.
    pub(super) fn adopted(mut job: JobRow, resident: &Resident) -> Self {
        // The store keeps a parked row parked.
        job.due = NextAttempt::RUNNING;
        Self {
            rows: resident.series_rows,
            ..Self::new(job, resident.line())
        }
    }

    /// Takes the series from an earlier attempt.
    pub(super) fn handle_read(&mut self, read: ReadSteps, options: &JobOptions) {
        self.job.data.names.update(options, &read.steps);
        self.rows = read.rows;
        self.fitting = Some(Vec::new());
        self.remember(read.steps);
    }

    /// Adds the rows for a step to `writes`. Returns `true` if the row of the job has changed too.
    pub(super) fn add_step(
        &mut self,
        step: Step,
        now: StoredTime,
        writes: &mut Vec<Write>,
    ) -> bool {
        let mut steps = vec![step];
        let fits = self.job.size() + size_of_steps(&steps) <= BYTES_MAX;
        let is_recent = |time: StoredTime| now.abs_diff(time) < LAG_MAX;
        let has_setbacks = self.job.failures > 1 || self.job.data.evictions > 0;
        let mut is_current = !has_setbacks && self.job.data.advanced.is_some_and(is_recent);

        if let StoredSteps::InRow(earlier) = &mut self.job.data.steps {
            if fits && earlier.len() < STEPS_IN_ROW_MAX {
                earlier.append(&mut steps);
                self.job.advance(now);
                return true;
            }
            steps.splice(..0, mem::take(earlier));
            self.job.data.steps = StoredSteps::InSeries(self.job.data.attempt);
            self.fitting = Some(Vec::new());
            is_current = false;
        }

        let series = self.job.series().expect("its steps are not in its row");
        writes.push(series.write(self.rows, &steps, now));
        self.rows += 1;
        self.remember(steps);

        // The row has the arguments, which can be as long as the list that the job works through.
        if !is_current {
            self.job.advance(now);
        }
        !is_current
    }

    /// Returns the job for the time between two attempts. If its steps fit, they return to its row,
    /// where a release without series finds them.
    pub(super) fn pause(mut self, now: StoredTime, writes: &mut Vec<Write>) -> JobRow {
        if let Some(series) = self.job.series()
            && let Some(steps) = self.fitting.take()
        {
            self.remove(series, now, writes);
            self.job.data.steps = StoredSteps::InRow(steps);
        }
        self.job
    }

    /// Returns the job that has ended.
    pub(super) fn finish(self, now: StoredTime, writes: &mut Vec<Write>) -> JobRow {
        if let Some(series) = self.job.series() {
            self.remove(series, now, writes);
        }
        self.job
    }

    /// Returns `true` if another queue could continue it.
    pub(super) const fn can_stay(&self) -> bool {
        !self.is_taken_away && (self.job.series().is_none() || self.rows > 0)
    }

    pub(super) fn as_resident(&self, residence: ResidenceId) -> Resident {
        Resident {
            job: self.job.id,
            attempt: self.job.data.attempt,
            residence,
            is_retry: self.kind == LineKind::Retry,
            series_rows: self.rows,
            is_interrupted: false,
        }
    }

    pub(super) const fn series_rows(&self) -> u32 {
        self.rows
    }

    fn remember(&mut self, steps: Vec<Step>) {
        self.size += size_of_steps(&steps);
        if self.size > BYTES_MAX {
            self.fitting = None;
        }
        if let Some(fitting) = &mut self.fitting {
            fitting.extend(steps);
        }
    }

    fn remove(&self, series: Series, now: StoredTime, writes: &mut Vec<Write>) {
        if (1..=REMOVED_MAX).contains(&self.rows) {
            writes.extend((0..self.rows).map(|index| Write::removal(series.row_id(index))));
        } else {
            writes.push(series.purge(now));
        }
    }
}
