//! The part of `NOEX_CHECK_STORE` that decodes the arguments of jobs. This is not part of the public
//! API.

use std::fmt;

use tokio::task::coop::consume_budget;

use super::check::{LINES_MAX, printable, shortened};
use super::{MessageFilter, Selection};
use crate::backend::pages::Rows;
use crate::backend::{JobLane, StoreError};
use crate::jobs::{JobFunction, JobRow};
use crate::messages::MessageSource;
use crate::store::contained;

/// What the check of the jobs of one function has found.
#[derive(Debug, Default)]
pub struct JobsReport {
    jobs: u64,
    /// The number of jobs that this program can't decode.
    pub failed: u64,
    /// The errors of the first of these.
    errors: Vec<String>,
}

impl JobFunction {
    /// Decodes the arguments of the stored jobs. The types of steps are only known when they run.
    ///
    /// # Errors
    /// Those of `rows`.
    pub async fn check_jobs(&self, rows: &dyn Rows) -> Result<JobsReport, StoreError> {
        let filter = MessageFilter::jobs((self.owner)(), self.options.name);
        let selection = Selection::new(rows.auxiliary(), &filter).await?;
        let mut pages = selection.pages(None);
        let mut report = JobsReport::default();
        while let Some(page) = pages.next().await? {
            for (_, row) in page {
                // The other rows are requests to cancel a job.
                let Some(JobLane { id, owner, .. }) = JobLane::parse(&row.id.lane) else {
                    continue;
                };
                report.jobs += 1;
                let check = || (self.check)(&JobRow::decode(&row)?.data.stored);
                if let Err(cause) = contained(check) {
                    report.add_failed(&format!(
                        "{id} ({}): {cause}",
                        MessageSource::of_lane(owner)
                    ));
                }
                consume_budget().await;
            }
        }
        Ok(report)
    }
}

impl JobsReport {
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
        Ok(())
    }
}
