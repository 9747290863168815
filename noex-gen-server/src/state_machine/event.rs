//! `Event`: the events that a state machine handles.

use std::fmt;

use noex_core::mailbox::Info;

use super::GenStateMachine;
use super::machine::TimeoutKey;

/// An event that a state machine handles.
#[non_exhaustive]
pub enum Event<M: GenStateMachine> {
    /// The machine has entered a state. This is the first event in each state, but only if
    /// [`ENTER_CALLS`](GenStateMachine::ENTER_CALLS) is set. When the machine enters its initial
    /// state, `from` is that same state.
    Enter {
        /// The previous state.
        from: M::State,
    },
    /// A call. The reply is sent through its [`ReplyTo`](noex_core::ReplyTo), now or later.
    Call(M::Call),
    /// A cast.
    Cast(M::Cast),
    /// All other messages: the exit of a monitored process, a [trapped](crate::Context::trap_exit)
    /// exit signal, a node event, or a timer.
    Info(Info),
    /// The time set by [`state_timeout`](super::Transition::state_timeout) has passed without a
    /// change of state.
    StateTimeout,
    /// The time set by [`event_timeout`](super::Transition::event_timeout) has passed without an
    /// event.
    EventTimeout,
    /// The [`timeout`](super::Transition::timeout) with this name has expired.
    Timeout(&'static str),
}

impl<M: GenStateMachine> From<TimeoutKey> for Event<M> {
    fn from(key: TimeoutKey) -> Self {
        match key {
            TimeoutKey::State => Self::StateTimeout,
            TimeoutKey::Event => Self::EventTimeout,
            TimeoutKey::Named(name) => Self::Timeout(name),
        }
    }
}

/// Does not print messages, so that they need not implement `Debug`.
impl<M: GenStateMachine> fmt::Debug for Event<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Enter { from } => f.debug_struct("Enter").field("from", from).finish(),
            Self::Call(_) => f.write_str("Call"),
            Self::Cast(_) => f.write_str("Cast"),
            Self::Info(info) => f.debug_tuple("Info").field(info).finish(),
            Self::StateTimeout => f.write_str("StateTimeout"),
            Self::EventTimeout => f.write_str("EventTimeout"),
            Self::Timeout(name) => f.debug_tuple("Timeout").field(name).finish(),
        }
    }
}
