//! Pure: `ForwardedHandles`, the reply handles of other nodes that this node has passed on.

use std::collections::BTreeMap;

use super::ReplyAddress;
use crate::id::Creation;

/// Nodes of older versions never report the end of their calls.
const HANDLES_MAX: usize = 1 << 18;

/// The node to which each handle was sent, until its call is over. Only this node notices if the
/// handle is lost on its way there.
#[derive(Debug, Default)]
pub(crate) struct ForwardedHandles(BTreeMap<ReplyAddress, Creation>);

impl ForwardedHandles {
    pub(crate) fn insert(&mut self, call: ReplyAddress, to: Creation) {
        if self.0.len() >= HANDLES_MAX {
            // If this handle is lost, its call times out.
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
        let sent = self.0.extract_if(.., |_, to| *to == lost);
        sent.map(|(call, _)| call).collect()
    }
}
