//! Pure: `Feeds`, the logs that a node follows, and which of them it reads next.

use std::collections::VecDeque;
use std::task::Waker;
use std::time::{Duration, Instant};

use bytes::Bytes;
use noex_core::sorted::{SortedMap, SortedSet};

use super::feed::{Feed, FollowerId, Item};
use super::reader::NUMBER_MAX;
use crate::backend::Key;
use crate::backend::auxiliary_tables::{LogPage, LogPosition, LogRead, PAGE_ROWS};

/// How often the ends of all logs are read, in case that a message was lost.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The delay between joining the group of a log and reading its end again. The read finds the entries
/// that were published before the server's node learned of the new member.
const JOIN_TIME: Duration = Duration::from_millis(50);

/// The pause after a request has failed.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The maximum number of pages in one request, and of ends for each page that is allowed.
const PAGES_MAX: usize = 64;
const ENDS_PER_PAGE: usize = 4;

#[derive(Debug)]
pub(super) enum Input<'a> {
    /// The entries of a commit, and the next number after it.
    News(&'a Key, &'a [(u64, Bytes)], u64),
    /// The pages for the first reads of the last [`Output::Read`], or `None` if that has failed.
    Answer(Vec<LogRead>, Option<Vec<LogPage>>),
}

#[derive(Debug)]
pub(super) enum Output {
    Join(Key),
    Leave(Key),
    /// No output may be polled until this is answered.
    Read(Vec<LogRead>),
}

#[derive(Debug)]
pub(super) struct Feeds {
    feeds: SortedMap<Key, Feed>,
    last_id: FollowerId,
    outputs: VecDeque<Output>,
    /// The logs of which a follower may need a page.
    pages: KeyQueue,
    /// The logs of which the end is to be read, now and later.
    ends: KeyQueue,
    joined: VecDeque<(Instant, Key)>,
    next_poll: Option<Instant>,
    paused_until: Option<Instant>,
    /// How many pages the next request may have. Many pages may be too large for its time-out.
    pages_max: usize,
    /// The followers that have got an item. The shell wakes them.
    pub(super) woken: Vec<Waker>,
}

/// A queue without duplicates.
#[derive(Debug, Default)]
struct KeyQueue {
    order: VecDeque<Key>,
    keys: SortedSet<Key>,
}

impl Feeds {
    pub(super) fn new() -> Self {
        Self {
            feeds: SortedMap::new(),
            last_id: 0,
            outputs: VecDeque::new(),
            pages: KeyQueue::default(),
            ends: KeyQueue::default(),
            joined: VecDeque::new(),
            next_poll: None,
            paused_until: None,
            pages_max: PAGES_MAX,
            woken: Vec::new(),
        }
    }

    /// Adds a follower of the entries after the number `after`.
    pub(super) fn add(&mut self, key: &Key, after: u64, now: Instant) -> FollowerId {
        let feed = self.feeds.entry(key.clone()).or_insert_with(|| {
            self.outputs.push_back(Output::Join(key.clone()));
            self.joined.push_back((now + JOIN_TIME, key.clone()));
            Feed::default()
        });
        self.last_id += 1;
        feed.add(self.last_id, after);
        self.pages.push(key);
        self.next_poll.get_or_insert(now + POLL_INTERVAL);
        self.last_id
    }

    /// Removes a follower. Its node stays in the group until the next poll, because the next
    /// follower often comes at once.
    pub(super) fn remove(&mut self, key: &Key, id: FollowerId) {
        if let Some(feed) = self.feeds.get_mut(key) {
            feed.remove(id);
        }
    }

    /// Takes the next item of a follower, or keeps its `waker`.
    pub(super) fn take(&mut self, key: &Key, id: FollowerId, waker: &Waker) -> Option<Item> {
        let feed = self.feeds.get_mut(key);
        let (item, needs_page) = feed.expect("a feed outlives its followers").take(id, waker);
        if needs_page {
            self.pages.push(key);
        }
        item
    }

    pub(super) fn handle_input(&mut self, input: Input<'_>, now: Instant) {
        match input {
            Input::News(key, entries, next) => {
                self.change(key, |feed, woken| feed.handle_news(entries, next, woken));
            }
            Input::Answer(reads, Some(pages)) => {
                self.pages_max = PAGES_MAX.min(2 * self.pages_max);
                // These get their turn before the next pages of the answered logs.
                for unanswered in &reads[pages.len()..] {
                    self.pages.push(&unanswered.key);
                }
                for (read, page) in reads.iter().zip(&pages) {
                    let from = match read.from {
                        LogPosition::After(number) => number + 1,
                        LogPosition::Before(_) => page.next,
                    };
                    self.change(&read.key, |feed, woken| feed.handle_page(from, page, woken));
                }
            }
            Input::Answer(reads, None) => {
                self.pages_max = 1;
                self.paused_until = Some(now + RETRY_DELAY);
                // The next poll reads the ends again.
                for read in &reads {
                    self.pages.push(&read.key);
                }
            }
        }
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        self.paused_until.take_if(|end| *end <= now);
        while let Some((_, key)) = self.joined.pop_front_if(|(time, _)| *time <= now) {
            self.ends.push(&key);
        }
        if self.next_poll.is_none_or(|poll| now < poll) {
            return;
        }
        let unused = self.feeds.extract_if(.., |_, feed| feed.is_unused());
        self.outputs
            .extend(unused.map(|(key, _)| Output::Leave(key)));
        self.pages.retain(|key| self.feeds.contains_key(key));
        self.ends.retain(|key| self.feeds.contains_key(key));
        for key in self.feeds.keys() {
            self.ends.push(key);
        }
        self.next_poll = if self.feeds.is_empty() {
            None
        } else {
            Some(now + POLL_INTERVAL)
        };
    }

    pub(super) fn poll_output(&mut self) -> Option<Output> {
        if !self.outputs.is_empty() || self.paused_until.is_some() {
            return self.outputs.pop_front();
        }

        // The ends are first, because the store leaves out the reads after some large pages.
        let ends = std::iter::from_fn(|| self.ends.pop());
        let ends = ends.take(ENDS_PER_PAGE * self.pages_max);
        let mut reads = Vec::from_iter(ends.map(LogRead::bounds));

        let reads_max = reads.len() + self.pages_max;
        while reads.len() < reads_max
            && let Some(key) = self.pages.pop()
        {
            if let Some(number) = self.feeds.get(&key).and_then(Feed::wanted) {
                reads.push(LogRead {
                    key,
                    from: LogPosition::After(NUMBER_MAX.min(number - 1)),
                    limit: PAGE_ROWS,
                });
            }
        }

        for read in &reads {
            if let Some(feed) = self.feeds.get_mut(&read.key) {
                feed.begin_read();
            }
        }
        if reads.is_empty() {
            None
        } else {
            Some(Output::Read(reads))
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let joined = self.joined.front().map(|(time, _)| *time);
        [self.next_poll, self.paused_until, joined]
            .into_iter()
            .flatten()
            .min()
    }

    /// Returns `true` if a follower may wait for a read.
    pub(super) fn needs_pages(&self) -> bool {
        !self.pages.order.is_empty()
    }

    pub(super) fn into_wakers(self) -> impl Iterator<Item = Waker> {
        self.feeds.into_values().flat_map(Feed::into_wakers)
    }

    fn change(&mut self, key: &Key, change: impl FnOnce(&mut Feed, &mut Vec<Waker>)) {
        if let Some(feed) = self.feeds.get_mut(key) {
            change(feed, &mut self.woken);
            if feed.wanted().is_some() {
                self.pages.push(key);
            }
        }
    }
}

impl KeyQueue {
    fn push(&mut self, key: &Key) {
        if self.keys.insert(key.clone()) {
            self.order.push_back(key.clone());
        }
    }

    fn pop(&mut self) -> Option<Key> {
        self.keys.take(&self.order.pop_front()?)
    }

    fn retain(&mut self, is_kept: impl Fn(&Key) -> bool) {
        self.order.retain(&is_kept);
        self.keys.retain(&is_kept);
    }
}
