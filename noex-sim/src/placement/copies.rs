//! `Copies`: records which servers really ran each item, and for how long an item had no server or
//! several.

use std::collections::BTreeMap;

use noex_placement::sim::ItemId;

use crate::time::At;

/// A copy of an item: one server that runs or ran it.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Copy {
    /// The item.
    pub item: ItemId,
    /// The index of its node.
    pub node: usize,
    /// When the copy was started. After a handover, `started`, `part_size` and `rivals` are
    /// inherited from the previous copy.
    pub started: At,
    /// The number of nodes in the copy's part of the cluster. It is set when the copy starts, and
    /// updated whenever nodes are cut off or frozen. It is 0 if the copy's node was frozen.
    pub part_size: usize,
    /// The indices of the item's other copies that were running when this copy started. Includes
    /// only copies in the same part of the cluster, on nodes that this copy's node considered up.
    pub rivals: Vec<usize>,
}

/// A period in which an item did not have exactly one copy in a part of the cluster.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Span {
    /// The item.
    pub item: ItemId,
    /// The number of copies, capped at 2: 0 means none, and 2 means two or more.
    pub count: usize,
    /// When the period began.
    pub since: At,
    /// When the period ended.
    pub until: At,
}

/// All copies of all items.
#[derive(Debug, Default)]
pub(crate) struct Copies {
    pub all: Vec<Copy>,
    /// The indices in `all` of the running copies of each item.
    pub running: BTreeMap<ItemId, Vec<usize>>,
    /// The part of the cluster to which each running node belongs.
    pub parts: BTreeMap<usize, usize>,
    /// The number of copies of each item in each part of the cluster, and when that number last
    /// changed.
    counts: BTreeMap<(usize, ItemId), (usize, At)>,
    /// The past periods in which an item did not have exactly one copy.
    pub spans: Vec<Span>,
}

impl Copies {
    pub(crate) fn start(&mut self, copy: Copy, now: At) -> usize {
        let item = ItemId::clone(&copy.item);
        self.all.push(copy);
        let index = self.all.len() - 1;
        self.running
            .entry(ItemId::clone(&item))
            .or_default()
            .push(index);
        self.count(&item, now);
        index
    }

    pub(crate) fn end(&mut self, copy: usize, now: At) {
        let item = ItemId::clone(&self.all[copy].item);
        if let Some(running) = self.running.get_mut(&item) {
            running.retain(|other| *other != copy);
        }
        self.count(&item, now);
    }

    /// Records to which part of the cluster each running node belongs. Nodes without a distributed
    /// supervisor belong to no part.
    pub(crate) fn set_parts(&mut self, parts: BTreeMap<usize, usize>, items: &[ItemId], now: At) {
        self.parts = parts;
        let parts: Vec<usize> = self.parts.values().copied().collect();
        let counts = std::mem::take(&mut self.counts);
        for ((part, item), (count, since)) in counts {
            if parts.contains(&part) {
                self.counts.insert((part, item), (count, since));
            } else {
                self.close(item, count, since, now);
            }
        }
        for item in items {
            self.count(item, now);
        }
    }

    /// Returns the number of nodes in the part of the cluster to which a node belongs. It is 0 for
    /// a frozen node.
    pub(crate) fn part_size(&self, node: usize) -> usize {
        let Some(part) = self.parts.get(&node) else {
            return 0;
        };
        self.parts.values().filter(|other| *other == part).count()
    }

    /// Returns the current periods in which an item does not have exactly one copy.
    pub(crate) fn open_spans(&self, now: At) -> impl Iterator<Item = Span> + '_ {
        let counts = self.counts.iter().filter(|(_, (count, _))| *count != 1);
        counts.map(move |((_, item), (count, since))| Span {
            item: ItemId::clone(item),
            count: *count,
            since: *since,
            until: now,
        })
    }

    fn count(&mut self, item: &ItemId, now: At) {
        let running = self.running.get(item).into_iter().flatten();
        let places: Vec<Option<usize>> = running
            .map(|copy| self.parts.get(&self.all[*copy].node).copied())
            .collect();
        let mut parts: Vec<usize> = self.parts.values().copied().collect();
        parts.sort_unstable();
        parts.dedup();
        for part in parts {
            let count = places.iter().filter(|place| **place == Some(part)).count();
            let count = count.min(2);
            let key = (part, ItemId::clone(item));
            match self.counts.insert(key.clone(), (count, now)) {
                Some((before, since)) if before == count => {
                    self.counts.insert(key, (count, since));
                }
                Some((before, since)) => self.close(key.1, before, since, now),
                None => {}
            }
        }
    }

    fn close(&mut self, item: ItemId, count: usize, since: At, until: At) {
        if count != 1 && until > since {
            self.spans.push(Span {
                item,
                count,
                since,
                until,
            });
        }
    }
}
