//! `Transition`: the response of a state machine to an event.

use std::fmt;
use std::time::Duration;

use noex_core::ExitReason;

use super::machine::{Next, Step, TimeoutKey};
use super::{Event, GenStateMachine};

/// The response of a state machine to an event: the next state, the timeouts to start or cancel,
/// and the events to postpone or insert.
///
/// As in OTP, the order of the method calls does not matter. The state changes first. Next,
/// postponed events are queued again, and inserted events are queued ahead of them. Finally, the
/// timeouts start.
#[must_use = "a transition has no effect unless it is returned"]
pub struct Transition<M: GenStateMachine>(Step<M::State, Event<M>>);

impl<M: GenStateMachine> Transition<M> {
    /// Stays in the same state.
    pub const fn keep() -> Self {
        Self(Step::new(Next::Keep))
    }

    /// Changes to `state`. If that is already the current state, this is the same as
    /// [`keep`](Self::keep).
    pub const fn to(state: M::State) -> Self {
        Self(Step::new(Next::To(state)))
    }

    /// Re-enters the current state. The machine handles [`Event::Enter`] again if `ENTER_CALLS` is
    /// set. You can also return this transition while handling `Event::Enter`.
    pub const fn repeat() -> Self {
        Self(Step::new(Next::Repeat))
    }

    /// Stops the machine with this reason.
    pub const fn stop(reason: ExitReason) -> Self {
        Self(Step::new(Next::Stop(reason)))
    }

    /// Postpones `event`: it is handled again after the next change of state, before newer events.
    /// Unlike in OTP, you have to pass the event to this method, because the handler has taken
    /// ownership of it.
    pub fn postpone(mut self, event: Event<M>) -> Self {
        self.0.postponed = Some(event);
        self
    }

    /// Inserts `event`, to be handled next. Several inserted events are handled in the order in
    /// which they were inserted.
    pub fn next_event(mut self, event: Event<M>) -> Self {
        self.0.inserted.push(event);
        self
    }

    /// Starts a timeout that delivers [`Event::StateTimeout`] once `after` has elapsed. A state
    /// change cancels the timeout.
    pub fn state_timeout(self, after: Duration) -> Self {
        self.set(TimeoutKey::State, Some(after))
    }

    /// Cancels the state timeout.
    pub fn cancel_state_timeout(self) -> Self {
        self.set(TimeoutKey::State, None)
    }

    /// Starts a timeout that delivers [`Event::EventTimeout`] once `after` has elapsed. Handling
    /// any other event cancels the timeout.
    pub fn event_timeout(self, after: Duration) -> Self {
        self.set(TimeoutKey::Event, Some(after))
    }

    /// Starts a named timeout that delivers [`Event::Timeout`] once `after` has elapsed, regardless
    /// of the current state. Replaces a running timeout with the same name.
    pub fn timeout(self, name: &'static str, after: Duration) -> Self {
        self.set(TimeoutKey::Named(name), Some(after))
    }

    /// Cancels the timeout with this name.
    pub fn cancel_timeout(self, name: &'static str) -> Self {
        self.set(TimeoutKey::Named(name), None)
    }

    fn set(mut self, key: TimeoutKey, after: Option<Duration>) -> Self {
        self.0.timeouts.push((key, after));
        self
    }

    pub(super) fn into_step(self) -> Step<M::State, Event<M>> {
        self.0
    }
}

impl<M: GenStateMachine> fmt::Debug for Transition<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
