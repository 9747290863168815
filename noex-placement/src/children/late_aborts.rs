//! Pure: `Record`, which finds a child that aborts its node long after its start.
//!
//! Each child counts the nodes that were lost under it. Children with the same count are dealt out
//! to different hosts, until only the culprit has been on all of those nodes.
//!
//! From a count of 3, a child only waits if no other child of its lost node has as high a count.
//! Otherwise one late abort would delay most healthy children. The last host is more careful,
//! because the list would be lost with it.
//!
//! The count is a field of its own in the claim. With a longer probation instead, hosts without the
//! option would delay healthy children.

use std::cmp::Reverse;
use std::time::Duration;

use noex_core::sorted::sort_by;
use noex_registry::{ItemHolder, Losses, Probation};

use super::event::Delay;
use crate::dynamic::Suspicion;
use crate::plan::ItemId;

/// A child forgets its losses after it has run on one host for this long.
pub(super) const MEMORY: Duration = Duration::from_mins(15);

/// From this count on, children are dealt out, and those with the highest count spare the last host.
const SUSPECTED: u8 = 2;

/// From this count on, the only child with the highest count is named.
const NAMED: u8 = 3;

/// What one host knows of the nodes that were lost under a child.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) losses: Losses,
    standing: Standing,
}

/// How the count of a child compares with those of the others on its lost node. It only applies
/// until the child's next start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Standing {
    #[default]
    Lower,
    AmongHighest,
    Highest,
}

impl Record {
    /// Follows the claim of another host.
    pub(super) fn observe(&mut self, holder: ItemHolder) {
        // A new claim only gets the count when its child starts.
        if holder.probation != Probation::New || holder.losses != Losses::NONE {
            self.losses = holder.losses;
            self.standing = Standing::Lower;
        }
    }

    /// Returns the delay of the next start, if it has one.
    pub(super) fn delay(self, is_last_host: bool, random: u64) -> Option<Delay> {
        let count = self.losses.count;
        let is_named = self.standing == Standing::Highest && count >= NAMED;
        let spares_host = is_last_host && self.standing != Standing::Lower && count >= SUSPECTED;
        if !is_named && !spares_host {
            return None;
        }
        // The first delay is that of a young child's second crash.
        let suspicion = Suspicion {
            crashes: count.max(NAMED) - 1,
            is_delayed: true,
        };
        Some(Delay {
            time: suspicion.delay(random)?,
            crashes: count,
            is_named,
        })
    }

    pub(super) const fn start(&mut self) {
        self.standing = Standing::Lower;
    }
}

/// Counts the loss of a node against the `children` that it ran. Removes those from the list that
/// it does not count against.
pub(super) fn count_loss(children: &mut Vec<(ItemId, Record)>) {
    // A child that was already delayed explains the loss, so the others are spared.
    if children.iter().any(|(_, record)| record.losses.was_delayed) {
        children.retain(|(_, record)| record.losses.was_delayed);
    }
    for (_, record) in children.iter_mut() {
        record.losses.count = record.losses.count.saturating_add(1);
    }

    let counts = || children.iter().map(|(_, record)| record.losses.count);
    let highest = counts().max().unwrap_or(0);
    let is_shared = counts().filter(|count| *count == highest).count() > 1;
    for (_, record) in children {
        record.standing = if record.losses.count < highest {
            Standing::Lower
        } else if is_shared {
            Standing::AmongHighest
        } else {
            Standing::Highest
        };
    }
}

/// Returns the children that go to the hosts in turn, whatever their loads. The usual placement
/// would keep the same children together, so the culprit would never stand out.
pub(super) fn to_deal(mut children: Vec<(ItemId, Record)>) -> Vec<ItemId> {
    children.retain(|(_, record)| record.losses.count >= SUSPECTED);
    sort_by(&mut children, |(item, record), (other_item, other)| {
        (Reverse(record.losses.count), item).cmp(&(Reverse(other.losses.count), other_item))
    });
    children.into_iter().map(|(item, _)| item).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_loss(before: &[(u8, bool)]) -> Vec<(ItemId, Record)> {
        let mut children = Vec::new();
        for (number, &(count, was_delayed)) in before.iter().enumerate() {
            let record = Record {
                losses: Losses { count, was_delayed },
                ..Record::default()
            };
            children.push((number.to_string().into(), record));
        }
        count_loss(&mut children);
        children
    }

    /// Returns the shortest delay of each child, in seconds.
    fn delays(counts: &[u8], is_last_host: bool) -> Vec<u64> {
        let before = Vec::from_iter(counts.iter().map(|count| (*count, false)));
        let delay = |(_, record): (ItemId, Record)| record.delay(is_last_host, 0);
        let delays = after_loss(&before).into_iter().map(delay);
        Vec::from_iter(delays.map(|delay| delay.map_or(0, |delay| delay.time.as_secs())))
    }

    #[test]
    fn only_a_child_that_alone_has_lost_three_nodes_waits() {
        assert_eq!(delays(&[1, 0], false), [0, 0]);
        assert_eq!(delays(&[2, 2, 0], false), [0, 0, 0]);
        assert_eq!(delays(&[2, 1], false), [30, 0]);
        assert_eq!(delays(&[3, 4], false), [0, 120]);
        assert_eq!(delays(&[u8::MAX], false), [1_800]);
    }

    #[test]
    fn on_the_last_host_all_with_the_highest_count_wait_from_the_second_loss_on() {
        assert_eq!(delays(&[0, 0], true), [0, 0]);
        assert_eq!(delays(&[1, 0, 1], true), [30, 0, 30]);
    }

    #[test]
    fn a_loss_that_a_delayed_child_explains_counts_against_no_other() {
        let counted = after_loss(&[(5, false), (3, true)]);
        assert_eq!(counted.len(), 1);
        assert_eq!((&*counted[0].0, counted[0].1.losses.count), ("1", 4));
    }

    #[test]
    fn children_with_the_same_count_are_dealt_one_after_the_other() {
        let counted = after_loss(&[(2, false), (1, false), (0, false), (2, false)]);
        assert_eq!(to_deal(counted), ["0", "3", "1"].map(ItemId::from));
    }
}
