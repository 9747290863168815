//! Pure: how many entries fit into one message.

use bytes::Bytes;

use super::message::Change;
use crate::proto::entries::entry::{Entry, Key};

/// The maximum number of entries or changes in one message. With names of the maximum length, this
/// many entries take about 2 MiB.
pub(crate) const PART_SIZE: usize = 4_096;

/// The maximum encoded size of an entry or a change, in bytes, without its name and value.
const OVERHEAD_MAX: usize = 266;

/// The default number of bytes for the entries of a message: half of the smallest message size
/// limit that can be configured.
const BYTES_DEFAULT: usize = 32 << 10;

/// The remaining space for entries in a message. Entries may use only half of the message size
/// limit, which leaves enough space for the rest of the message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MessageBudget {
    entries: usize,
    bytes: usize,
}

impl MessageBudget {
    /// Returns the budget for messages of at most `message_size_max` bytes.
    pub(crate) const fn of(message_size_max: usize) -> Self {
        Self {
            entries: PART_SIZE,
            bytes: message_size_max / 2,
        }
    }

    /// Reserves space for an entry or change of this size. Returns `false` if it does not fit.
    /// The first entry is always accepted, so that a message is never empty, however low the limit
    /// is.
    pub(crate) fn takes(&mut self, size: usize) -> bool {
        let is_first = self.entries == PART_SIZE;
        let left = self.bytes.checked_sub(size);
        if self.entries == 0 || (left.is_none() && !is_first) {
            return false;
        }
        self.entries -= 1;
        self.bytes = left.unwrap_or(0);
        true
    }

    /// Returns `true` if this many entries with this total size fit.
    pub(crate) const fn has_room(self, entries: usize, size: usize) -> bool {
        entries <= self.entries && size <= self.bytes
    }
}

/// The budget that applies until the configured message size limit is known.
impl Default for MessageBudget {
    fn default() -> Self {
        Self {
            entries: PART_SIZE,
            bytes: BYTES_DEFAULT,
        }
    }
}

impl Entry {
    /// Returns an upper bound of the encoded size.
    pub(crate) fn size(&self) -> usize {
        OVERHEAD_MAX + self.name().len() + self.value().map_or(0, Bytes::len)
    }

    /// Returns the claimed name or the group's name. Returns an empty string for a rank.
    pub(crate) fn name(&self) -> &str {
        match self {
            Self::Claim { name, .. } => name,
            Self::Member { group, .. } => group,
            Self::Rank { .. } => "",
        }
    }
}

impl Change {
    /// Returns an upper bound of the encoded size.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Held(entry) => entry.size(),
            Self::Released(_) => OVERHEAD_MAX + self.name().len(),
        }
    }

    /// Returns the name or group that this change affects. Returns an empty string for a rank.
    pub(crate) fn name(&self) -> &str {
        match self {
            Self::Held(entry) => entry.name(),
            Self::Released(Key::Name(name)) => name,
            Self::Released(Key::Member { group, .. }) => group,
            Self::Released(Key::Rank) => "",
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use noex_core::{Creation, Pid};

    use super::*;
    use crate::proto::claim::{Claim, ClaimHistory, Clock};

    #[test]
    fn the_longest_entry_is_no_longer_than_is_thought() {
        let pid = Pid::new(Creation::from_bits(u64::MAX), u64::MAX);
        let wall = Duration::from_millis(u64::MAX);
        let history = ClaimHistory::new(Clock::default().tick(wall), pid.creation());
        let claim = Claim::of_host(pid, history).draining(true).finished();
        let name: std::sync::Arc<str> = "n".repeat(255).into();
        let entry = Entry::Claim {
            name: name.clone(),
            claim,
        };
        let member = Entry::Member {
            group: name,
            pid,
            value: Some(vec![0xff; 1_024].into()),
        };
        let changes = [
            Change::Released(member.key()),
            Change::Held(member),
            Change::Held(entry),
        ];
        for change in changes {
            let bytes = rmp_serde::to_vec_named(&change).unwrap();
            // Add the worst case: the handover count and the stamp's counter can each take up to
            // four more bytes than they do here.
            let size = bytes.len() + 4 + 4;
            assert!(size <= change.size(), "{size}");
        }
    }

    #[test]
    fn as_many_fit_as_the_limit_for_messages_allows() {
        let fitting = |limit| {
            let mut budget = MessageBudget::of(limit);
            (0..).take_while(|_| budget.takes(OVERHEAD_MAX + 1)).count()
        };
        assert_eq!(fitting(0), 1);
        assert_eq!(fitting(64 << 10), (32 << 10) / (OVERHEAD_MAX + 1));
        assert_eq!(fitting(16 << 20), PART_SIZE);
        assert_eq!(fitting(usize::MAX), PART_SIZE);
    }
}
