//! `GuardedSpan`: a `tracing` span that catches panics in the user's subscriber.

use std::mem;

use tracing::{Id, Span, Value};

use crate::log::{ask_subscriber, call_subscriber};

/// A span that catches panics in its subscriber, even while the span is cloned or dropped. noex's
/// own servers also handle traced calls, and a faulty subscriber must not crash them.
#[derive(Debug)]
pub(super) struct GuardedSpan(Span);

/// Exits a span when it is dropped.
pub(super) struct EnteredSpan<'a>(&'a GuardedSpan);

impl GuardedSpan {
    /// Returns the span that `make` gets from the subscriber, or a disabled one after a panic.
    pub(super) fn new(make: impl FnMut() -> Span) -> Self {
        Self(ask_subscriber(make).unwrap_or_else(Span::none))
    }

    pub(super) const fn of(span: Span) -> Self {
        Self(span)
    }

    pub(super) const fn none() -> Self {
        Self(Span::none())
    }

    pub(super) fn current() -> Self {
        Self::new(Span::current)
    }

    /// Returns the span, for a future that only the program polls.
    pub(super) fn into_unguarded(mut self) -> Span {
        mem::replace(&mut self.0, Span::none())
    }

    /// Returns the span, for code that catches panics itself.
    pub(super) const fn unguarded(&self) -> &Span {
        &self.0
    }

    pub(super) fn id(&self) -> Option<Id> {
        self.0.id()
    }

    pub(super) fn record(&self, field: &str, value: impl Value) {
        call_subscriber(&mut || {
            self.0.record(field, &value);
        });
    }

    /// The span is also exited after a panic here, because some layers may have entered it.
    pub(super) fn entered(&self) -> EnteredSpan<'_> {
        self.enter();
        EnteredSpan(self)
    }

    pub(super) fn enter(&self) {
        self.0
            .with_subscriber(|(id, subscriber)| call_subscriber(&mut || subscriber.enter(id)));
    }

    pub(super) fn exit(&self) {
        self.0
            .with_subscriber(|(id, subscriber)| call_subscriber(&mut || subscriber.exit(id)));
    }
}

impl Clone for GuardedSpan {
    fn clone(&self) -> Self {
        Self::new(|| self.0.clone())
    }
}

impl Drop for GuardedSpan {
    fn drop(&mut self) {
        if !self.0.is_disabled() {
            call_subscriber(&mut || drop(mem::replace(&mut self.0, Span::none())));
        }
    }
}

impl Drop for EnteredSpan<'_> {
    fn drop(&mut self) {
        self.0.exit();
    }
}
