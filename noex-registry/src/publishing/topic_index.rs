//! `TopicIndex`: finds the topic of a group without a lock that all publishers share.

use std::sync::Arc;

use dashmap::DashMap;
use noex_core::cores::Sharding;
use noex_core::sorted::sort;

use super::bucket::{Bucket, hash_of};
use super::topic::Topic;

/// The topics of each bucket that has any. Only [`Topics`](super::topics::Topics) changes it.
pub(super) struct TopicIndex(DashMap<Bucket, Vec<Entry>, foldhash::quality::RandomState>);

struct Entry {
    /// The hash of the group, so that a search reads the name of only one topic.
    hash: u32,
    topic: Arc<Topic>,
}

impl TopicIndex {
    pub(super) fn new(sharding: Sharding) -> Self {
        Self(sharding.map())
    }

    pub(super) fn find_or_add(&self, group: &str) -> Arc<Topic> {
        if let Some(topic) = self.find(group) {
            return topic;
        }
        let topic = Topic::new(group);
        self.0.entry(Bucket::of(group)).or_default().push(Entry {
            hash: hash_of(group),
            topic: Arc::clone(&topic),
        });
        topic
    }

    /// Returns `true` if this has removed the last topic of its bucket.
    pub(super) fn remove(&self, topic: &Arc<Topic>) -> bool {
        let emptied = self
            .0
            .remove_if_mut(&Bucket::of(&topic.group), |_, entries| {
                entries.retain(|entry| !Arc::ptr_eq(&entry.topic, topic));
                entries.is_empty()
            });
        emptied.is_some()
    }

    pub(super) fn find(&self, group: &str) -> Option<Arc<Topic>> {
        let entries = self.0.get(&Bucket::of(group))?;
        let hash = hash_of(group);
        let is_wanted = |entry: &&Entry| entry.hash == hash && *entry.topic.group == *group;
        let entry = entries.iter().find(is_wanted)?;
        Some(Arc::clone(&entry.topic))
    }

    pub(super) fn of_bucket(&self, bucket: Bucket) -> Vec<Arc<Topic>> {
        match self.0.get(&bucket) {
            Some(entries) => entries
                .iter()
                .map(|entry| Arc::clone(&entry.topic))
                .collect(),
            None => Vec::new(),
        }
    }

    /// Returns all topics in the order of their buckets, so that a seeded run can be repeated.
    pub(super) fn all(&self) -> Vec<Arc<Topic>> {
        let mut buckets = Vec::from_iter(self.0.iter().map(|entries| *entries.key()));
        sort(&mut buckets);
        buckets
            .into_iter()
            .flat_map(|bucket| self.of_bucket(bucket))
            .collect()
    }
}
