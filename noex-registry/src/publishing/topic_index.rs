//! `TopicIndex`: finds the topic of a group without a lock that all publishers share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use dashmap::DashMap;
use noex_core::cores::Sharding;
use noex_core::sorted::sort;

use super::bucket::{Bucket, hash_of};
use super::topic::Topic;

/// The topics of each bucket that has any. Only [`Topics`](super::topics::Topics) changes it.
pub(super) struct TopicIndex {
    /// The entries are sorted by their hashes.
    buckets: DashMap<Bucket, Vec<Entry>, foldhash::quality::RandomState>,
    next_id: AtomicU64,
}

struct Entry {
    /// The hash of the group, so that a search reads the name of only one topic.
    hash: u32,
    topic: Arc<Topic>,
}

impl TopicIndex {
    pub(super) fn new(sharding: Sharding) -> Self {
        Self {
            buckets: sharding.map(),
            next_id: AtomicU64::new(0),
        }
    }

    pub(super) fn find_or_add(&self, group: &str) -> Arc<Topic> {
        if let Some(topic) = self.find(group) {
            return topic;
        }
        let topic = Topic::new(self.next_id.fetch_add(1, Ordering::Relaxed), group);
        let entry = Entry {
            hash: hash_of(group),
            topic: Arc::clone(&topic),
        };
        let mut entries = self.buckets.entry(Bucket::of(group)).or_default();
        let index = entries.partition_point(|other| other.hash < entry.hash);
        entries.insert(index, entry);
        topic
    }

    /// Returns `true` if this has removed the last topic of its bucket.
    pub(super) fn remove(&self, topic: &Arc<Topic>) -> bool {
        let emptied = self
            .buckets
            .remove_if_mut(&Bucket::of(&topic.group), |_, entries| {
                if let Some(index) = position(entries, &topic.group)
                    && Arc::ptr_eq(&entries[index].topic, topic)
                {
                    entries.remove(index);
                }
                entries.is_empty()
            });
        emptied.is_some()
    }

    pub(super) fn find(&self, group: &str) -> Option<Arc<Topic>> {
        let entries = self.buckets.get(&Bucket::of(group))?;
        let index = position(&entries, group)?;
        Some(Arc::clone(&entries[index].topic))
    }

    pub(super) fn of_bucket(&self, bucket: Bucket) -> Vec<Arc<Topic>> {
        match self.buckets.get(&bucket) {
            Some(entries) => entries
                .iter()
                .map(|entry| Arc::clone(&entry.topic))
                .collect(),
            None => Vec::new(),
        }
    }

    /// Returns all topics in the order of their buckets, so that a seeded run can be repeated.
    pub(super) fn all(&self) -> Vec<Arc<Topic>> {
        let mut buckets = Vec::from_iter(self.buckets.iter().map(|entries| *entries.key()));
        sort(&mut buckets);
        buckets
            .into_iter()
            .flat_map(|bucket| self.of_bucket(bucket))
            .collect()
    }
}

fn position(entries: &[Entry], group: &str) -> Option<usize> {
    let hash = hash_of(group);
    let first = entries.partition_point(|entry| entry.hash < hash);
    let mut candidates = entries[first..]
        .iter()
        .take_while(|entry| entry.hash == hash);
    let offset = candidates.position(|entry| *entry.topic.group == *group)?;
    Some(first + offset)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_that_share_a_bucket_or_a_hash_are_told_apart() {
        let index = TopicIndex::new(Sharding::Off);
        assert_eq!(hash_of("costarring"), hash_of("liquid"));
        let mut groups = Vec::from_iter((0..10_000).map(|number| number.to_string()));
        groups.extend(["costarring".into(), "liquid".into()]);
        let topics = Vec::from_iter(groups.iter().map(|group| index.find_or_add(group)));
        for topic in topics {
            assert_eq!(index.find(&topic.group).unwrap().id, topic.id);
            index.remove(&topic);
            assert!(index.find(&topic.group).is_none());
        }
        assert!(index.all().is_empty());
    }
}
