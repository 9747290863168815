//! `Routers`: the router of a node, which can be read without a lock.

use std::sync::{Arc, OnceLock};

use crate::router::{NoRouter, Router};

/// All routers that a node has had, as a linked list. The last one is in use. Earlier ones are
/// kept, so that a thread that sends a signal needs neither a lock nor a reference count.
pub(in crate::node) struct Routers {
    router: Arc<dyn Router>,
    next: OnceLock<Box<Self>>,
}

impl Routers {
    pub(in crate::node) fn new() -> Self {
        Self::of(Arc::new(NoRouter))
    }

    #[inline]
    pub(in crate::node) fn current(&self) -> &Arc<dyn Router> {
        &self.last().router
    }

    pub(in crate::node) fn replace(&self, router: Arc<dyn Router>) {
        let mut new = Box::new(Self::of(router));
        while let Err(refused) = self.last().next.set(new) {
            new = refused;
        }
    }

    const fn of(router: Arc<dyn Router>) -> Self {
        let next = OnceLock::new();
        Self { router, next }
    }

    #[inline]
    fn last(&self) -> &Self {
        let mut last = self;
        while let Some(next) = last.next.get() {
            last = next;
        }
        last
    }
}
