//! Pure: `ForwardedHandles`, the reply handles of other nodes that this node has passed on.

use super::ReplyAddress;
use crate::id::Creation;
use crate::sorted::SortedMap;

/// The maximum number of tracked handles. Without a limit, a node that never reports the end of its
/// calls could use up the memory of this one.
const HANDLES_MAX: usize = 1 << 18;

/// Maps each reply handle that this node has forwarded to the node that it was sent to, until its
/// call is over. Only the forwarding node can notice that a handle was lost in transit.
#[derive(Debug, Default)]
pub(crate) struct ForwardedHandles(SortedMap<ReplyAddress, Creation>);

impl ForwardedHandles {
    pub(crate) fn insert(&mut self, call: ReplyAddress, to: Creation) {
        if self.0.len() >= HANDLES_MAX {
            // Stop tracking one handle. If that handle is then lost, its call times out instead of
            // failing at once.
            self.0.pop_first();
        }
        self.0.insert(call, to);
    }

    pub(crate) fn remove(&mut self, call: ReplyAddress) {
        self.0.remove(&call);
    }

    /// Forgets the calls of the node `lost`. Removes and returns the handles that were sent there.
    pub(crate) fn disconnect(&mut self, lost: Creation) -> Vec<ReplyAddress> {
        self.0.retain(|call, _| call.node != lost);
        self.0
            .extract_if(.., |_, to| *to == lost)
            .map(|(call, _)| call)
            .collect()
    }
}
