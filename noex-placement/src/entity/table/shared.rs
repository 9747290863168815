//! `Shared`: what the host of an entity type gives to each of its entities.

use std::any::Any;
use std::num::NonZeroUsize;
use std::sync::Arc;

use noex_core::process::Contained;

/// What the entities of one type share on a node.
#[derive(Clone)]
pub(crate) struct Shared {
    /// The value that was passed to the host, independent of its type.
    value: Arc<dyn Any + Send + Sync>,
    pub(crate) mailbox_capacity: NonZeroUsize,
}

impl Shared {
    pub(crate) fn new<T: Send + Sync + 'static>(value: T, mailbox_capacity: NonZeroUsize) -> Self {
        Self {
            value: Arc::new(Contained::new(value)),
            mailbox_capacity,
        }
    }

    /// Returns a clone of the value, which must be a `T`.
    pub(crate) fn value<T: Clone + 'static>(&self) -> T {
        let value: &Contained<T> = self
            .value
            .downcast_ref()
            .expect("a table has one entity type");
        T::clone(value)
    }
}
