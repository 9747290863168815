//! Pure: `Feed`, the followers of one log on one node.

use std::collections::VecDeque;
use std::task::Waker;

use bytes::Bytes;
use noex_core::sorted::SortedMap;

use crate::backend::auxiliary_tables::{LogPage, PAGE_BYTES, PAGE_ROWS};

/// The capacity that the empty queue of a follower keeps.
const IDLE_CAPACITY: usize = 4;

pub(super) type FollowerId = u64;

/// What a follower yields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Item {
    Entry(u64, Bytes),
    Trimmed { first: u64 },
}

/// Each page and each message is offered to all followers. A follower takes what continues its
/// numbers, as far as it has room.
#[derive(Debug, Default)]
pub(super) struct Feed {
    followers: SortedMap<FollowerId, Follower>,
    /// The number of the log's next entry, as far as this node knows. 0 before the first answer.
    next: u64,
    /// `next` when the last read began.
    next_at_read: u64,
    /// The number after the last page. The next page is for the lowest follower above it, or else
    /// for the lowest one of all. So followers share pages, and take turns.
    sweep: u64,
}

#[derive(Debug, Default)]
struct Follower {
    /// The number of the next entry for `queue`.
    next: u64,
    /// `next` when the last read began, or 0. Only a read that begins later can show that a number
    /// does not exist: the follower may have it from another node.
    next_at_read: u64,
    queue: VecDeque<Item>,
    bytes: usize,
    waker: Option<Waker>,
}

impl Feed {
    /// Adds a follower of the entries after the number `after`.
    pub(super) fn add(&mut self, id: FollowerId, after: u64) {
        let follower = Follower {
            next: after + 1,
            ..Follower::default()
        };
        self.followers.insert(id, follower);
    }

    pub(super) fn remove(&mut self, id: FollowerId) {
        self.followers.remove(&id);
    }

    /// Takes the next item of a follower, or keeps its `waker`. Also returns whether the follower
    /// needs a page now.
    pub(super) fn take(&mut self, id: FollowerId, waker: &Waker) -> (Option<Item>, bool) {
        let follower = self
            .followers
            .get_mut(&id)
            .expect("a follower is removed when it is dropped");
        let item = follower.queue.pop_front();
        match &item {
            Some(Item::Entry(_, data)) => follower.bytes -= data.len(),
            Some(Item::Trimmed { .. }) => {}
            None => {
                follower.queue.shrink_to(IDLE_CAPACITY);
                follower.waker = Some(waker.clone());
            }
        }
        (item, follower.needs_page(self.next))
    }

    /// Handles the `entries` of a commit. The log's next number is `next` after it.
    pub(super) fn handle_news(
        &mut self,
        entries: &[(u64, Bytes)],
        next: u64,
        woken: &mut Vec<Waker>,
    ) {
        self.next = self.next.max(next);
        let from = entries.first().map_or(next, |(number, _)| *number);
        for follower in self.followers.values_mut() {
            follower.offer(from, entries);
            follower.wake(woken);
        }
    }

    /// Records that a read of this log begins.
    pub(super) fn begin_read(&mut self) {
        self.next_at_read = self.next;
        for follower in self.followers.values_mut() {
            follower.next_at_read = follower.next;
        }
    }

    /// Handles the answer to a read. Its entries are the stored ones from the number `from` on.
    pub(super) fn handle_page(&mut self, from: u64, page: &LogPage, woken: &mut Vec<Waker>) {
        // A log only gets shorter if a fail-over has lost commits.
        let has_shrunk = std::mem::take(&mut self.next_at_read) > page.next;
        if has_shrunk || page.next > self.next {
            self.next = page.next;
        }
        if let Some((last, _)) = page.entries.last() {
            self.sweep = last + 1;
        }
        for follower in self.followers.values_mut() {
            let is_beyond = std::mem::take(&mut follower.next_at_read) > page.next;
            if is_beyond || (follower.next < page.first && follower.has_room()) {
                follower.go_on_at(page.first);
            }
            follower.offer(from, &page.entries);
            follower.wake(woken);
        }
    }

    /// Returns the number with which the next page should begin, if a follower needs one.
    pub(super) fn wanted(&self) -> Option<u64> {
        let needy = self
            .followers
            .values()
            .filter(|follower| follower.needs_page(self.next));
        needy
            .map(|follower| follower.next)
            .min_by_key(|next| (*next <= self.sweep, *next))
    }

    pub(super) fn is_unused(&self) -> bool {
        self.followers.is_empty()
    }

    pub(super) fn into_wakers(self) -> impl Iterator<Item = Waker> {
        self.followers
            .into_values()
            .filter_map(|follower| follower.waker)
    }
}

impl Follower {
    /// Takes some of `entries`, which are all that the log has from the number `from` on.
    fn offer(&mut self, from: u64, entries: &[(u64, Bytes)]) {
        if self.next < from {
            return;
        }
        let seen = entries.partition_point(|(number, _)| *number < self.next);
        for (number, data) in &entries[seen..] {
            if !self.has_room() {
                return;
            }
            if *number > self.next {
                self.go_on_at(*number);
            }
            self.queue.push_back(Item::Entry(*number, data.clone()));
            self.bytes += data.len();
            self.next = number.saturating_add(1);
        }
    }

    fn go_on_at(&mut self, first: u64) {
        self.queue.push_back(Item::Trimmed { first });
        self.next = first;
    }

    fn wake(&mut self, woken: &mut Vec<Waker>) {
        if !self.queue.is_empty()
            && let Some(waker) = self.waker.take()
        {
            woken.push(waker);
        }
    }

    fn has_room(&self) -> bool {
        self.queue.len() < PAGE_ROWS && self.bytes < PAGE_BYTES
    }

    fn needs_page(&self, next_of_log: u64) -> bool {
        self.queue.is_empty() && self.next != next_of_log
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    fn entries(numbers: Range<u64>) -> Vec<(u64, Bytes)> {
        numbers.map(|number| (number, Bytes::new())).collect()
    }

    /// Answers the read that the feed wants, from a log with these numbers.
    fn read(feed: &mut Feed, log: Range<u64>) {
        let from = feed.wanted().unwrap();
        feed.begin_read();
        answer(feed, from, log);
    }

    fn answer(feed: &mut Feed, from: u64, log: Range<u64>) {
        let mut entries = entries(from.max(log.start)..log.end);
        entries.truncate(PAGE_ROWS);
        let first = log.start;
        let next = log.end;
        let page = LogPage {
            first,
            next,
            entries,
        };
        feed.handle_page(from, &page, &mut Vec::new());
    }

    fn tell(feed: &mut Feed, numbers: Range<u64>) {
        feed.handle_news(&entries(numbers.clone()), numbers.end, &mut Vec::new());
    }

    /// Returns the numbers that a follower has now. `Err` stands for `Trimmed`.
    fn drain(feed: &mut Feed, id: FollowerId) -> Vec<Result<u64, u64>> {
        let items = std::iter::from_fn(|| feed.take(id, Waker::noop()).0);
        let number = |item| match item {
            Item::Entry(number, _) => Ok(number),
            Item::Trimmed { first } => Err(first),
        };
        items.map(number).collect()
    }

    #[test]
    fn a_follower_ignores_lower_numbers_and_reads_after_a_higher_one() {
        let mut feed = Feed::default();
        feed.add(1, 0);
        tell(&mut feed, 1..3);
        tell(&mut feed, 2..4);
        tell(&mut feed, 5..6);
        assert_eq!(drain(&mut feed, 1), [Ok(1), Ok(2), Ok(3)]);
        read(&mut feed, 1..6);
        assert_eq!(drain(&mut feed, 1), [Ok(4), Ok(5)]);
        assert_eq!(feed.wanted(), None);
    }

    #[test]
    fn a_read_that_began_earlier_does_not_show_that_a_follower_is_beyond_the_end() {
        let mut feed = Feed::default();
        feed.begin_read();
        feed.add(1, 5);
        feed.add(2, 9);
        answer(&mut feed, 1, 1..3);
        assert_eq!(drain(&mut feed, 1), []);
        read(&mut feed, 1..7);
        assert_eq!(drain(&mut feed, 1), [Ok(6)]);
        assert_eq!(drain(&mut feed, 2), [Err(1)]);
    }

    #[test]
    fn a_follower_that_is_not_polled_holds_one_page_and_needs_no_reads() {
        let mut feed = Feed::default();
        feed.add(1, 0);
        tell(&mut feed, 1..1_000);
        for first in 1_000..1_010 {
            feed.begin_read();
            answer(&mut feed, first, first..first);
        }
        assert_eq!(feed.wanted(), None);
        assert_eq!(drain(&mut feed, 1).len(), PAGE_ROWS);
    }

    #[test]
    fn followers_share_a_page_and_a_long_catch_up_delays_no_other_one() {
        let mut feed = Feed::default();
        for (id, after) in [(1, 0), (2, 100), (3, 9_990)] {
            feed.add(id, after);
        }
        read(&mut feed, 1..10_000);
        assert_eq!(drain(&mut feed, 1).len(), 256);
        assert_eq!(drain(&mut feed, 2).len(), 156);
        read(&mut feed, 1..10_000);
        assert_eq!(drain(&mut feed, 3).len(), 9);
    }

    #[test]
    fn a_log_that_has_lost_commits_is_followed_from_its_beginning() {
        let mut feed = Feed::default();
        feed.add(1, 0);
        tell(&mut feed, 1..4);
        drain(&mut feed, 1);
        feed.begin_read();
        answer(&mut feed, 1, 1..2);
        assert_eq!(drain(&mut feed, 1), [Err(1), Ok(1)]);
        assert_eq!(feed.wanted(), None);
    }
}
