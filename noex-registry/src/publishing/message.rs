//! Pure: the messages between the relays of two nodes. This is a wire format.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::bucket::Bucket;

/// The limit on the items of a batch. It is below the smallest `message_size_max`, so no node
/// refuses a batch for its size.
pub(super) const BATCH_SIZE_MAX: usize = 63 << 10;

/// A larger value is sent in parts.
pub(super) const PART_SIZE_MAX: usize = 48 << 10;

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
    #[serde(skip_deserializing)]
    pub(super) behind: Behind,
}

/// Always empty. A node of 0.1.9 refuses an answer without these fields.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Behind {
    named: [u64; 0],
    buckets: [Bucket; 0],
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
}

impl Value {
    pub(super) fn size(&self) -> usize {
        ITEM_SIZE + self.group.len() + self.bytes.len()
    }
}

/// An item that needs no room in an outbox. Notices that wait together are sent in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename = "Notice")]
pub(super) enum StreamNotice {
    /// The receiver may not have got all values of this bucket. After `Farewell`, it stands for
    /// all values until the sender is down.
    Gap(Bucket),
    /// The sender has its first listener in this bucket, and waits for `Confirm`. A node of 0.1.9
    /// also asks without a bucket, when it stops with a subscription.
    Ask(Option<Bucket>),
    /// Follows all earlier values and gaps. The receiver gets all later values of the bucket.
    Confirm(Option<Bucket>),
    /// The sender stops, and has sent a value or a gap for all that it has published.
    Farewell,
}
