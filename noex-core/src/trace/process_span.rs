//! `ProcessSpan`: the `tracing` span in which a server runs all of its callbacks.

use std::sync::Arc;

use tracing::{Id, Span};

use super::span::GuardedSpan;
use crate::process::current_process;

/// The span of a process. Cloning it does not call the subscriber, and so is safe under a lock.
#[derive(Debug, Clone)]
pub struct ProcessSpan(Arc<GuardedSpan>);

impl ProcessSpan {
    pub(crate) fn new(span: Span) -> Self {
        Self(Arc::new(GuardedSpan::of(span)))
    }

    /// Returns the span of the process that the running code belongs to, if it has one.
    #[must_use]
    pub fn current() -> Option<Self> {
        current_process()?.mailbox().span()
    }

    /// Enters the span until the result is dropped.
    #[must_use]
    pub fn enter(&self) -> impl Sized + use<'_> {
        self.0.entered()
    }

    pub(super) fn id(&self) -> Option<Id> {
        self.0.id()
    }
}
