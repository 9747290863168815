//! `JobControl`: pauses the jobs of a function or of one key, and changes their limits.

use noex_core::log::Escaped;
use noex_core::{EventKind, report};
use serde::Serialize;

use super::Adjustment;
use crate::backend::pages::Rows;
use crate::backend::{BackendError, Key, Row, StoreError, StoredTime};
use crate::jobs::{Controls, Setting, job_function_of, job_kind};
use crate::store::Store;

/// A handle for controlling how the jobs of one `#[job]` function run across all nodes. Created by
/// [`Store::job_control`].
///
/// A change takes effect within about a second. Changes are stored, so they survive deployments and
/// stay in effect until you undo them. Attempts that are already running continue.
///
/// # Settings of single keys
/// A function can have up to 256 KiB of settings, which is enough to pause or limit about 10,000
/// keys individually.
///
/// A key must have the same type as the value that `per` groups by. Otherwise, for example if a
/// struct's field is missing, the setting has no effect, and the node that runs the jobs logs
/// `bad_setting`.
///
/// If a deployment changes or removes `per`, the jobs that were waiting under a paused key stay
/// until you resume that key. The pause is still listed, and noex logs `bad_setting` once. All
/// other jobs run, including new ones that would have had that key. The settings of a key also
/// apply to a key of the new `per` that has the same value.
///
/// # Errors
/// Each change fails with [`StoreError::Refused`] if no node has ever hosted the function, if the
/// function lacks the option that the change needs, or if the key or the value is not valid. If the
/// error is [`StoreError::Unavailable`], the change may still have been stored. Retrying is safe.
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

/// A setting that an operator has applied to a job function. Returned by [`Store::job_settings`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobSetting {
    /// The kind of the function's jobs, such as `noex.job:chat.think`.
    pub kind: String,
    /// The jobs that the setting applies to.
    pub scope: JobScope,
    /// Whether the jobs are paused, so that no attempt starts.
    pub is_paused: bool,
    /// The limit that replaces the declared one.
    pub limit: Option<usize>,
    /// A rate, such as `10/s`, that overrides the rate declared on the job function.
    pub rate: Option<String>,
}

/// The jobs that a [`JobSetting`] applies to.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobScope {
    /// All jobs of the function, taken together.
    Function,
    /// The setting applies to each key that doesn't have a setting of its own.
    EachKey,
    /// The setting applies to the jobs with one specific key. Contains the key as JSON.
    Key(String),
}

impl Store {
    /// Returns the controls for one `#[job]` function. `owner` is the protocol name of the entity
    /// type that defines `function`.
    pub fn job_control(&self, owner: &str, function: &str) -> JobControl {
        let target = Adjustment {
            kind: job_kind(owner, function),
            ..Adjustment::default()
        };
        let store = self.clone();
        JobControl { store, target }
    }

    /// Lists all paused functions and keys, and all overridden limits and rates, sorted by
    /// function.
    ///
    /// # Errors
    /// Returns [`StoreError::Unavailable`] if the store does not answer.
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
            info, lease.node, EventKind::OperatorAction, %change,
            "settings of jobs changed"
        );
        Ok(())
    }
}

#[expect(clippy::missing_errors_doc, reason = "the type has them")]
impl JobControl {
    /// Selects the jobs with this `key`. The function must have the `per` option.
    pub fn key(&self, key: impl Serialize) -> Self {
        let mut control = self.clone();
        control.target.set_key(&key);
        control
    }

    /// Selects the default per-key limit and rate of a function that has the `per` option. These
    /// defaults apply to every key that has no setting of its own.
    pub fn each_key(&self) -> Self {
        let mut control = self.clone();
        control.target.each_key = true;
        control
    }

    /// Pauses the jobs, so that no new attempt starts. New jobs are still stored, and
    /// `give_up_after` still applies. This method waits one second for the other nodes to see the
    /// change. If the store is slow, an attempt that was about to start can still start afterwards.
    ///
    /// To wait until the running attempts have finished, poll [`Store::count_messages`] with
    /// `.running()` in the filter.
    pub async fn pause(&self) -> Result<(), StoreError> {
        self.apply(|change| change.paused = Some(true)).await
    }

    /// Resumes paused jobs. Pausing or resuming a whole function is independent of pausing or
    /// resuming its individual keys.
    pub async fn resume(&self) -> Result<(), StoreError> {
        self.apply(|change| change.paused = Some(false)).await
    }

    /// Resumes a paused function, and starts its queued jobs at about 100 per second. New jobs
    /// queue behind them, and the rate rises by a tenth every second until no job is waiting. Call
    /// [`resume`](Self::resume) to let all remaining jobs start immediately.
    ///
    /// If the jobs move to another node in the meantime, the rate normally goes back to 100 per
    /// second. But if all waiting jobs were enqueued very recently, the new node can start them all
    /// together. For a strict bound, give the function a rate.
    ///
    /// This method fails if a single key is selected. Set [a rate](Self::set_rate) for that key
    /// instead.
    pub async fn resume_gradually(&self) -> Result<(), StoreError> {
        self.apply(|change| {
            change.paused = Some(false);
            change.gradually = true;
        })
        .await
    }

    /// Sets how many attempts may run concurrently. The function must have the `limit`, `rate` or
    /// `per` option.
    pub async fn set_limit(&self, limit: usize) -> Result<(), StoreError> {
        self.apply(|change| change.limit = Some(limit)).await
    }

    /// Sets the rate at which attempts may start, such as `"10/s"`. The function must have the
    /// `limit`, `rate` or `per` option.
    pub async fn set_rate(&self, rate: &str) -> Result<(), StoreError> {
        self.apply(|change| change.rate = Some(rate.into())).await
    }

    /// Resets the limit and rate to the values declared on the job function. Paused jobs stay
    /// paused.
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
