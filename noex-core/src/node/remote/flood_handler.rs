//! `FloodHandler`: a function that receives the floods to a name, instead of a process.

use crate::id::Creation;
use crate::node::LocalNode;
use crate::signal::Target;

/// An [extension](LocalNode::extend) that handles floods in the task that reads their session. So
/// no full mailbox drops them, and the session slows its sender down. The function must not block.
#[doc(hidden)]
#[derive(Debug)]
pub struct FloodHandler {
    name: &'static str,
    handle: fn(&LocalNode, Creation, &[u8]),
}

impl FloodHandler {
    /// `handle` gets the receiving node, the sending one, and the payload.
    pub const fn new(name: &'static str, handle: fn(&LocalNode, Creation, &[u8])) -> Self {
        Self { name, handle }
    }
}

impl LocalNode {
    /// Returns `false` if the target has no handler.
    pub(in crate::node) fn handle_flood(
        &self,
        from: Creation,
        to: &Target,
        payload: &[u8],
    ) -> bool {
        if let Target::Named { name, .. } = to
            && let Some(handler) = self.extension::<FloodHandler>()
            && **name == *handler.name
        {
            (handler.handle)(self, from, payload);
            return true;
        }
        false
    }
}
