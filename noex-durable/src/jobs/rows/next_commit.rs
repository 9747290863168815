//! Pure: `NextCommit`, which collects what a queue stores at the end of its round.

use std::mem;

use noex_core::sorted::SortedMap;

use super::changes::{Change, Effect, Reason};
use super::row::JobRow;
use super::setback::Setback;
use super::stored_job::StoredJob;
use super::write::Write;
use crate::backend::StoredTime;
use crate::backend::auxiliary::{MessageId, NextAttempt};
use crate::jobs::JobError;
use crate::messages::stored_cause;

#[derive(Debug, Default)]
pub(crate) struct NextCommit {
    /// The effects, by the row that each one replaces.
    pub(crate) effects: SortedMap<MessageId, Effect>,
    /// The rows of series. They are only stored if the effect of the same row is.
    steps: SortedMap<MessageId, Vec<Write>>,
    /// The rows of the order and the removal of an update, which are stored in any case.
    pub(crate) order_writes: Vec<Write>,
}

impl NextCommit {
    pub(crate) fn change(&mut self, old: MessageId, effect: Effect) {
        self.effects.insert(old, effect);
    }

    /// Stores a row that has got another `due`, unless it changes anyway.
    pub(crate) fn put(&mut self, row: StoredJob) {
        self.effects
            .entry(row.row_id.clone())
            .or_insert(Effect::Put(row));
    }

    pub(crate) fn set_back(
        &mut self,
        old: MessageId,
        setback: Setback,
        reason: Reason,
        now: StoredTime,
    ) {
        let effect = match setback {
            Setback::Kept(job) => Effect::Keep { job, reason },
            Setback::GaveUp(job) => {
                if let Some(series) = job.series() {
                    self.steps_of(&old).push(series.purge(now));
                }
                let cause = job.error.as_deref().unwrap_or_default().into();
                Effect::abandon(job, JobError::GaveUp(cause))
            }
        };
        self.change(old, effect);
    }

    /// Returns `None` for a damaged row, and parks it.
    pub(crate) fn open_or_park(&mut self, row: &StoredJob) -> Option<JobRow> {
        let cause = match row.open() {
            Ok(job) => return Some(job),
            Err(cause) => cause,
        };
        let parked = StoredJob {
            due: NextAttempt::PARKED,
            failures: row.failures.max(1),
            error: Some(stored_cause(&cause)),
            ..row.clone()
        };
        self.change(row.row_id.clone(), Effect::Park(parked));
        None
    }

    pub(crate) fn steps_of(&mut self, old: &MessageId) -> &mut Vec<Write> {
        self.steps.entry(old.clone()).or_default()
    }

    pub(crate) fn forget(&mut self, old: &MessageId) {
        self.effects.remove(old);
        self.steps.remove(old);
    }

    pub(crate) fn take_changes(&mut self) -> Vec<Change> {
        let mut changes = Vec::new();
        for (old, effect) in mem::take(&mut self.effects) {
            let steps = self.steps.remove(&old).unwrap_or_default();
            changes.push(Change { old, effect, steps });
        }
        debug_assert!(self.steps.is_empty(), "steps go with a change");
        changes
    }

    /// Returns `true` if this changes the row, so that what the store has is outdated.
    pub(crate) fn has(&self, row: &MessageId) -> bool {
        self.effects.contains_key(row)
    }
}
