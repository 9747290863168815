//! Pure: lanes as plain bytes, for `jobs`.

use bytes::Bytes;
use noex_core::id::EncodedKey;

use super::auxiliary::Message;
use super::{Key, Lane, Source, StoredTime};

impl Lane {
    pub(crate) fn key_of_sender(lane: &[u8]) -> EncodedKey {
        Source::parse(lane).key()
    }
}

impl Message {
    pub(crate) fn new(lane: Bytes, data: Bytes, now: StoredTime) -> Self {
        Self::sent(Lane(lane), data, now)
    }
}

pub(crate) fn lane_of_sender(sender: &Key) -> Bytes {
    Lane::of_sender(sender).0
}
