//! Pure: the messages between the relays of two nodes. This is a wire format.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use noex_core::Pid;
use serde::{Deserialize, Serialize};

use super::bucket::Bucket;

/// The limit on the items of a batch. It is below the smallest `message_size_max`, so no node
/// refuses a batch for its size.
pub(super) const BATCH_SIZE_MAX: usize = 63 << 10;

/// A larger value is sent in parts. The rest of a batch has room for the largest [`Audience`].
pub(super) const PART_SIZE_MAX: usize = 48 << 10;

/// How many subscriptions an answer can name.
pub(super) const BEHIND_MAX: usize = 1_024;

/// More than an item needs for its fixed fields, both encoded and in memory.
pub(super) const ITEM_SIZE: usize = 128;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Message {
    Batch(Batch),
    /// Asks for an answer. Probes and batches take their numbers from one counter.
    Probe(u64),
    Answer(Answer),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Batch {
    pub(super) number: u64,
    /// The batch that must have arrived before this one, or 0.
    pub(super) after: u64,
    pub(super) items: Arc<[Item]>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Answer {
    /// The last batch that was accepted.
    pub(super) batch: u64,
    /// The last probe that has arrived.
    pub(super) probe: u64,
    pub(super) behind: Behind,
}

/// The subscriptions of a node that have too many unread values, by their serial numbers.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Behind {
    pub(super) named: BTreeSet<u64>,
    /// The buckets of those beyond [`BEHIND_MAX`]. All subscriptions in them count as behind.
    pub(super) buckets: BTreeSet<Bucket>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Item {
    /// Some bytes of the next value.
    Part {
        offset: usize,
        bytes: Bytes,
    },
    /// A value, with its bytes from `offset` on.
    Value {
        offset: usize,
        value: Value,
    },
    Notice(StreamNotice),
}

impl Item {
    pub(super) fn size(&self) -> usize {
        match self {
            Self::Part { bytes, .. } => ITEM_SIZE + bytes.len(),
            Self::Value { value, .. } => value.size(),
            Self::Notice(_) => ITEM_SIZE,
        }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Value {
    pub(super) group: Arc<str>,
    pub(super) bytes: Bytes,
    /// `None` if the value is only for listeners.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) audience: Option<Audience>,
}

impl Value {
    pub(super) fn size(&self) -> usize {
        /// The largest encoding of a `u64`.
        const SERIAL_SIZE: usize = 9;
        let refused = self.audience.as_ref().map_or(0, |to| to.except.len());
        ITEM_SIZE + self.group.len() + self.bytes.len() + refused * SERIAL_SIZE
    }

    pub(super) fn is_for(&self, subscription: Pid) -> bool {
        let serial = subscription.serial();
        let audience = self.audience.as_ref();
        audience.is_some_and(|to| serial <= to.last && !to.except.contains(&serial))
    }
}

/// The subscriptions of one node for which `publish` has accepted a value, by their serial numbers.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Audience {
    /// The newest member that the publisher knew. Later subscriptions skip the value.
    pub(super) last: u64,
    pub(super) except: BTreeSet<u64>,
}

/// An item that needs no room in an outbox. Notices that wait together are sent in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename = "Notice")]
pub(super) enum StreamNotice {
    /// The receiver may not have got all values of this bucket. After `Farewell`, it stands for
    /// all values until the sender is down.
    Gap(Bucket),
    /// The sender waits for `Confirm`. With a bucket, it has its first listener there.
    Ask(Option<Bucket>),
    /// Follows all earlier values and gaps. The receiver gets all later values of the bucket.
    Confirm(Option<Bucket>),
    /// The sender stops, and has sent a value or a gap for all that it has published.
    Farewell,
}
