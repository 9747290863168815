//! `JobControl`: pauses the jobs of a function or of one key, and changes their limits.

use noex_core::log::Escaped;
use noex_core::{EventKind, report};
use serde::Serialize;

use super::Adjustment;
use crate::backend::pages::Rows;
use crate::backend::{BackendError, Key, Row, StoreError, StoredTime};
use crate::jobs::{Controls, Setting, job_function_of, job_kind};
use crate::store::Store;

/// The log target of the other lines about jobs.
const LOG: &str = "noex_gen_server::durable::jobs";

/// Changes how the jobs of one function run, on all nodes. [`Store::job_control`] returns it.
///
/// A change counts within about a second. It is stored, so it outlasts deployments until it is
/// undone. Attempts that are running go on.
///
/// # Errors
/// Each change fails with [`StoreError::Refused`] if no node has hosted the function, if it lacks
/// the option that the change needs, or if the key or the value is not valid. After
/// [`StoreError::Unavailable`], the change may be stored, and it is safe to repeat it.
///
/// # Examples
/// ```
/// use noex::store::{Store, StoreError};
///
/// async fn change_plan(store: &Store, tenant: &str, is_paid: bool) -> Result<(), StoreError> {
///     let tenant = store.job_control("chat", "think").key(tenant);
///     if is_paid { tenant.set_limit(20).await } else { tenant.reset().await }
/// }
/// ```
#[derive(Debug, Clone)]
#[must_use]
pub struct JobControl {
    store: Store,
    /// What it is for.
    target: Adjustment,
}

/// What an operator has set for a function, as [`Store::job_settings`] lists it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobSetting {
    /// The kind of its jobs, such as `noex.job:chat.think`.
    pub kind: String,
    /// Which of them it is for.
    pub scope: JobScope,
    /// Whether no attempt begins.
    pub is_paused: bool,
    /// The limit that replaces the declared one.
    pub limit: Option<usize>,
    /// The rate that replaces the declared one, such as `10/s`.
    pub rate: Option<String>,
}

/// The jobs that a [`JobSetting`] is for.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobScope {
    /// All of them together.
    Function,
    /// Those of each key, unless it has a setting of its own.
    EachKey,
    /// Those of one key, which is written as JSON.
    Key(String),
}

impl Store {
    /// Returns the controls of one `function` with `#[job]`. `owner` is the protocol name of its
    /// type.
    pub fn job_control(&self, owner: &str, function: &str) -> JobControl {
        let target = Adjustment {
            kind: job_kind(owner, function),
            ..Adjustment::default()
        };
        let store = self.clone();
        JobControl { store, target }
    }

    /// Lists what is paused, and each limit and rate that was changed, sorted by function.
    ///
    /// # Errors
    /// [`StoreError::Unavailable`] if the store does not answer.
    pub async fn job_settings(&self) -> Result<Vec<JobSetting>, StoreError> {
        job_settings(&self.rows()).await
    }

    /// Stores a change, and logs it.
    #[doc(hidden)]
    pub async fn adjust(&self, change: &Adjustment) -> Result<(), StoreError> {
        let lease = self.leases.lease().ok_or(BackendError::LeaseLost)?;
        change
            .apply(self.backend(), lease.number, StoredTime::floor(lease.now()))
            .await?;
        let change = Escaped(&change.to_string()).to_string();
        report!(
            target: LOG, info, lease.node, EventKind::OperatorAction, %change,
            "settings of jobs changed"
        );
        Ok(())
    }
}

#[expect(clippy::missing_errors_doc, reason = "the type has them")]
impl JobControl {
    /// Selects the jobs with this `key`, if the function has `per`.
    pub fn key(&self, key: impl Serialize) -> Self {
        let mut control = self.clone();
        control.target.set_key(&key);
        control
    }

    /// Selects the limit and the rate in `per`, which each key has unless it gets its own.
    pub fn each_key(&self) -> Self {
        let mut control = self.clone();
        control.target.each_key = true;
        control
    }

    /// Lets no further attempt begin. Jobs are still stored, and `give_up_after` still ends them.
    /// This waits a second for the other nodes. If the store is slow, an attempt that was on its
    /// way can still begin afterwards.
    pub async fn pause(&self) -> Result<(), StoreError> {
        self.apply(|change| change.paused = Some(true)).await
    }

    /// Ends a pause. That of a function and those of its keys are separate.
    pub async fn resume(&self) -> Result<(), StoreError> {
        self.apply(|change| change.paused = Some(false)).await
    }

    /// Ends the pause of a function, and lets the jobs that wait begin at about 100 a second. Later
    /// jobs follow them at a rising rate. [`resume`](Self::resume) lets the rest begin at once.
    ///
    /// It is refused for a key, which can get [a rate](Self::set_rate) instead.
    pub async fn resume_gradually(&self) -> Result<(), StoreError> {
        self.apply(|change| {
            change.paused = Some(false);
            change.gradually = true;
        })
        .await
    }

    /// Sets how many attempts may run at once. The function needs `limit`, `rate` or `per`.
    pub async fn set_limit(&self, limit: usize) -> Result<(), StoreError> {
        self.apply(|change| change.limit = Some(limit)).await
    }

    /// Sets how many attempts may begin, such as `"10/s"`. The function needs `limit`, `rate` or
    /// `per`.
    pub async fn set_rate(&self, rate: &str) -> Result<(), StoreError> {
        self.apply(|change| change.rate = Some(rate.into())).await
    }

    /// Goes back to the declared limit and rate. It does not end a pause.
    pub async fn reset(&self) -> Result<(), StoreError> {
        self.apply(|change| change.reset = true).await
    }

    async fn apply(&self, edit: impl FnOnce(&mut Adjustment)) -> Result<(), StoreError> {
        let mut change = self.target.clone();
        edit(&mut change);
        self.store.adjust(&change).await
    }
}

/// Returns the kind and the controls of each function that a node has hosted.
///
/// # Errors
/// Those of `rows`.
pub async fn all_controls(rows: &dyn Rows) -> Result<Vec<(String, Controls)>, StoreError> {
    let mut kinds = rows.kinds().await?;
    kinds.retain(|kind| job_function_of(kind).is_some());
    let keys = Vec::from_iter(kinds.iter().map(|kind| Key::job_controls(kind)));
    let stored = rows.read_existing(&keys).await?;
    let decode = |row: &Row| ((*row.key.kind).into(), Controls::decode(row));
    Ok(stored.iter().map(decode).collect())
}

/// See [`Store::job_settings`].
///
/// # Errors
/// Those of `rows`.
pub async fn job_settings(rows: &dyn Rows) -> Result<Vec<JobSetting>, StoreError> {
    let mut settings = Vec::new();
    for (kind, controls) in all_controls(rows).await? {
        let keys = controls.keys.into_iter();
        let keys = keys.map(|(key, setting)| (JobScope::Key(key), setting));
        let others = [
            (JobScope::Function, controls.function),
            (JobScope::EachKey, controls.each_key),
        ];
        for (scope, setting) in others.into_iter().chain(keys) {
            if setting != Setting::default() {
                settings.push(JobSetting {
                    kind: kind.clone(),
                    scope,
                    is_paused: setting.is_paused,
                    limit: setting.limit,
                    rate: setting.rate.map(String::from),
                });
            }
        }
    }
    Ok(settings)
}
