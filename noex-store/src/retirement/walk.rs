//! `Retirement`: walks over all rows of a type, first to count them and then to delete them.
//!
//! Each table is walked backwards, so that after an interruption, no job has lost its steps, and no
//! lane its front.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use noex_durable::backend::auxiliary::JOB_KINDS;
use noex_durable::backend::{Answer, Backend, BackendError, Beat};
use tokio::time::sleep;

use super::{Action, RetirementError, Step, Stepped, Survey, Table};
use crate::file::FileStore;
use crate::open::{IfMissing, file_of, open_database, open_to_read};
use crate::portable::Portable;

const STEP_ROWS: usize = 1_000;

/// How often a request is tried. Each attempt at a step has half as many rows as the one before.
const ATTEMPTS_MAX: u32 = 8;
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The deletion of a type.
#[derive(Debug)]
pub struct Retirement {
    store: Arc<dyn Portable>,
    kind: Arc<str>,
    claim_writes: u64,
    /// The leases of crashed nodes.
    expired: Vec<Beat>,
}

/// How many rows of a type were counted or deleted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Amounts {
    /// The states, without tombstones.
    pub states: u64,
    /// The views.
    pub views: u64,
    /// The entries of logs.
    pub entries: u64,
    /// The rows that say where trimmed or deleted logs continue.
    pub trims: u64,
    /// The timers, and the messages for the type.
    pub messages: u64,
    /// The jobs, their steps, and the states and settings of their queues.
    pub job_rows: u64,
    /// The receipts of calls, and the summaries of jobs.
    pub receipts: u64,
}

impl Retirement {
    /// Opens an existing store, and checks that no node hosts the type with the protocol name
    /// `kind`. A file stays locked until its [backend](Self::backend) is closed.
    ///
    /// # Errors
    /// If the store can't be opened, or a node may host the type.
    pub async fn open(url: &str, kind: &str) -> Result<Self, RetirementError> {
        // This refuses a missing store, and an unfinished copy.
        drop(open_to_read(url).await?);
        let store: Arc<dyn Portable> = match file_of(url) {
            Some(path) => Arc::new(FileStore::open(path).await?),
            None => open_database(url, IfMissing::Fail).await?,
        };
        let survey = Survey::of_crashed(&*store, kind).await?;
        Ok(Self {
            store,
            kind: kind.into(),
            claim_writes: survey.claim_writes,
            expired: survey.clients.iter().map(|client| client.beat).collect(),
        })
    }

    /// Returns the store, which the caller must close.
    #[must_use]
    pub fn backend(&self) -> Arc<dyn Backend> {
        Arc::clone(&self.store) as Arc<dyn Backend>
    }

    /// Counts the rows of the type. Calls `progress` with the number of rows of each step.
    ///
    /// # Errors
    /// If the store does not answer, or a node uses the type.
    pub async fn count(&self, progress: &(dyn Fn(u64) + Sync)) -> Result<Amounts, RetirementError> {
        self.walk(Action::Count, progress).await
    }

    /// Deletes the rows of the type. Calls `progress` with the number of rows of each step.
    ///
    /// # Errors
    /// The same as [`count`](Self::count). Some rows may be gone, and a new `Retirement` deletes
    /// the others.
    pub async fn delete(
        &self,
        progress: &(dyn Fn(u64) + Sync),
    ) -> Result<Amounts, RetirementError> {
        // A node that is only frozen can then no longer write what it has in memory.
        for beat in &self.expired {
            retry(|_| self.store.expire(*beat)).await?;
        }
        self.walk(Action::Delete, progress).await
    }

    async fn walk(
        &self,
        action: Action,
        progress: &(dyn Fn(u64) + Sync),
    ) -> Result<Amounts, RetirementError> {
        let walk = |kind: &str, table| {
            let first = Step {
                action,
                table,
                owner: Arc::clone(&self.kind),
                kind: kind.into(),
                before: None,
                limit: STEP_ROWS,
                claim_writes: self.claim_writes,
                expired: match action {
                    Action::Count => self.expired.clone(),
                    Action::Delete => Vec::new(),
                },
            };
            self.walk_table(first, progress)
        };

        // Jobs and messages go first, because they would create deleted states again. A state goes
        // before the log and the receipts that it relies on.
        let mut amounts = Amounts::default();
        for function in self.functions().await? {
            amounts.job_rows += walk(&function, Table::Messages).await?;
            amounts.job_rows += walk(&function, Table::States).await?;
        }
        amounts.messages = walk(&self.kind, Table::Messages).await?;
        amounts.states = walk(&self.kind, Table::States).await?;
        amounts.views = walk(&self.kind, Table::Views).await?;
        amounts.entries = walk(&self.kind, Table::Entries).await?;
        amounts.trims = walk(&self.kind, Table::Trims).await?;
        amounts.receipts = walk(&self.kind, Table::Receipts).await?;
        Ok(amounts)
    }

    async fn walk_table(
        &self,
        mut step: Step,
        progress: &(dyn Fn(u64) + Sync),
    ) -> Result<u64, RetirementError> {
        let mut total = 0;
        loop {
            let attempt = |failures| {
                self.store.step(Step {
                    limit: step.limit >> failures,
                    ..step.clone()
                })
            };
            match retry(attempt).await? {
                Stepped::Rows { count, last } => {
                    total += count;
                    step.before = Some(last);
                    progress(count);
                }
                Stepped::End => return Ok(total),
                Stepped::Hosted => return Err(RetirementError::HostedMeanwhile),
                Stepped::Named(name) => return Err(RetirementError::Named(name)),
            }
        }
    }

    /// Returns the kinds of the type's job functions. A queue may never have written a state.
    async fn functions(&self) -> Result<BTreeSet<String>, BackendError> {
        let prefix = format!("{JOB_KINDS}{}.", self.kind);
        let mut kinds = BTreeSet::from_iter(retry(|_| self.store.kinds()).await?);
        let mut last = prefix.clone();
        while let Some(kind) = retry(|_| self.store.next_message_kind(&last)).await?
            && kind.starts_with(&prefix)
        {
            last.clone_from(&kind);
            kinds.insert(kind);
        }

        // The type `order.v2` has kinds that begin like those of `order`.
        kinds.retain(|kind| {
            kind.strip_prefix(&prefix)
                .is_some_and(|name| !name.contains('.'))
        });
        Ok(kinds)
    }
}

impl Amounts {
    /// Returns the number of all rows.
    #[must_use]
    pub const fn total(&self) -> u64 {
        self.states
            + self.views
            + self.entries
            + self.trims
            + self.messages
            + self.job_rows
            + self.receipts
    }
}

/// Repeats a `request`, which gets the number of its failures so far.
async fn retry<'a, T>(request: impl Fn(u32) -> Answer<'a, T>) -> Result<T, BackendError> {
    for failures in 0..ATTEMPTS_MAX - 1 {
        if let Ok(answer) = request(failures).await {
            return Ok(answer);
        }
        sleep(RETRY_DELAY).await;
    }
    request(ATTEMPTS_MAX - 1).await
}
