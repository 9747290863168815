//! The events that senders and servers record.

use std::time::Duration;

use noex::prelude::*;

pub(crate) type Key = u32;

/// Identifies a message, a sender or a life. A later one has a higher number.
pub(crate) type Id = u32;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Kind {
    /// An entity that is neither movable nor durable.
    Plain,
    Movable,
    Durable,
    /// A movable child of a distributed supervisor.
    Child,
}

/// An entity or a distributed child.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Target {
    pub(crate) kind: Kind,
    pub(crate) key: Key,
}

#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) at: Duration,
    pub(crate) target: Target,
    pub(crate) event: Event,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Event {
    /// A cast has returned `Ok`.
    Cast {
        id: Id,
        sender: Id,
    },
    /// A cast has returned an error other than `Full`.
    Refused(String),
    Called {
        id: Id,
        sender: Id,
    },
    Answered(Id),
    Failed(Id, CallError),

    /// `init` or `after_move` has begun. The life is also the sender of its messages.
    Started {
        life: Id,
        node: String,
    },
    InitFailed,
    /// A handler has begun, and has found this count.
    Began {
        id: Id,
        count: u64,
    },
    /// The handler panics, hangs or stops its server, as its message demands.
    Doomed,
    /// The handler has returned, and has left this count.
    Finished {
        count: u64,
    },
    /// `terminate` has run, or the state was dropped without it.
    Ended {
        is_node_stopping: bool,
    },
}
