//! Pure: `Order`, which decides which of the waiting jobs of a queue is next.

use std::ops::RangeInclusive;

use noex_gen_server::durable::{JobId, JobOptions};

use super::by_key::ByKey;
use super::oldest_first::OldestFirst;
use super::share::{Kind, Share};
use super::turn_rows::Sought;
use crate::backend::StoredTime;
use crate::backend::auxiliary::{Message, NextAttempt};
use crate::jobs::rows::NextCommit;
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
    fn pop(&mut self, share: Share) -> Option<Message>;

    /// Returns `true`, once, if the first page should be read again without a wake-up.
    fn poll_page(&mut self) -> bool {
        false
    }

    /// Returns the parts of the first page. No job is expected before `start`.
    fn page_parts(&mut self, start: NextAttempt, _now: StoredTime) -> Vec<Times> {
        vec![start..=NextAttempt::LATEST]
    }

    /// Returns what else must be read before `count` jobs are popped. In each round, the queue asks
    /// until this returns `None`, and passes each answer as a [`Notice`].
    fn poll_read(&mut self, _count: usize, _share: Share, _now: StoredTime) -> Option<Read> {
        None
    }

    fn handle_notice(&mut self, _notice: Notice<'_>) {}

    /// Adds its own rows to the commit, after the last `pop` of a round.
    fn end_round(&mut self, _commit: &mut NextCommit) {}

    /// Returns when it needs another round.
    fn poll_timeout(&self) -> Option<StoredTime> {
        None
    }

    /// Returns `true` if it holds back this job because of an operator's pause.
    fn is_paused(&self, _job: &Message) -> bool {
        false
    }

    /// Returns `true` if it *files* the jobs that can't begin: it gives them a `due` outside of the
    /// first page. It then also gets pages while no place is free.
    fn files_jobs(&self) -> bool {
        false
    }
}

/// Returns the order for the queue `number` of a function. A queue without commits has no rows of
/// an earlier order.
pub(crate) fn order_for(
    options: &JobOptions,
    key: JobKey,
    number: u8,
    has_commits: bool,
) -> Box<dyn Order> {
    match options.per {
        // The other queues only pass their jobs on to this one.
        Some(per) if number == 0 && options.alias_of.is_none() => {
            Box::new(ByKey::new(per, key, options.give_up_after, has_commits))
        }
        Some(_) | None => Box::new(OldestFirst::new(options.give_up_after.is_some())),
    }
}

/// A range of `due`.
pub(crate) type Times = RangeInclusive<NextAttempt>;

/// The earliest rows within some [`Times`].
#[derive(Debug)]
pub(crate) struct Page {
    /// The jobs among them that are due and only need a place, the earliest first.
    pub(crate) jobs: Vec<Message>,
    /// The times of the first row and the last one, whether or not they are among the `jobs`.
    pub(crate) first: NextAttempt,
    pub(crate) last: NextAttempt,
    /// Whether the store may have left rows out.
    pub(crate) is_full: bool,
    pub(crate) read_at: StoredTime,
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
pub(crate) enum Notice<'a> {
    /// The answer to [`Read::Page`].
    Page(Page),
    /// The answer to [`Read::Ranges`], with the rows of each range.
    Ranges(Vec<Vec<Message>>),
    /// The controls were read for the first time, or have changed.
    Controls(&'a Controls),
    /// An earlier queue has left jobs that may be retries.
    LeftRetries,
    /// The next commit stores a job that waits until this time.
    Waits(Kind, NextAttempt),
    /// The job that was popped last takes a place.
    Begun(JobId, Kind),
    /// Its commit is stored, and its attempt runs from this time on.
    Spawned(JobId, StoredTime),
    /// Its place is free.
    Ended(JobId, Kind),
}
