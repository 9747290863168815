//! `JobSummary`: what has happened to a job that has ended.

use std::time::SystemTime;

use noex_gen_server::GenServer;
use noex_gen_server::durable::JobId;

use crate::backend::auxiliary::{Receipt, RequestHash};
use crate::backend::auxiliary_tables::AuxiliaryTables;
use crate::backend::{BackendError, Key, StoreError, StoredTime};
use crate::jobs::{JobOutcome, Span, Summary};
use crate::store::{StateKey, Store};

/// The record of a finished job. If a job failed or crashed, its summary is kept for a day. If the
/// job function has the `keep` option, every job's summary is kept for the duration set by that
/// option. A summary never contains the job's arguments or the values of its steps.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobSummary {
    /// The ID that the job's owner received.
    pub id: JobId,
    /// The name of the job function.
    pub function: String,
    /// How the job finished.
    pub outcome: JobOutcome,
    /// When the job's owner enqueued it.
    pub started: SystemTime,
    /// When the job finished.
    pub ended: SystemTime,
    /// The number of attempts that failed or crashed.
    pub failures: u32,
    /// The job's first 10 and last 22 attempts. The name of each entry is the attempt's outcome:
    /// `done`, `failed`, `crashed` or `interrupted`.
    pub attempts: Vec<JobSpan>,
    /// The job's last 100 stored steps, if the job function has the `keep` option.
    pub steps: Vec<JobSpan>,
    /// The cause of the job's first failure, if the job function has the `keep` option.
    pub first_error: Option<String>,
    /// The cause of the job's last failure, or the reason it gave up, if the job function has the
    /// `keep` option.
    pub last_error: Option<String>,
    row: RequestHash,
}

/// An attempt or a step in a [`JobSummary`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobSpan {
    /// The name of the step, or the outcome of the attempt.
    pub name: String,
    /// When the attempt or step started.
    pub began: SystemTime,
    /// When the attempt or step finished. If the attempt crashed, this is the time at which another
    /// node noticed the crash.
    pub ended: SystemTime,
}

impl Store {
    /// Lists up to 256 summaries of jobs enqueued by the entity with this `key`, most recently
    /// finished first. To get the next page, pass the last entry as `after`. An empty page marks
    /// the end.
    ///
    /// # Errors
    /// Returns [`StoreError::Unavailable`] if the store does not answer, or [`StoreError::Codec`]
    /// if the key can't be encoded.
    ///
    /// # Examples
    /// ```
    /// use noex::store::{Store, StoreError};
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # struct Order;
    /// # #[noex::server(entity, durable, protocol = "order")]
    /// # impl Order {
    /// #     fn init(_number: u64) -> Self { Self }
    /// # }
    ///
    /// async fn explain(store: &Store, order: u64) -> Result<(), StoreError> {
    ///     for job in store.job_summaries::<Order>(order, None).await? {
    ///         println!("{}: {:?} after {} failures", job.function, job.outcome, job.failures);
    ///     }
    ///     Ok(())
    /// }
    /// ```
    pub async fn job_summaries<S: GenServer>(
        &self,
        key: impl StateKey,
        after: Option<&JobSummary>,
    ) -> Result<Vec<JobSummary>, StoreError> {
        let key = Key::new(S::protocol(), key.encoded(S::KEY_CODEC)?);
        let after = after.map(|last| last.row);
        let rows = summaries_of(self.backend().auxiliary(), &key, after).await?;
        Ok(rows.into_iter().map(JobSummary::new).collect())
    }
}

impl JobSummary {
    fn new((row, summary): (Receipt, Summary)) -> Self {
        let time = |time: StoredTime| time.to_system_time().unwrap_or(SystemTime::UNIX_EPOCH);
        let span = |Span(name, began, ended)| JobSpan {
            name,
            began: time(began),
            ended: time(ended),
        };
        Self {
            id: summary.job,
            function: summary.function,
            outcome: summary.outcome,
            started: time(summary.started),
            ended: time(summary.ended),
            failures: summary.failures,
            attempts: summary.attempts.into_iter().map(span).collect(),
            steps: summary.steps.into_iter().map(span).collect(),
            first_error: summary.first_error,
            last_error: summary.last_error,
            row: row.id,
        }
    }
}

/// Returns a page of the summaries of an `owner`, each with its row.
pub(super) async fn summaries_of(
    tables: &dyn AuxiliaryTables,
    owner: &Key,
    after: Option<RequestHash>,
) -> Result<Vec<(Receipt, Summary)>, BackendError> {
    let next = |id| u128::from_be_bytes(id).saturating_add(1).to_be_bytes();
    let from = after.map_or(Receipt::FIRST_SUMMARY, next);
    let rows = tables.receipts_from(owner, from).await?.into_iter();
    let decoded = rows.filter_map(|row| Summary::decode(&row).map(|summary| (row, summary)));
    Ok(decoded.collect())
}
