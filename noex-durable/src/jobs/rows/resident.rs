//! Pure: `Resident`, an attempt that has stayed on a node which its queue has left. The list of
//! them is the state of the queue.

use bytes::Bytes;
use noex_core::Creation;
use noex_core::codec::{decode_value, encode_value};
use noex_gen_server::durable::JobId;
use serde::{Deserialize, Serialize};

use super::line_kind::LineKind;
use super::row::is_default;
use crate::backend::{Key, Version};

/// MessagePack's nil, which is the state of a queue without residents.
const NO_RESIDENTS: &[u8] = &[0xc0];

/// Stands for the residents of one move: their node, and the version of the queue before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ResidenceId(u64, u64);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Resident {
    pub(crate) job: JobId,
    pub(crate) attempt: u32,
    pub(crate) residence: ResidenceId,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_retry: bool,
    /// The number of rows of its series.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) series_rows: u32,
    /// Whether its residence must interrupt it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_interrupted: bool,
}

impl ResidenceId {
    pub(crate) const fn new(node: Creation, queue: Version) -> Self {
        Self(node.bits(), queue.get())
    }

    /// Returns the key of its claim.
    pub(crate) fn claim(self, queue: &Key) -> Key {
        let key = [&*queue.key.0, &self.to_bytes()].concat();
        Key::new(&*queue.kind, key[..].into())
    }

    pub(super) fn to_bytes(self) -> [u8; 16] {
        ((u128::from(self.0) << 64) | u128::from(self.1)).to_be_bytes()
    }
}

impl Resident {
    /// Returns the state of a queue with these residents.
    pub(crate) fn encode_all(residents: &[&Self]) -> Bytes {
        if residents.is_empty() {
            return Bytes::from_static(NO_RESIDENTS);
        }
        encode_value(&residents).expect("plain data can be encoded")
    }

    /// A damaged state has no residents, so its running jobs begin again.
    pub(crate) fn decode_all(state: Option<&[u8]>) -> Vec<Self> {
        match state {
            None | Some(NO_RESIDENTS) => Vec::new(),
            Some(state) => decode_value(state).unwrap_or_default(),
        }
    }

    /// Returns the line in which its job has waited.
    pub(crate) const fn line(&self) -> LineKind {
        if self.is_retry {
            LineKind::Retry
        } else {
            LineKind::Other
        }
    }
}
