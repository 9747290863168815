//! The traces of events that a state machine handles later than the messages that caused them.

use std::time::Duration;

use noex_core::TraceContext;
use noex_core::trace::{Handler, Scope, Step, outside_if, within};

use super::machine::TimeoutKey;
use super::{Event, GenStateMachine};

/// The trace in which each time-out was last set.
#[derive(Default)]
pub(super) struct TimeoutTraces(Vec<(TimeoutKey, TraceContext)>);

impl TimeoutTraces {
    /// Records the time-outs that a handler has set or cancelled.
    pub(super) fn set(
        &mut self,
        timeouts: &[(TimeoutKey, Option<Duration>)],
        trace: Option<&TraceContext>,
    ) {
        for (key, after) in timeouts {
            self.take(*key);
            if after.is_some()
                && let Some(trace) = trace
            {
                self.0.push((*key, trace.clone()));
            }
        }
    }

    fn take(&mut self, key: TimeoutKey) -> Option<TraceContext> {
        let index = self.0.iter().position(|(other, _)| *other == key)?;
        let (_, trace) = self.0.swap_remove(index);
        Some(trace)
    }
}

/// The scope of the current event. The events that it causes share it.
#[derive(Default)]
pub(super) enum Running {
    /// That of the server's current message, if it has one.
    #[default]
    Message,
    Own(Box<Scope>),
    /// None, although the server's current message may have one.
    Untraced,
}

impl Running {
    /// Changes to the scope of `event`, which was queued in `trace`.
    pub(super) fn begin<M: GenStateMachine>(
        &mut self,
        event: &Event<M>,
        trace: Option<&TraceContext>,
        timeouts: &mut TimeoutTraces,
    ) {
        let mut timeout = |key, name| (timeouts.take(key), Step::Timer, name);
        let (trace, step, message) = match event {
            Event::StateTimeout => timeout(TimeoutKey::State, "state_timeout"),
            Event::EventTimeout => timeout(TimeoutKey::Event, "event_timeout"),
            Event::Timeout(name) => timeout(TimeoutKey::Named(name), name),
            _ if trace == self.trace().as_ref() => return,
            _ if trace == TraceContext::current().as_ref() => {
                *self = Self::Message;
                return;
            }
            _ => (trace.cloned(), Step::Continue, "postponed"),
        };

        let handler = Handler {
            step,
            protocol: Some(M::protocol()),
            message,
            queued: None,
        };
        *self = match trace.and_then(|trace| Scope::handler(trace, handler)) {
            Some(scope) => Self::Own(Box::new(scope)),
            None => Self::Untraced,
        };
    }

    pub(super) fn run<F: Future>(&self, handler: F) -> impl Future<Output = F::Output> + use<F> {
        let scope = match self {
            Self::Own(scope) => Some(Scope::clone(scope)),
            Self::Message | Self::Untraced => None,
        };
        outside_if(!matches!(self, Self::Message), within(scope, handler))
    }

    /// Returns the trace of the current event.
    pub(super) fn trace(&self) -> Option<TraceContext> {
        match self {
            Self::Message => TraceContext::current(),
            Self::Own(scope) => Some(scope.trace().clone()),
            Self::Untraced => None,
        }
    }
}
