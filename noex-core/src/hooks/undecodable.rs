//! `Undecodable`: a message that this node can't decode, with its sender.
//!
//! Such a message fails on its receiver, although the release of its sender may be the cause. So an
//! observer needs the sender to judge a canary.

use parking_lot::Mutex;

use crate::id::{Creation, EncodedKey};
use crate::node::LocalNode;

/// How many messages wait for the observer. A few are enough for its verdict.
const KEPT_MAX: usize = 64;

/// A message or a reply that a node could not decode.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Undecodable {
    /// What it is, in the plural, such as `durable messages for account`.
    pub what: String,
    /// Where it comes from.
    pub sender: Sender,
}

/// The origin of an [`Undecodable`].
#[derive(Debug, Clone)]
#[expect(clippy::exhaustive_enums, reason = "the observer handles each variant")]
pub enum Sender {
    /// A process of this node.
    Node(Creation),
    /// The durable server with this protocol name and this key.
    Stored(String, EncodedKey),
    /// A reply does not name its sender.
    Unknown,
}

#[derive(Default)]
struct Kept(Mutex<Vec<Undecodable>>);

impl LocalNode {
    /// Keeps a message for [`take_undecodable`](Self::take_undecodable).
    #[doc(hidden)]
    #[cold]
    pub fn note_undecodable(&self, what: String, sender: Sender) {
        let kept = self.extension_or_default::<Kept>();
        let mut kept = kept.0.lock();
        if kept.len() < KEPT_MAX {
            kept.push(Undecodable { what, sender });
        }
    }

    /// Returns the first messages that could not be decoded since the previous call.
    #[doc(hidden)]
    #[must_use]
    pub fn take_undecodable(&self) -> Vec<Undecodable> {
        std::mem::take(&mut self.extension_or_default::<Kept>().0.lock())
    }
}

/// Notes a reply that the current node can't decode.
#[cold]
#[inline(never)]
pub(crate) fn note_reply() {
    if let Some(node) = LocalNode::current() {
        node.note_undecodable("replies".into(), Sender::Unknown);
    }
}
