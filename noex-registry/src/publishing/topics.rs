//! `Topics`: the groups that have listeners on this node, by their buckets.
//!
//! `listen` waits until all other nodes have confirmed a new bucket through their outboxes, so that
//! the gap arrives before the listener exists. After 0.5 s it returns anyway, and the gap arrives
//! later. A node that was too late is not waited for again until it has confirmed something. The
//! first listener of a bucket opens a session with each node. Unused sessions close again.
//!
//! A listener has no entry in the registry, because a mass reconnect would flood the cluster. It
//! has no process either, which would take sixty times the memory.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use noex_core::sorted::SortedSet;
use tokio::sync::Notify;
use tokio::sync::futures::OwnedNotified;
use tokio::time::Instant;

use super::bucket::Bucket;
use super::topic::{Cursor, Topic};
use super::topic_index::TopicIndex;

/// How long `listen` and `enter` wait at most for the other nodes.
pub(crate) const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a bucket without listeners stays announced, so that a reconnect changes no entry.
const IDLE_TIME: Duration = Duration::from_mins(1);

pub(super) struct Topics {
    index: Arc<TopicIndex>,
    /// By the index of the bucket.
    buckets: Vec<Option<Announced>>,
    /// When the new buckets count as confirmed. A node that learns of one later reports a gap.
    deadlines: VecDeque<(Instant, Bucket)>,
    /// When the buckets without topics are left.
    idle: SortedSet<(Instant, Bucket)>,
    pub(super) listeners: usize,
    pub(super) is_closed: bool,
}

/// A bucket whose hidden group this node has joined.
struct Announced {
    /// Its time in [`Topics::idle`], while it has no topics.
    leave_at: Instant,
    /// Exists until the other nodes have confirmed the bucket.
    confirmed: Option<Arc<Notify>>,
}

/// The result of an attempt to add a listener.
pub(super) enum Added {
    Listener(Arc<Topic>, Cursor),
    /// The caller must announce the bucket, and try again.
    Bucket,
    /// The caller must wait for this, and try again.
    NotYet(OwnedNotified),
    Closed,
}

impl Topics {
    pub(super) const fn new(index: Arc<TopicIndex>) -> Self {
        Self {
            index,
            buckets: Vec::new(),
            deadlines: VecDeque::new(),
            idle: SortedSet::new(),
            listeners: 0,
            is_closed: false,
        }
    }

    pub(super) fn add_listener(&mut self, group: &str) -> Added {
        if self.is_closed {
            return Added::Closed;
        }
        let bucket = Bucket::of(group);
        let Some(Some(announced)) = self.buckets.get_mut(bucket.index()) else {
            self.add_bucket(bucket);
            return Added::Bucket;
        };
        if let Some(confirmed) = &announced.confirmed {
            return Added::NotYet(Arc::clone(confirmed).notified_owned());
        }

        self.idle.remove(&(announced.leave_at, bucket));
        self.listeners += 1;
        let topic = self.index.find_or_add(group);
        let cursor = topic.add_listener();
        Added::Listener(topic, cursor)
    }

    /// Call this after the listener has left its topic. Returns `true` if the bucket is now idle.
    pub(super) fn remove_listener(&mut self, topic: &Arc<Topic>) -> bool {
        self.listeners -= 1;
        let bucket = Bucket::of(&topic.group);
        // Another listener may have removed the topic at the same time.
        if !topic.has_listeners()
            && let Some(Some(announced)) = self.buckets.get_mut(bucket.index())
            && self.index.remove(topic)
        {
            announced.leave_at = Instant::now() + IDLE_TIME;
            return self.idle.insert((announced.leave_at, bucket));
        }
        false
    }

    pub(super) fn confirm(&mut self, bucket: Bucket) {
        if let Some(Some(announced)) = self.buckets.get_mut(bucket.index())
            && let Some(confirmed) = announced.confirmed.take()
        {
            confirmed.notify_waiters();
        }
    }

    /// Refuses new listeners, also those that wait.
    pub(super) fn close(&mut self) {
        self.is_closed = true;
        while let Some((_, bucket)) = self.deadlines.pop_front() {
            self.confirm(bucket);
        }
    }

    /// Returns the new buckets whose listeners must not wait any longer.
    pub(super) fn take_overdue(&mut self, now: Instant) -> Vec<Bucket> {
        let due = self.deadlines.partition_point(|(at, _)| *at <= now);
        self.deadlines
            .drain(..due)
            .map(|(_, bucket)| bucket)
            .collect()
    }

    /// Returns the buckets that the node must leave.
    pub(super) fn take_idle(&mut self, now: Instant) -> Vec<Bucket> {
        let mut left = Vec::new();
        while let Some((at, bucket)) = self.idle.first().copied()
            && at <= now
        {
            self.idle.pop_first();
            self.buckets[bucket.index()] = None;
            left.push(bucket);
        }
        left
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let next = self.deadlines.front().into_iter().chain(self.idle.first());
        next.map(|(at, _)| *at).min()
    }

    fn add_bucket(&mut self, bucket: Bucket) {
        if self.buckets.len() <= bucket.index() {
            self.buckets.resize_with(bucket.index() + 1, || None);
        }
        let now = Instant::now();
        self.deadlines.push_back((now + ANNOUNCE_TIMEOUT, bucket));
        self.idle.insert((now + IDLE_TIME, bucket));
        self.buckets[bucket.index()] = Some(Announced {
            leave_at: now + IDLE_TIME,
            confirmed: Some(Arc::default()),
        });
    }
}
