//! `ProcessSpan`: the `tracing` span in which a server runs all of its callbacks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tracing::{Id, Span};

use super::span::GuardedSpan;
use crate::process::current_process;

/// Whether any process has had a span. Until then, traced messages don't look for one. `Relaxed` is
/// enough, because a process runs after its start.
static IS_USED: AtomicBool = AtomicBool::new(false);

/// The span of a process. Cloning it does not call the subscriber, and so is safe under a lock.
#[derive(Debug, Clone)]
pub struct ProcessSpan(Arc<GuardedSpan>);

impl ProcessSpan {
    pub(crate) fn new(span: Span) -> Self {
        if !IS_USED.load(Ordering::Relaxed) {
            IS_USED.store(true, Ordering::Relaxed);
        }
        Self(Arc::new(GuardedSpan::of(span)))
    }

    /// Returns the span of the process that the running code belongs to, if it has one.
    #[must_use]
    pub fn current() -> Option<Self> {
        if !IS_USED.load(Ordering::Relaxed) {
            return None;
        }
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
