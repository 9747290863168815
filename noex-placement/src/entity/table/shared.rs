//! `Shared`: the value that was passed to the host of an entity type.

use std::any::Any;
use std::sync::Arc;

use noex_core::process::Contained;

/// The value that the entities of one type share on a node, independent of its type.
#[derive(Clone)]
pub(crate) struct Shared(Arc<dyn Any + Send + Sync>);

impl Shared {
    pub(crate) fn new<T: Send + Sync + 'static>(value: T) -> Self {
        Self(Arc::new(Contained::new(value)))
    }

    /// Returns a clone of the value, which must be a `T`.
    pub(crate) fn value<T: Clone + 'static>(&self) -> T {
        let value: &Contained<T> = self.0.downcast_ref().expect("a table has one entity type");
        T::clone(value)
    }
}
