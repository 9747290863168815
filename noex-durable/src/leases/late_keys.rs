//! Pure: `LateKeys`, the keys of the queued commits that no caller can get in time.

use std::ops::Bound;

use noex_core::sorted::SortedSet;

use crate::backend::Key;

/// One in this many commits is a late one, even while others wait. So each is stored in the end.
const SHARE: u32 = 16;

#[derive(Debug, Default)]
pub(super) struct LateKeys {
    keys: SortedSet<Key>,
    /// The keys take turns in their order. This one has had the last turn.
    last: Option<Key>,
    /// How many commits were taken since then.
    passed: u32,
}

impl LateKeys {
    pub(super) fn insert(&mut self, key: Key) {
        self.keys.insert(key);
    }

    pub(super) fn remove(&mut self, key: &Key) -> bool {
        self.keys.remove(key)
    }

    /// Takes a key if it is the turn of a late commit, or if no other commit waits.
    pub(super) fn take_turn(&mut self, is_alone: bool) -> Option<Key> {
        let first = self.keys.first()?;
        self.passed += 1;
        if self.passed < SHARE && !is_alone {
            return None;
        }

        let after = self.last.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut later = self.keys.range::<Key, _>((after, Bound::Unbounded));
        let key = later.next().unwrap_or(first).clone();
        self.keys.remove(&key);
        self.last = Some(key.clone());
        self.passed = 0;
        Some(key)
    }

    /// Takes back the key of the last turn, whose commit did not fit. It begins the next batch.
    pub(super) fn keep_turn(&mut self, key: Key) {
        self.last = self.keys.range::<Key, _>(..&key).next_back().cloned();
        self.keys.insert(key);
        self.passed = SHARE;
    }

    pub(super) fn count(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use noex_core::id::EncodedKey;

    use super::*;

    fn key(number: u8) -> Key {
        Key {
            kind: "order".into(),
            key: EncodedKey::from(&[number][..]),
        }
    }

    #[test]
    fn a_key_that_keeps_its_turn_is_taken_next_although_others_wait() {
        let mut late = LateKeys::default();
        for number in 0..3 {
            late.insert(key(number));
        }
        for number in 0..3 {
            let taken = late.take_turn(true).unwrap();
            late.keep_turn(taken);
            assert_eq!(late.take_turn(false), Some(key(number)));
            assert_eq!(late.take_turn(false), None);
        }
    }
}
