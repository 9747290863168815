//! Pure: `CallTime`, how much time a call has.

use std::time::Duration;

/// The time of a call whose caller still waits.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CallTime {
    /// Its time-out. For a call from another node, the part that was left when it arrived.
    pub(crate) timeout: Duration,
    pub(crate) left: Duration,
    /// Whether the reply has to cross the network.
    pub(crate) is_remote: bool,
    /// How many of the next messages should have time to run too.
    pub(crate) followers: usize,
}

impl CallTime {
    /// Records that the call begins work for so many of the next messages, such as a lookup of their
    /// receipts. That work is wasted if they are refused.
    #[must_use]
    pub const fn with_followers(mut self, followers: usize) -> Self {
        self.followers = followers;
        self
    }
}
