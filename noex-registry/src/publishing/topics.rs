//! `Topics`: the groups that have listeners on this node, by their buckets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::bucket::Bucket;
use super::topic::{Cursor, Topic};

/// How long `listen` and `subscribe` wait at most for the other nodes.
pub(super) const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a bucket without listeners stays announced, so that a reconnect changes no entry.
const IDLE_TIME: Duration = Duration::from_mins(1);

/// The least time between two searches for idle buckets.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Topics {
    buckets: BTreeMap<Bucket, Announced>,
    /// When the next bucket may have been idle for long enough.
    pub(super) check_at: Option<Instant>,
    pub(super) listeners: usize,
    pub(super) is_closed: bool,
}

/// A bucket whose hidden group this node has joined.
struct Announced {
    /// Sorted by their groups.
    topics: Vec<Arc<Topic>>,
    /// When the bucket was added, or has lost its last topic.
    since: Instant,
    /// Exists until the connected nodes have confirmed the bucket.
    confirmed: Option<Arc<Notify>>,
}

/// The result of an attempt to add a listener.
pub(super) enum Added {
    Listener(Arc<Topic>, Cursor),
    /// The caller must announce the bucket, and try again.
    Bucket,
    /// The caller must wait for the confirmation or the deadline, and try again.
    NotYet(Arc<Notify>, Instant),
}

impl Topics {
    pub(super) fn add_listener(&mut self, group: &str) -> Added {
        let Some(bucket) = self.buckets.get_mut(&Bucket::of(group)) else {
            let bucket = Announced {
                topics: Vec::new(),
                since: Instant::now(),
                confirmed: Some(Arc::default()),
            };
            self.check_at.get_or_insert(bucket.since + IDLE_TIME);
            self.buckets.insert(Bucket::of(group), bucket);
            return Added::Bucket;
        };
        let deadline = bucket.since + ANNOUNCE_TIMEOUT;
        if let Some(confirmed) = &bucket.confirmed
            && Instant::now() < deadline
        {
            return Added::NotYet(Arc::clone(confirmed), deadline);
        }
        bucket.confirmed = None;

        let index = match bucket.search(group) {
            Ok(index) => index,
            Err(index) => {
                bucket.topics.insert(index, Topic::new(group));
                index
            }
        };
        self.listeners += 1;
        let topic = &bucket.topics[index];
        Added::Listener(Arc::clone(topic), topic.add_listener())
    }

    /// Call this after the listener has left its topic. Returns `true` if the bucket is now idle.
    pub(super) fn remove_listener(&mut self, group: &str) -> bool {
        self.listeners -= 1;
        let Some(bucket) = self.buckets.get_mut(&Bucket::of(group)) else {
            return false;
        };
        if let Ok(index) = bucket.search(group)
            && !bucket.topics[index].has_listeners()
        {
            bucket.topics.remove(index);
        }
        if !bucket.topics.is_empty() {
            return false;
        }
        bucket.since = Instant::now();
        self.check_at.get_or_insert(bucket.since + IDLE_TIME);
        true
    }

    pub(super) fn confirm(&mut self, bucket: Bucket) {
        if let Some(bucket) = self.buckets.get_mut(&bucket)
            && let Some(confirmed) = bucket.confirmed.take()
        {
            confirmed.notify_waiters();
        }
    }

    /// Removes and returns the buckets that have been idle for long enough.
    pub(super) fn take_idle(&mut self, now: Instant) -> Vec<Bucket> {
        if self.check_at.is_none_or(|at| now < at) {
            return Vec::new();
        }
        let is_due = |_: &Bucket, bucket: &mut Announced| bucket.end().is_some_and(|at| at <= now);
        let due = self.buckets.extract_if(.., is_due);
        let due = due.map(|(bucket, _)| bucket).collect();

        let next = self.buckets.values().filter_map(Announced::end).min();
        self.check_at = next.map(|at| at.max(now + IDLE_CHECK_INTERVAL));
        due
    }

    pub(super) fn find(&self, group: &str) -> Option<Arc<Topic>> {
        let bucket = self.buckets.get(&Bucket::of(group))?;
        Some(Arc::clone(&bucket.topics[bucket.search(group).ok()?]))
    }

    pub(super) fn of_bucket(&self, bucket: Bucket) -> Vec<Arc<Topic>> {
        match self.buckets.get(&bucket) {
            Some(bucket) => bucket.topics.clone(),
            None => Vec::new(),
        }
    }

    pub(super) fn all(&self) -> Vec<Arc<Topic>> {
        let buckets = self.buckets.values();
        buckets.flat_map(|bucket| &bucket.topics).cloned().collect()
    }
}

impl Announced {
    fn search(&self, group: &str) -> Result<usize, usize> {
        self.topics
            .binary_search_by_key(&group, |topic| &*topic.group)
    }

    /// Returns when the node leaves the bucket, if it is idle.
    fn end(&self) -> Option<Instant> {
        if self.topics.is_empty() {
            Some(self.since + IDLE_TIME)
        } else {
            None
        }
    }
}
