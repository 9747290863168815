//! `Selection`: lists, counts and changes the messages that a filter selects, one page at a time.
//! This is not part of the public API.
//!
//! A server may have a message in its memory, so only parked ones are removed. Others are parked
//! first, and removed after every server has noticed that. `docs/design/store-tools.md` has the rules.
//!
//! Running jobs are selected in the first pass only, or the jobs that take their places would be
//! removed too. A change remembers the IDs of the jobs that it has selected as running or retried,
//! because they are neither once they are parked. The last round of a discard does not wait, so
//! that it can remove a timer that keeps setting itself.

use std::sync::Arc;
use std::time::Duration;

use noex_core::id::EncodedKey;
use noex_core::runtime::sleep;
use noex_core::sorted::SortedSet;
use tokio::time::Instant;

use super::job_groups::JobGroups;
use super::job_search::find_job;
use super::key_pattern::KeyPattern;
use super::listing::Listed;
use super::message_filter::MessageFilter;
use super::picked::{Identity, Picked};
use super::predecessors::jobs_of_predecessors;
use crate::backend::auxiliary::Message;
use crate::backend::auxiliary_tables::{AuxiliaryTables, MessageList, PARK_DELAY, RowVerdict};
use crate::backend::{Key, MessageRef, Stage, StoreError, StoredTime};
use crate::jobs::{
    JobRow, is_discarded, job_function_of, may_have_series, remove_series, verdict_to_discard,
};

/// How often a message is parked at most. A commit can lock its row, or replace it with a failure or
/// with the next timer.
const ROUNDS_MAX: usize = 3;

/// The pause between two passes that park jobs.
const PASS_PAUSE: Duration = Duration::from_millis(200);

/// How many of these passes may find jobs that are not parked.
const PASSES_MAX: usize = 100;

const ESCAPING: &str = "some jobs keep beginning again while they are parked; try again";

/// The messages that a filter selects in a store.
#[expect(missing_debug_implementations, reason = "the tables have none")]
pub struct Selection<'a> {
    tables: &'a dyn AuxiliaryTables,
    filter: MessageFilter,
    /// The only receiver that can have selected messages, if it is known.
    receiver: Option<EncodedKey>,
    park_delay: Duration,
    picked: Picked,
    /// Whether it has left jobs to their queues. A later round must not remove these.
    has_given_up: bool,
    /// Whether the owners of discarded jobs get a result.
    tells_owners: bool,
}

/// A position in a [`Selection`]. It only advances, so no message is returned twice.
#[expect(missing_debug_implementations, reason = "the tables have none")]
pub struct SelectedPages<'a> {
    selection: &'a Selection<'a>,
    /// The last row that was read, or `None` before the first one.
    after: Option<MessageRef>,
    is_finished: bool,
    /// After this time, no page is read except for the first one.
    deadline: Option<Instant>,
    has_read: bool,
}

/// A count of messages.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tally {
    /// The number of messages and timers.
    pub count: u64,
    /// How many of them are parked.
    pub parked: u64,
    /// How many of them are jobs whose owner a discard tells.
    pub owners: u64,
    /// The highest number that one of them has, or the time at which the last job was started.
    pub newest: u64,
    /// The lowest [`safe_until`](crate::JobInfo::safe_until) of the parked jobs, in milliseconds since
    /// 1970.
    pub safe_until: Option<StoredTime>,
}

/// The result of applying a verdict to all selected messages.
#[derive(Default)]
struct Pass {
    /// The number of messages that needed the verdict, and of those that it has changed.
    found: u64,
    changed: u64,
    has_found_jobs: bool,
}

impl<'a> Selection<'a> {
    /// Looks up the receiver of the filter, if a person has written it.
    ///
    /// # Errors
    /// Those of `tables`, or [`StoreError::Codec`] if the filter has an invalid key.
    pub async fn new(
        tables: &'a dyn AuxiliaryTables,
        filter: &MessageFilter,
    ) -> Result<Self, StoreError> {
        if let Some(error) = &filter.error {
            return Err(error.clone());
        }
        let receiver = match (&filter.only, &filter.receiver) {
            (Some(MessageRef(key, _)), _) => Some(key.clone()),
            (None, Some(pattern)) => find_receiver(tables, &filter.kind, pattern).await?,
            (None, None) => None,
        };
        Ok(Self {
            tables,
            filter: filter.clone(),
            receiver,
            park_delay: PARK_DELAY,
            picked: Picked::default(),
            has_given_up: false,
            tells_owners: true,
        })
    }

    /// Declares that no server can use the store, so that nothing has to wait for one.
    pub const fn assume_no_servers(&mut self) {
        self.park_delay = Duration::ZERO;
    }

    /// Makes a discard remove jobs without a result for their owners.
    pub const fn tell_no_owner(&mut self) {
        self.tells_owners = false;
    }

    /// Parks the messages, and returns how many of them are parked in the end.
    ///
    /// # Errors
    /// Those of the tables, or [`StoreError::Unavailable`] if jobs keep escaping. Some of the
    /// messages may have been parked.
    pub async fn park(mut self) -> Result<u64, StoreError> {
        self.leave_out_later_messages().await?;
        for _round in 0..ROUNDS_MAX {
            if self.park_and_wait().await? == 0 {
                break;
            }
        }
        Ok(self.count().await?.parked)
    }

    /// Retries those of the messages that are parked, and returns their number.
    ///
    /// # Errors
    /// Those of the tables. Some of the messages may have been retried.
    pub async fn retry(mut self) -> Result<u64, StoreError> {
        self.filter.is_parked_only = true;
        Ok(self.apply(RowVerdict::Retry).await?.changed)
    }

    /// Like [`retry`](Self::retry), and also ends the delays of those that wait for another
    /// attempt.
    ///
    /// # Errors
    /// Those of the tables. Some of the messages may have been retried.
    pub async fn retry_now(self) -> Result<u64, StoreError> {
        let mut count = 0;
        let mut pages = self.pages(None);
        while let Some(page) = pages.next().await? {
            // A row with trials is no longer delayed after the first verdict, so it counts once.
            for verdict in [RowVerdict::Retry, RowVerdict::Hasten] {
                let rows = page.iter().filter(|(_, row)| verdict.applies_to(row));
                let rows = Vec::from_iter(rows.map(|(to, row)| (to.clone(), row.id.clone())));
                if !rows.is_empty() {
                    count += self.tables.settle(&rows, verdict).await?;
                }
            }
        }
        Ok(count)
    }

    /// Removes the messages, and returns how many it has removed.
    ///
    /// # Errors
    /// As for [`park`](Self::park). Some of the messages may have been removed, and others parked.
    pub async fn discard(mut self) -> Result<u64, StoreError> {
        let needs_parking = !self.filter.is_parked_only;
        if needs_parking {
            self.leave_out_later_messages().await?;
        }
        // Even a parked job can escape a pass, because its trial gives it another row.
        let mut removed = 0;
        for round in 1..=ROUNDS_MAX {
            if round == ROUNDS_MAX {
                // A timer that keeps setting itself again would escape during each wait.
                self.park_delay = Duration::ZERO;
            }
            if needs_parking {
                self.park_and_wait().await?;
            }
            let pass = self.apply(RowVerdict::Discard).await?;
            removed += pass.changed;
            let may_have_missed = !needs_parking && pass.found > 0 && self.has_moving_jobs();
            if pass.changed == pass.found && !may_have_missed {
                break;
            }
        }
        Ok(removed)
    }

    /// Returns the pages `after` a position, or else all of them.
    #[must_use]
    pub fn pages(&self, after: Option<MessageRef>) -> SelectedPages<'_> {
        SelectedPages {
            selection: self,
            // One job is on the first page, wherever it has moved since.
            is_finished: self.filter.job.is_some() && after.is_some(),
            after: after.or_else(|| self.start()),
            deadline: None,
            has_read: false,
        }
    }

    /// Counts the messages.
    ///
    /// # Errors
    /// Those of the tables.
    pub async fn count(&self) -> Result<Tally, StoreError> {
        self.pages(None).count().await
    }

    /// Without this, a busy sender would always have messages that are not parked yet.
    async fn leave_out_later_messages(&mut self) -> Result<(), StoreError> {
        if self.filter.up_to.is_none() {
            let mut newest = self.count().await?.newest;
            if self.has_moving_jobs() {
                newest = newest.max(self.count().await?.newest);
            }
            self.filter = self.filter.clone().up_to(newest);
        }
        Ok(())
    }

    /// Returns the number of messages that were not parked before.
    async fn park_and_wait(&mut self) -> Result<u64, StoreError> {
        let found = self.apply(RowVerdict::Park).await?.found;
        if self.has_moving_jobs() {
            return self.keep_jobs_parked(found).await;
        }
        self.picked.is_complete = true;
        if found > 0 {
            sleep(self.park_delay).await;
        }
        Ok(found)
    }

    /// Goes on after a pass that has `found` some jobs, until none has escaped for the whole delay.
    /// A job that begins or fails gets a new row, which is not parked.
    async fn keep_jobs_parked(&mut self, mut found: u64) -> Result<u64, StoreError> {
        let began = Instant::now();
        let mut parked_at = began;
        let mut passes = 0;
        while passes < PASSES_MAX {
            // A job that keeps failing may have been in an attempt at first. But a job that runs
            // only later has taken the place of a parked one.
            if !self.filter.is_retried_only || began.elapsed() >= self.park_delay {
                self.picked.is_complete = true;
            }

            let has_waited = found == 0 || parked_at.elapsed() >= self.park_delay;
            let pass = self.apply(RowVerdict::Park).await?;
            if pass.has_found_jobs {
                found += pass.found;
                parked_at = Instant::now();
                passes += 1;
            } else if has_waited {
                self.picked.is_complete = true;
                return Ok(found);
            }
            sleep(PASS_PAUSE).await;
        }
        Err(StoreError::Unavailable(ESCAPING.into()))
    }

    async fn apply(&mut self, verdict: RowVerdict) -> Result<Pass, StoreError> {
        let mut pass = Pass::default();
        let mut picked = Vec::new();
        let mut has_given_up = false;
        let is_removed = verdict == RowVerdict::Discard;
        let tells_owners = is_removed && self.tells_owners;
        let mut pages = self.pages(None);
        while let Some(page) = pages.next().await? {
            let mut rows = Vec::new();
            let mut given_up = Vec::new();
            let ownerless = if tells_owners {
                jobs_of_predecessors(self.tables, &page).await?
            } else {
                SortedSet::new()
            };
            for (receiver, message) in page {
                // Such a row can also move to a later page of this pass.
                if is_discarded(&message) && (has_given_up || self.has_given_up) {
                    continue;
                }
                let needs_queue = tells_owners
                    && verdict_to_discard(&message) == RowVerdict::GiveUp
                    && !ownerless.contains(&message.id);
                if is_removed && !needs_queue && may_have_series(&message) {
                    // A trial must not go on without its steps.
                    let row = [(receiver.clone(), message.id.clone())];
                    if message.has_trials()
                        && self.tables.settle(&row, RowVerdict::Park).await? == 0
                    {
                        pass.found += 1;
                        continue;
                    }
                    remove_series(self.tables, &receiver, &message.id).await?;
                }
                if self.filter.excludes_parked() {
                    picked.push(Identity::of(&receiver, &message.id));
                }
                if needs_queue {
                    given_up.push((receiver, message.id));
                } else if verdict != RowVerdict::Park || !message.due.is_parked() {
                    pass.has_found_jobs |= message.id.is_job();
                    rows.push((receiver, message.id));
                }
            }

            has_given_up |= !given_up.is_empty();
            for (rows, verdict) in [(rows, verdict), (given_up, RowVerdict::GiveUp)] {
                if !rows.is_empty() {
                    pass.found += rows.len() as u64;
                    pass.changed += self.tables.settle(&rows, verdict).await?;
                }
            }
        }

        self.has_given_up |= has_given_up;
        self.picked.rows.extend(picked);
        Ok(pass)
    }

    /// Returns `true` if one pass can miss a job, because it moves to a page that was read already.
    fn has_moving_jobs(&self) -> bool {
        job_function_of(&self.filter.kind).is_some() && !self.park_delay.is_zero()
    }

    fn selects(&self, receiver: &Key, row: &Message) -> bool {
        if self.filter.excludes_parked() {
            if self.picked.rows.contains(&Identity::of(receiver, &row.id)) {
                return true;
            }
            if self.picked.is_complete {
                return false;
            }
        }
        self.filter.matches(&receiver.key, row)
    }

    fn start(&self) -> Option<MessageRef> {
        match &self.filter.only {
            Some(only) => Some(only.shortly_before()),
            None => self.receiver.clone().map(MessageRef::before),
        }
    }

    fn ends_before(&self, position: &MessageRef) -> bool {
        match (&self.filter.only, &self.receiver) {
            (Some(only), _) => only < position,
            (None, Some(receiver)) => *receiver < position.0,
            (None, None) => false,
        }
    }
}

impl SelectedPages<'_> {
    /// Ends the pages after this `time`, even if there is a [rest](Self::rest).
    #[must_use]
    pub fn within(mut self, time: Duration) -> Self {
        self.deadline = Some(Instant::now() + time);
        self
    }

    /// Lists up to `limit` messages, and keeps only what `show` makes of each. The others are the
    /// [rest](Self::rest).
    ///
    /// # Errors
    /// Those of the tables.
    pub async fn list<T>(
        &mut self,
        limit: usize,
        show: fn(&Listed) -> T,
    ) -> Result<Vec<T>, StoreError> {
        let mut shown = Vec::new();
        let mut last = None;
        while let Some(page) = self.next().await? {
            for (receiver, row) in &page {
                if shown.len() == limit {
                    self.after = last;
                    self.is_finished = false;
                    return Ok(shown);
                }
                let listed = Listed::read(self.selection.tables, receiver, row).await?;
                shown.push(show(&listed));
                last = Some(listed.id);
            }
        }
        Ok(shown)
    }

    /// Counts the messages.
    ///
    /// # Errors
    /// Those of the tables.
    pub async fn count(&mut self) -> Result<Tally, StoreError> {
        let mut tally = Tally::default();
        while let Some(page) = self.next().await? {
            for (_, row) in &page {
                tally.count += 1;
                tally.parked += u64::from(row.is_parked());
                tally.owners += u64::from(verdict_to_discard(row) == RowVerdict::GiveUp);
                tally.newest = tally.newest.max(row.order());
                if row.is_parked()
                    && let Ok(job) = JobRow::decode(row)
                    && let Some(time) = job.safe_until()
                {
                    tally.safe_until = Some(tally.safe_until.unwrap_or(time).min(time));
                }
            }
        }
        Ok(tally)
    }

    /// Counts the jobs in `groups`.
    ///
    /// # Errors
    /// Those of the tables.
    pub async fn count_in(&mut self, groups: &mut JobGroups) -> Result<(), StoreError> {
        while let Some(page) = self.next().await? {
            groups.add(&page);
        }
        Ok(())
    }

    /// Returns the selected ones among the next page of the store, with their receivers, or `None`
    /// at the end. A page may be empty, even if more follow.
    ///
    /// # Errors
    /// Those of the tables.
    pub async fn next(&mut self) -> Result<Option<Vec<(Key, Message)>>, StoreError> {
        let is_late = self.has_read && self.deadline.is_some_and(|end| Instant::now() >= end);
        if self.is_finished || is_late {
            return Ok(None);
        }
        self.has_read = true;

        let Selection { tables, filter, .. } = self.selection;
        if let Some(id) = filter.job {
            let found = find_job(*tables, &filter.kind, id).await?;
            self.is_finished = true;
            let found = found.filter(|(queue, row)| self.selection.selects(queue, row));
            return Ok(Some(Vec::from_iter(found)));
        }

        let mut list = MessageList {
            kind: Arc::clone(&filter.kind),
            is_parked_only: filter.is_parked_only,
            after: self.after.clone().map(Into::into),
        };
        if let Some(lane) = filter.lane()
            && self.selection.receiver.is_none()
            && !filter.is_parked_only
        {
            let Some((key, id)) = tables.skip_to_sender(&list, &lane).await? else {
                self.is_finished = true;
                return Ok(Some(Vec::new()));
            };
            let start = MessageRef(key, id).shortly_before();
            list.after = self.after.clone().max(Some(start)).map(Into::into);
        }
        let stored = tables.list_messages(&list).await?;
        self.is_finished = stored.is_empty();

        let mut page = Vec::new();
        for (to, message) in stored {
            let position = MessageRef(to.key.key.clone(), message.id.clone());
            if self.selection.ends_before(&position) {
                self.is_finished = true;
                break;
            }
            if message.id.kind().is_internal() {
                self.after = Some(MessageRef(to.key.key, Stage::Running.start()));
                continue;
            }
            self.after = if filter.ends_at(&message) {
                Some(MessageRef::after(to.key.key.clone()))
            } else {
                Some(position)
            };
            if self.selection.selects(&to.key, &message) {
                page.push((to.key, message));
            }
        }
        Ok(Some(page))
    }

    /// Returns the position after which the remaining pages begin, or `None` if none is left.
    #[must_use]
    pub fn rest(self) -> Option<MessageRef> {
        if self.is_finished { None } else { self.after }
    }
}

/// Returns the key that `pattern` stands for, or `None` if all keys must be compared with it.
async fn find_receiver(
    tables: &dyn AuxiliaryTables,
    kind: &Arc<str>,
    pattern: &KeyPattern,
) -> Result<Option<EncodedKey>, StoreError> {
    if pattern.is_exact() {
        return Ok(pattern.readings.first().cloned());
    }
    for key in &pattern.readings {
        let list = MessageList::all(
            Arc::clone(kind),
            Some(MessageRef::before(key.clone()).into()),
        );
        let rows = tables.list_messages(&list).await?;
        if rows.first().is_some_and(|(to, _)| to.key.key == *key) {
            return Ok(Some(key.clone()));
        }
    }
    Ok(None)
}
