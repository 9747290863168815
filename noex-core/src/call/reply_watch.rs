//! `ReplyWatch`: shows whether a call has been answered, wherever its reply handle has gone.

use std::sync::Weak;

use super::CallGuard;

/// Observes a reply handle, even after its caller has stopped waiting. It is polled, so that
/// sending a reply has nothing to notify.
#[derive(Debug)]
pub(crate) enum ReplyWatch {
    Local(CallGuard),
    /// The replier of the call has the only strong reference.
    Encoded(Weak<()>),
}

impl ReplyWatch {
    /// Returns `true` if the handle was used or dropped.
    pub(crate) fn is_answered(&self) -> bool {
        match self {
            Self::Local(guard) => guard.is_answered(),
            Self::Encoded(token) => token.strong_count() == 0,
        }
    }
}
