//! Pure: `SlotRecord`, the claims of a host to many slots of an entity type as one record.
//!
//! A record is only an encoding. It is made when a message is sent, and expanded to single claims
//! when a new message arrives, so the rules for claims are the same for slots and for other items.

use std::sync::Arc;

use bytes::Bytes;
use noex_core::sorted::SortedMap;
use serde::{Deserialize, Serialize};

use super::item_name::{SLOTS, SlotName};
use crate::proto::claim::{Claim, is_valid_name};
use crate::proto::entries::entry::{Entry, Key};
use crate::proto::sync::message::{Change, Delta, Message, State};
use crate::proto::sync::message_budget::PART_SIZE;

/// One bit for each slot.
type Bitmap = [u8; SLOTS / 8];

/// The slots of one entity type that have the same claim, or that are released.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SlotRecord {
    /// The names of the slots, up to the last `/`.
    hosts: Arc<str>,
    claim: Option<Claim>,
    /// Slot n is the bit `1 << n % 8` of the byte `n / 8`. Trailing zeros are left out.
    slots: Bytes,
}

/// Collects slots into records.
#[derive(Default)]
struct Records<'a> {
    seen: SortedMap<&'a str, Bitmap>,
    records: SortedMap<(&'a str, Option<Claim>), Bitmap>,
}

impl<'a> Records<'a> {
    /// Adds a slot, unless it was added before. Returns `false` if `name` is not that of a slot.
    fn add(&mut self, name: &'a str, claim: Option<Claim>) -> bool {
        let Some(SlotName { hosts, slot }) = SlotName::parse(name) else {
            return false;
        };
        let byte = slot / 8;
        let bit = 1 << (slot % 8);
        let seen = &mut self.seen.entry(hosts).or_insert([0; _])[byte];
        if *seen & bit == 0 {
            *seen |= bit;
            self.records.entry((hosts, claim)).or_insert([0; _])[byte] |= bit;
        }
        true
    }

    fn finish(self) -> Option<Vec<SlotRecord>> {
        if self.records.is_empty() {
            return None;
        }
        let mut records = Vec::with_capacity(self.records.len());
        for ((hosts, claim), slots) in self.records {
            let last = slots.iter().rposition(|byte| *byte != 0).unwrap_or(0);
            records.push(SlotRecord {
                hosts: hosts.into(),
                claim,
                slots: Bytes::copy_from_slice(&slots[..=last]),
            });
        }
        Some(records)
    }
}

/// Returns the names and claims in `records`, or `None` if a valid message can't contain them.
fn expand(records: &[SlotRecord]) -> Option<Vec<(Arc<str>, Option<Claim>)>> {
    let mut slots = Vec::new();
    for record in records {
        let is_valid = is_valid_name(&record.hosts) && record.slots.len() <= SLOTS / 8;
        if !is_valid || slots.len() > PART_SIZE {
            return None;
        }
        for slot in 0..record.slots.len() * 8 {
            if record.slots[slot / 8] & (1 << (slot % 8)) != 0 {
                let name = SlotName {
                    hosts: &record.hosts,
                    slot,
                };
                slots.push((name.to_string().into(), record.claim));
            }
        }
    }
    Some(slots)
}

impl Delta {
    /// Returns this delta with records for its slots, or `None` if it has no slots.
    pub(in crate::proto) fn with_records(&self) -> Option<Message> {
        let mut records = Records::default();
        let mut changes = Vec::new();
        // Backwards, because only the last change of a slot counts.
        for change in self.changes.iter().rev() {
            let is_in_record = match change {
                Change::Held(Entry::Claim { name, claim }) => records.add(name, Some(*claim)),
                Change::Released(Key::Name(name)) => records.add(name, None),
                Change::Held(_) | Change::Released(_) => false,
            };
            if !is_in_record {
                changes.push(change.clone());
            }
        }
        changes.reverse();
        let records = records.finish()?;
        Some(Message::SlotDelta(Self { changes, ..*self }, records))
    }

    /// The inverse of [`with_records`](Self::with_records).
    pub(in crate::proto) fn expanded(mut self, records: &[SlotRecord]) -> Option<Self> {
        for (name, claim) in expand(records)? {
            self.changes.push(match claim {
                Some(claim) => Change::Held(Entry::Claim { name, claim }),
                None => Change::Released(Key::Name(name)),
            });
        }
        Some(self)
    }
}

impl State {
    /// Returns this state with records for its slots, or `None` if it has no slots.
    pub(in crate::proto) fn with_records(&self) -> Option<Message> {
        let mut records = Records::default();
        let mut entries = Vec::new();
        for entry in &self.entries {
            let is_in_record = match entry {
                Entry::Claim { name, claim } => records.add(name, Some(*claim)),
                Entry::Member { .. } | Entry::Rank { .. } => false,
            };
            if !is_in_record {
                entries.push(entry.clone());
            }
        }
        let state = Self {
            entries,
            after: self.after.clone(),
            ..*self
        };
        Some(Message::SlotState(state, records.finish()?))
    }

    /// The inverse of [`with_records`](Self::with_records).
    pub(in crate::proto) fn expanded(mut self, records: &[SlotRecord]) -> Option<Self> {
        for (name, claim) in expand(records)? {
            let claim = claim?;
            self.entries.push(Entry::Claim { name, claim });
        }
        self.entries.sort_by_cached_key(Entry::key);
        Some(self)
    }
}

#[cfg(test)]
mod tests {
    use noex_core::codec::decode_value;
    use noex_core::{Creation, Pid};

    use super::*;
    use crate::proto::claim::Stamp;

    const NODE: Creation = Creation::from_bits(1);

    fn held(name: &str, serial: u64) -> Entry {
        let claim = Claim::new(Pid::new(NODE, serial), Stamp::default());
        let name = name.into();
        Entry::Claim { name, claim }
    }

    fn delta(changes: Vec<Change>) -> Delta {
        Delta {
            origin: NODE,
            before: 0,
            after: 1,
            changes,
        }
    }

    #[test]
    fn a_state_with_all_slots_is_short_and_comes_back_as_it_was() {
        let slots = (0..1_024).map(|slot| held(&format!("entity:a/b/{slot}"), slot % 2));
        let others = ["a/1", "entity:a/01", "entity:a/+1", "entity:a/1024", "z"];
        let mut entries: Vec<_> = slots.chain(others.map(|name| held(name, 1))).collect();
        entries.sort_by_key(Entry::key);
        let state = State {
            origin: NODE,
            version: 1,
            after: None,
            entries,
            has_more: true,
        };
        let bytes = rmp_serde::to_vec_named(&state.with_records().unwrap()).unwrap();
        assert!(bytes.len() < 1_500, "{}", bytes.len());
        let Ok(Message::SlotState(rest, records)) = decode_value(&bytes) else {
            panic!("another message");
        };
        assert_eq!(rest.expanded(&records), Some(state));
    }

    #[test]
    fn the_last_change_of_a_slot_counts() {
        let claimed = Change::Held(held("entity:a/9", 1));
        let released = Change::Released(Key::Name("entity:a/9".into()));
        for (first, last) in [(&claimed, &released), (&released, &claimed)] {
            let message = delta(vec![first.clone(), last.clone()]).with_records();
            let Some(Message::SlotDelta(rest, records)) = message else {
                panic!("another message");
            };
            assert_eq!(rest.expanded(&records), Some(delta(vec![last.clone()])));
        }
    }

    #[test]
    fn records_that_exceed_the_limits_are_not_expanded() {
        let record = |name_size, bytes| SlotRecord {
            hosts: "n".repeat(name_size).into(),
            claim: None,
            slots: vec![0xff; bytes].into(),
        };
        assert!(expand(&vec![record(9, 128); 4]).is_some());
        assert!(expand(&vec![record(9, 128); 6]).is_none());
        assert!(expand(&[record(9, 129)]).is_none());
        assert!(expand(&[record(256, 1)]).is_none());
    }
}
