//! Pure: `JobGroups`, the number of jobs with each error or each key. This is not part of the
//! public API.

use std::cmp::Reverse;

use noex_core::sorted::{SortedMap, SortedSet, sort_by_key};
use noex_gen_server::durable::{JobId, stored_cast_of};
use serde::Serialize;
use serde_json::Value;

use super::waiting::MessageStatus;
use crate::backend::auxiliary::Message;
use crate::backend::{Key, StoredTime, json_of, with_uuid};
use crate::jobs::{Controls, error_group};

/// With more groups than this, the smaller half is forgotten.
const GROUPS_MAX: usize = 100_000;

/// Counts jobs by their groups.
#[derive(Debug)]
pub struct JobGroups {
    criterion: Criterion,
    groups: SortedMap<String, JobGroup>,
    /// The jobs that were counted as running. A later page can have them again, after a failure.
    running: SortedSet<JobId>,
}

#[derive(Debug)]
enum Criterion {
    Error,
    Owner,
    Parameter(String),
}

/// The jobs of one group. Each counts in `count`, and in one other field.
#[derive(Debug, Clone, Default, Serialize)]
#[non_exhaustive]
pub struct JobGroup {
    /// Their number.
    pub count: u64,
    waiting: u64,
    running: u64,
    retried: u64,
    parked: u64,
    /// When the oldest one was started.
    since: Option<StoredTime>,
}

impl JobGroups {
    /// Groups jobs by their last errors, as [`MessageFilter::error`](crate::MessageFilter::error)
    /// does.
    #[must_use]
    pub const fn by_error() -> Self {
        Self::new(Criterion::Error)
    }

    /// Groups jobs by the key of `per` as JSON, or by their owners if the function has no `per`.
    #[must_use]
    pub fn by_key(controls: Option<&Controls>) -> Self {
        match controls.and_then(|controls| controls.declared.per.as_ref()) {
            Some(per) if per.name != "job.key()" => {
                Self::new(Criterion::Parameter(per.name.clone()))
            }
            Some(_) | None => Self::new(Criterion::Owner),
        }
    }

    /// Counts the jobs of a page.
    pub(super) fn add(&mut self, page: &[(Key, Message)]) {
        for (_, row) in page {
            let Some(job) = row.id.job_id() else { continue };
            let Some(name) = self.criterion.of(row) else {
                continue;
            };
            let status = MessageStatus::of(row);
            if self.running.contains(&job) {
                continue;
            }
            if status == MessageStatus::Running {
                self.running.insert(job);
            }

            let group = self.groups.entry(name).or_default();
            group.count += 1;
            group.since = Some(group.since.unwrap_or(row.since).min(row.since));
            *match status {
                MessageStatus::Waiting => &mut group.waiting,
                MessageStatus::Running => &mut group.running,
                MessageStatus::RetryAt(_) => &mut group.retried,
                MessageStatus::Parked => &mut group.parked,
            } += 1;
        }
        if self.groups.len() > GROUPS_MAX {
            self.groups = self.take_largest(GROUPS_MAX / 2).into_iter().collect();
        }
    }

    /// Removes all groups, and returns the `limit` largest ones in their order.
    pub fn take_largest(&mut self, limit: usize) -> Vec<(String, JobGroup)> {
        let mut groups = Vec::from_iter(std::mem::take(&mut self.groups));
        sort_by_key(&mut groups, |(_, group)| Reverse(group.count));
        groups.truncate(limit);
        groups
    }

    const fn new(criterion: Criterion) -> Self {
        Self {
            criterion,
            groups: SortedMap::new(),
            running: SortedSet::new(),
        }
    }
}

impl Criterion {
    fn of(&self, job: &Message) -> Option<String> {
        let key = match self {
            Self::Error => return job.cause().map(error_group),
            Self::Owner => json_of(&job.id.source().key().0),
            Self::Parameter(name) => {
                let stored = json_of(&stored_cast_of(&job.data));
                let (_function, arguments) = stored["cast"].as_object()?.iter().next()?;
                let is_it = |field: &str| {
                    field.trim_matches('_') == name.trim_start_matches("r#").trim_matches('_')
                };
                let found = arguments
                    .as_object()?
                    .iter()
                    .find(|(field, _)| is_it(field));
                found.map_or(Value::Null, |(_, value)| value.clone())
            }
        };
        Some(with_uuid(key).to_string())
    }
}
