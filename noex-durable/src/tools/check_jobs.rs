//! The part of `NOEX_CHECK_STORE` that decodes the arguments and the steps of jobs. This is not
//! part of the public API.

use std::fmt;

use noex_core::sorted::SortedSet;
use tokio::task::coop::consume_budget;

use super::check::{LINES_MAX, printable, shortened};
use super::{MessageFilter, Selection};
use crate::backend::StoreError;
use crate::backend::pages::Rows;
use crate::jobs::{JobFunction, JobRow, StepType, is_discarded, read_steps};
use crate::messages::MessageSource;
use crate::store::contained;

/// What the check of the jobs of one function has found.
#[derive(Debug, Default)]
pub struct JobsReport {
    /// The number of jobs.
    pub jobs: u64,
    /// The number of jobs that this program can't decode.
    pub failed: u64,
    /// The errors of the first of these.
    errors: Vec<String>,
    /// The first errors of steps that `format!` may have named. Another step can have such a name.
    pub doubts: Vec<String>,
    /// The names of the first few steps that have no known type.
    unchecked: SortedSet<String>,
}

impl JobFunction {
    /// Decodes the arguments of the stored jobs, and each step that has a known type.
    ///
    /// # Errors
    /// Those of `rows`.
    pub async fn check_jobs(&self, rows: &dyn Rows) -> Result<JobsReport, StoreError> {
        let filter = MessageFilter::jobs((self.owner)(), self.options.name);
        let selection = Selection::new(rows.auxiliary(), &filter).await?;
        let mut pages = selection.pages(None);
        let types = (self.step_types)();
        let mut report = JobsReport::default();
        while let Some(page) = pages.next().await? {
            for (queue, row) in page {
                // The other rows are requests to cancel a job.
                let Some(id) = row.id.job_id() else {
                    continue;
                };
                if is_discarded(&row) {
                    continue;
                }

                let job = JobRow::decode(&row);
                let steps = match &job {
                    Ok(job) => read_steps(rows.auxiliary(), &queue, job, usize::MAX).await?,
                    Err(_) => Vec::new(),
                };
                let check = || {
                    let data = job?.data;
                    (self.check)(&data.stored)?;
                    let lost = data.names.lost_step(&self.options, &steps);
                    if let Some(cause) = lost.and_then(|lost| lost.first_refusal()) {
                        return Err(cause);
                    }
                    let mut steps = steps.iter();
                    steps.try_for_each(|(name, value)| report.check_step(&types, name, value))
                };

                let checked = contained(check);
                report.jobs += 1;
                if let Err(cause) = checked {
                    report.add_failed(&format!("{id} ({}): {cause}", MessageSource::of(&row.id)));
                }
                consume_budget().await;
            }
        }
        Ok(report)
    }
}

impl JobsReport {
    /// Several steps of a function can have one name, so the value may have any of their types.
    fn check_step(&mut self, types: &[StepType], name: &str, value: &[u8]) -> Result<(), String> {
        let mut failure = None;
        for step in types.iter().filter(|step| step.may_be_named(name)) {
            match (step.check)(value) {
                Ok(()) => return Ok(()),
                Err(cause) => failure = Some(format!("step {name:?}: {cause}")),
            }
        }

        let line = |text: &str| printable(&shortened(text));
        match failure {
            Some(failure) if types.iter().any(|step| step.is_named(name)) => return Err(failure),
            Some(failure) if self.doubts.len() < LINES_MAX => self.doubts.push(line(&failure)),
            None if self.unchecked.len() < LINES_MAX => {
                self.unchecked.insert(line(&format!("{name:?}")));
            }
            Some(_) | None => {}
        }
        Ok(())
    }

    fn add_failed(&mut self, error: &str) {
        self.failed += 1;
        if self.errors.len() < LINES_MAX {
            self.errors.push(printable(&shortened(error)));
        }
    }
}

impl fmt::Display for JobsReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} jobs", self.jobs)?;
        if self.failed > 0 {
            write!(f, "\n  can't be decoded: {}", self.failed)?;
        }
        for error in &self.errors {
            write!(f, "\n    {error}")?;
        }
        for doubt in &self.doubts {
            write!(f, "\n  if the function names it with `format!`, {doubt}")?;
        }
        if !self.unchecked.is_empty() {
            f.write_str("\n  steps that are not checked, because their types are not known:")?;
        }
        for name in &self.unchecked {
            write!(f, "\n    {name}")?;
        }
        Ok(())
    }
}
