//! `Dial`: a connection that is being opened, and its steps.

use noex_cluster::sim::{DialId, SessionId};

use crate::truth::InstanceIndex;

/// A dial in progress.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Dial {
    pub to: usize,
    /// Whether the load balancer has chosen `to`.
    pub is_balanced: bool,
    pub instance: InstanceIndex,
    pub session: Option<SessionId>,
}

/// A step of a dial.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Step {
    /// The connection request reaches the target.
    Reach { from: usize, dial: DialId },
    /// The dialler's hello reaches the target.
    Ask { from: usize, dial: DialId },
    /// The connection request of the lane, which is the session's data connection, reaches the
    /// target.
    Attach {
        from: usize,
        dial: DialId,
        session: SessionId,
    },
    /// The dialler learns that the lane is connected.
    Attached {
        from: usize,
        dial: DialId,
        session: SessionId,
    },
    /// The dial has timed out.
    TimeOut { from: usize, dial: DialId },
    /// The session did not open in time.
    Overdue { to: usize, session: SessionId },
}
