//! Pure: `Blame`, what has made a durable server fail.
//!
//! Other processes and nodes only get the exit reason of a server, so each cause has a text that
//! never changes. Only this file reads these texts. Those of an outage and of a lost lease are also
//! the texts of errors, with which a server can end.

use std::fmt;

use noex_core::ExitReason;
use noex_gen_server::durable::{OutsideCauses, UNCONFIRMED};

use crate::backend::{BackendError, StoreError};

/// Lets the calls with an id on a node go on for as long as their servers are evicted, or their
/// store is unavailable.
pub const OUTSIDE_CAUSES: OutsideCauses =
    OutsideCauses(|reason| matches!(Blame::of(reason), Blame::Eviction | Blame::Outage));

/// Starts the exit reason of a named server that has failed on a message or a timer.
const MESSAGE_FAILED: &str = "a durable message has failed: ";

/// What has made a server end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "supervisors handle each variant")]
pub enum Blame {
    /// The server itself, or anything else that can also end a server without a store.
    Server,
    /// An [`Eviction`].
    Eviction,
    /// The store is unavailable, or has not confirmed a commit.
    Outage,
    /// A message or a timer of a named server, which is tried again after a delay.
    Message,
}

/// Why a node ends a healthy server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Eviction {
    /// The node has lost its lease.
    LeaseLost,
    /// Another node runs the server with another store, which has won.
    WrongStore,
    /// The node is on the side of a partition that yields.
    WorseSide,
    /// An operator has deleted the state of the server.
    Deleted,
}

impl Blame {
    /// Returns what has made a server end with this `reason`.
    #[must_use]
    pub fn of(reason: &ExitReason) -> Self {
        let ExitReason::Error(text) = reason else {
            return Self::Server;
        };
        let unavailable = StoreError::Unavailable(String::new()).to_string();
        if Eviction::ALL
            .iter()
            .any(|eviction| eviction.to_string() == **text)
        {
            Self::Eviction
        } else if **text == *UNCONFIRMED || text.starts_with(&unavailable) {
            Self::Outage
        } else if text.starts_with(MESSAGE_FAILED) {
            Self::Message
        } else {
            Self::Server
        }
    }
}

impl Eviction {
    const ALL: [Self; 4] = [
        Self::LeaseLost,
        Self::WrongStore,
        Self::WorseSide,
        Self::Deleted,
    ];
}

impl fmt::Display for Eviction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // A server that gets this error from a request ends with it.
            Self::LeaseLost => BackendError::LeaseLost.fmt(f),
            Self::WrongStore => f.write_str("another node runs the same durable servers with another store; compare their NOEX_STORE"),
            Self::WorseSide => f.write_str("another side of a network partition runs this server"),
            Self::Deleted => f.write_str("an operator has deleted the state of this server"),
        }
    }
}

#[diagnostic::do_not_recommend]
impl From<Eviction> for ExitReason {
    fn from(eviction: Eviction) -> Self {
        Self::error(eviction)
    }
}

/// Returns the exit reason of a named server that a message has ended for this `reason`.
pub(crate) fn blame_message(reason: &ExitReason) -> ExitReason {
    ExitReason::error(format_args!("{MESSAGE_FAILED}{reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_texts_that_released_nodes_send_are_recognized() {
        let cases = [
            ("the lease of this node no longer exists", Blame::Eviction),
            (
                "another node runs the same durable servers with another store; compare their NOEX_STORE",
                Blame::Eviction,
            ),
            (
                "another side of a network partition runs this server",
                Blame::Eviction,
            ),
            ("the store has not confirmed the state", Blame::Outage),
            ("store unavailable: closed", Blame::Outage),
            ("a durable message has failed: killed", Blame::Message),
            ("no such customer", Blame::Server),
        ];
        for (text, blame) in cases {
            let reason = ExitReason::error(text);
            assert_eq!(Blame::of(&reason), blame, "{text}");
            let is_outside = matches!(blame, Blame::Eviction | Blame::Outage);
            assert_eq!((OUTSIDE_CAUSES.0)(&reason), is_outside, "{text}");
        }
    }

    #[test]
    fn a_message_is_blamed_whatever_it_has_caused() {
        let reason = blame_message(&Eviction::LeaseLost.into());
        assert_eq!(Blame::of(&reason), Blame::Message);
        assert_eq!(Blame::of(&ExitReason::Killed), Blame::Server);
    }
}
