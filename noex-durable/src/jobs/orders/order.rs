//! Pure: `Order`, which decides which of the waiting jobs of a queue is next.

use noex_gen_server::durable::{JobId, JobOptions};

use super::by_key::ByKey;
use super::oldest_first::OldestFirst;
use super::share::Share;
use crate::backend::auxiliary::NextAttempt;
use crate::backend::{KeyHash, StoredTime};
use crate::jobs::rows::{LineKind, NextCommit, Page, PagePart, QueueRow, Sought, StoredJob};
use crate::jobs::{Controls, JobKey};

/// Chooses among the jobs that wait for a place. The queue does everything else: limits, deadlines,
/// cancelling, failures and commits.
///
/// An order that only sorts the first page needs the first three methods, like `NewestFirst` in
/// `queue/machine_tests.rs`. [`order_for`] chooses the order of a function.
pub(crate) trait Order: Send + Sync {
    /// Takes the first page. The order must forget the jobs of earlier reads, which may have ended.
    fn handle_page(&mut self, page: Page);

    /// Returns how many jobs it could offer, at most.
    fn waiting(&self) -> usize;

    /// Removes and returns the job for a free place. The queue begins it, or changes its row.
    fn pop(&mut self, share: Share) -> Option<StoredJob>;

    /// Returns `true`, once, if the first page should be read again without a wake-up.
    fn poll_page(&mut self) -> bool {
        false
    }

    /// Returns the parts of the first page. No job is expected before `start`.
    fn page_parts(&mut self, start: NextAttempt, _now: StoredTime) -> Vec<PagePart> {
        vec![PagePart::From(start)]
    }

    /// Returns what else must be read before `count` jobs are popped. In each round, the queue asks
    /// until this returns `None`, and passes each answer as a [`OrderNotice`].
    fn poll_read(&mut self, _count: usize, _share: Share, _now: StoredTime) -> Option<Read> {
        None
    }

    /// Returns the key of the job that was popped last, if the order has keys.
    fn popped_key(&self) -> Option<KeyHash> {
        None
    }

    fn handle_notice(&mut self, _notice: OrderNotice<'_>) {}

    /// Adds its own rows to the commit, after the last `pop` of a round.
    fn end_round(&mut self, _commit: &mut NextCommit) {}

    /// Returns when it needs another round.
    fn poll_timeout(&self) -> Option<StoredTime> {
        None
    }

    /// Returns `true` if it holds back this job because of an operator's pause.
    fn is_paused(&self, _job: &StoredJob) -> bool {
        false
    }

    /// Returns `true` if it *files* the jobs that can't begin: it gives them a `due` outside of the
    /// first page. It then also gets pages while no place is free.
    fn files_jobs(&self) -> bool {
        false
    }
}

/// Returns the order for the queue `number` of a function. A queue without commits has no rows of
/// an earlier order. `has_held_keys` says whether jobs may wait under the paused keys of an earlier
/// `per`, which only an order with keys can leave out.
pub(crate) fn order_for(
    options: &JobOptions,
    key: JobKey,
    number: u8,
    has_commits: bool,
    has_held_keys: bool,
) -> Box<dyn Order> {
    // The other queues only pass their jobs on to the first one.
    let is_first = number == 0 && options.alias_of.is_none();
    if is_first && (options.per.is_some() || has_held_keys) {
        let give_up_after = options.give_up_after;
        Box::new(ByKey::new(options.per, key, give_up_after, has_commits))
    } else {
        Box::new(OldestFirst::new(options.give_up_after.is_some()))
    }
}

/// A further read that an order needs.
#[derive(Debug)]
pub(crate) enum Read {
    /// The page from this time on.
    Page(NextAttempt),
    Ranges(Vec<Sought>),
}

/// What a queue tells its order.
#[derive(Debug)]
pub(crate) enum OrderNotice<'a> {
    /// The answer to [`Read::Page`], and when the first page was read.
    Page(Page, StoredTime),
    /// The answer to [`Read::Ranges`], with the rows of each range.
    Ranges(Vec<Vec<QueueRow>>),
    /// The controls were read for the first time, or have changed.
    Controls(&'a Controls),
    /// An earlier queue has left jobs that may be retries.
    LeftRetries,
    /// The next commit stores a job that waits until this time.
    Waits(LineKind, NextAttempt),
    /// The job that was popped last takes a place.
    Begun(JobId, LineKind),
    /// Its commit is stored, and its attempt runs from this time on.
    Spawned(JobId, StoredTime),
    /// An attempt that an earlier queue has begun takes a place. This comes before the first page.
    Adopted(&'a StoredJob, LineKind),
    /// The place of an attempt is free.
    Ended(JobId, LineKind),
}
