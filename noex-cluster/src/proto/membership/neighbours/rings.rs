//! Pure: `Rings`, which determine the watchers of each node.
//!
//! Each ring holds all members in its own order, which all nodes compute in the same way. The
//! watchers of a node are found ring by ring: each adds the next member that was not chosen on an
//! earlier ring. So a node has one watcher per ring, or all other nodes if there are fewer. The
//! idea is from Rapid (Suresh et al., 2018), but the watchers follow different rules here.

use noex_core::Creation;

use crate::proto::membership::members::{MemberSlot, RingMember};
use crate::proto::membership::message::mix;

/// Several circular orderings of the members. Each ring provides one watcher for each node.
#[derive(Debug)]
pub(super) struct Rings {
    rings: Vec<Vec<RingEntry>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RingEntry {
    at: u64,
    slot: MemberSlot,
}

impl Rings {
    /// Creates `count` empty rings, or one if `count` is 0.
    pub(super) fn new(count: usize) -> Self {
        Self {
            rings: vec![Vec::new(); count.max(1)],
        }
    }

    /// Adds a node to all rings, unless it is already there.
    pub(super) fn insert(&mut self, place: RingMember) {
        for (number, ring) in (0..).zip(&mut self.rings) {
            let entry = RingEntry::new(number, place);
            if let Err(index) = ring.binary_search(&entry) {
                ring.insert(index, entry);
            }
        }
    }

    /// Adds several nodes to all rings, unless they are already there. This is cheaper than
    /// [inserting](Self::insert) them one by one.
    pub(super) fn extend(&mut self, places: &[RingMember]) {
        for (number, ring) in (0..).zip(&mut self.rings) {
            ring.extend(places.iter().map(|place| RingEntry::new(number, *place)));
            ring.sort_unstable();
            ring.dedup();
        }
    }

    /// Removes a node from all rings.
    pub(super) fn remove(&mut self, place: RingMember) {
        for (number, ring) in (0..).zip(&mut self.rings) {
            let entry = RingEntry::new(number, place);
            if let Ok(index) = ring.binary_search(&entry) {
                ring.remove(index);
            }
        }
    }

    /// The watchers of a node, out of the slots that `is_eligible` accepts.
    pub(super) fn watchers(
        &self,
        of: RingMember,
        is_eligible: impl Fn(MemberSlot) -> bool,
    ) -> Vec<MemberSlot> {
        let mut chosen = Vec::with_capacity(self.rings.len());
        for number in 0..self.rings.len() {
            let next = self.after(number, of);
            let is_free = |slot: &MemberSlot| !chosen.contains(slot) && is_eligible(*slot);
            chosen.extend(next.into_iter().find(is_free));
        }
        chosen
    }

    /// The nodes that come shortly before `of` on any ring. They include all nodes that `of`
    /// watches.
    pub(super) fn candidates(
        &self,
        of: RingMember,
        is_eligible: impl Fn(MemberSlot) -> bool,
    ) -> Vec<MemberSlot> {
        let mut found: Vec<MemberSlot> = Vec::new();
        for number in 0..self.rings.len() {
            let before = self.after(number, of).rev();
            let eligible = before.filter(|slot| is_eligible(*slot));
            found.extend(eligible.take(self.rings.len()));
        }
        found.sort_unstable();
        found.dedup();
        found
    }

    /// The nodes that have to redial `of` if it is down: on each of the first two rings, the next
    /// node that `is_eligible` accepts.
    pub(super) fn searchers(
        &self,
        of: RingMember,
        is_eligible: impl Fn(MemberSlot) -> bool,
    ) -> impl Iterator<Item = MemberSlot> {
        let numbers = 0..self.rings.len().min(2);
        numbers.filter_map(move |number| self.after(number, of).find(|slot| is_eligible(*slot)))
    }

    /// All other nodes on a ring, starting after `of`.
    fn after(&self, number: usize, of: RingMember) -> impl DoubleEndedIterator<Item = MemberSlot> {
        let ring = &self.rings[number];
        let at = position(number as u64, of.creation);
        let (before, after) = ring.split_at(ring.partition_point(|entry| entry.at < at));
        after
            .iter()
            .chain(before)
            .map(|entry| entry.slot)
            .filter(move |slot| *slot != of.slot)
    }
}

impl RingEntry {
    fn new(ring: u64, place: RingMember) -> Self {
        Self {
            at: position(ring, place.creation),
            slot: place.slot,
        }
    }
}

/// The position of a member on a ring: its random creation, mixed with the number of the ring by
/// `SplitMix64` (Steele et al., 2014). No two creations have the same position.
fn position(ring: u64, creation: Creation) -> u64 {
    let mixed = mix(creation.bits() ^ mix(ring.wrapping_add(0x9e37_79b9_7f4a_7c15)));
    mix(mixed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(index: u32) -> RingMember {
        let creation = Creation::from_bits(mix(u64::from(index) + 1));
        let slot = MemberSlot(index);
        RingMember { creation, slot }
    }

    fn rings(members: impl IntoIterator<Item = u32>) -> Rings {
        let mut rings = Rings::new(8);
        for index in members {
            rings.insert(place(index));
        }
        rings
    }

    #[test]
    fn each_node_has_one_distinct_watcher_per_ring() {
        let rings = rings(0..100);
        for index in 0..100 {
            let mut watchers = rings.watchers(place(index), |_| true);
            watchers.sort_unstable();
            watchers.dedup();
            assert_eq!(watchers.len(), 8);
            assert!(!watchers.contains(&MemberSlot(index)));
        }
    }

    #[test]
    fn up_to_nine_nodes_watch_each_other() {
        let rings = rings(0..9);
        for index in 0..9 {
            let mut watchers = rings.watchers(place(index), |_| true);
            watchers.sort_unstable();
            let others: Vec<MemberSlot> = (0..9).filter(|o| *o != index).map(MemberSlot).collect();
            assert_eq!(watchers, others);
        }
    }

    #[test]
    fn the_subjects_of_a_node_are_among_its_candidates() {
        let rings = rings(0..200);
        let is_live = |slot: MemberSlot| !slot.0.is_multiple_of(3);
        for index in (0..200).filter(|index| index % 3 != 0) {
            let candidates = rings.candidates(place(index), is_live);
            for other in (0..200).filter(|other| other % 3 != 0) {
                if rings
                    .watchers(place(other), is_live)
                    .contains(&MemberSlot(index))
                {
                    assert!(candidates.contains(&MemberSlot(other)));
                }
            }
        }
    }

    #[test]
    fn the_order_of_joining_makes_no_difference() {
        let forwards = rings(0..50);
        let backwards = rings((0..50).rev());
        for index in 0..50 {
            let watchers = |rings: &Rings| rings.watchers(place(index), |_| true);
            assert_eq!(watchers(&forwards), watchers(&backwards));
        }
    }

    #[test]
    fn adding_many_nodes_at_once_gives_the_same_rings() {
        let one_by_one = rings(0..50);
        let mut at_once = rings(0..20);
        let others: Vec<RingMember> = (10..50).map(place).collect();
        at_once.extend(&others);
        for index in 0..50 {
            let watchers = |rings: &Rings| rings.watchers(place(index), |_| true);
            assert_eq!(watchers(&one_by_one), watchers(&at_once));
        }
    }

    #[test]
    fn a_node_that_left_the_rings_watches_no_other() {
        let mut rings = rings(0..20);
        rings.remove(place(7));
        rings.remove(place(7));
        for index in (0..20).filter(|index| *index != 7) {
            assert!(
                !rings
                    .watchers(place(index), |_| true)
                    .contains(&MemberSlot(7))
            );
        }
    }
}
