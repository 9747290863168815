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
}
