//! The names of earlier releases, which the documentation no longer shows.

use std::sync::Arc;

use noex_core::LocalNode;

use crate::Registry;

impl Registry {
    #[deprecated(note = "use `Node::current` and `Node::registry`")]
    #[doc(hidden)]
    #[must_use]
    pub fn current() -> Option<Arc<Self>> {
        Self::of(&LocalNode::current()?)
    }
}
