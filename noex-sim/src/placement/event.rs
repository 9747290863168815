//! `Event`: everything that can be scheduled, including faults and messages.

use std::time::Duration;

use noex_core::Pid;
use noex_placement::sim::ItemId;
use noex_registry::ClaimHistory;
use noex_registry::sim::Message;

use super::network::Change;

/// A scheduled event.
#[derive(Debug)]
pub(crate) enum Event {
    Fault(Fault),
    /// A node runs again after it was frozen.
    Thaw {
        node: usize,
    },
    /// A time-out of a machine is due.
    Timer {
        node: usize,
    },
    /// The view that `node` has of the node `about` changes, for example from up to down.
    Peer {
        node: usize,
        about: usize,
        change: Change,
        version: u32,
    },
    Message {
        from: usize,
        node: usize,
        session: u32,
        content: Content,
    },
    /// The join time-out of a node expires, so it stops waiting for its cluster.
    JoinTimeout {
        node: usize,
    },
    /// The distributed supervisor starts.
    StartHost {
        node: usize,
    },
    ServerStarted {
        node: usize,
        item: ItemId,
        pid: Pid,
    },
    /// A server has ended, or could not register its name.
    ServerEnded {
        node: usize,
        item: ItemId,
        pid: Pid,
    },
    /// A node has timed out waiting for the other nodes to confirm its request.
    Unconfirmed {
        node: usize,
        request: u64,
    },
    /// The next step of an orderly stop is due.
    Stop {
        node: usize,
        stage: Stage,
    },
}

/// The stages in the lifecycle of a node, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    Starting,
    Running,
    HandingOver,
    Draining,
    Leaving,
}

/// A fault or repair of the nodes or the network. The `usize` values are sites (computers).
#[derive(Debug, Clone)]
pub(crate) enum Fault {
    Start(usize),
    Stop(usize),
    Kill(usize),
    PowerOff(usize),
    Freeze(usize, Duration),
    /// These sites can't reach the others.
    Split(Vec<usize>),
    /// Two sites can't reach each other.
    CutPair(usize, usize),
    /// All messages from this site are blocked, but it still receives.
    Mute(usize),
    Heal,
    /// The servers of all items on this site crash, this many times in a row.
    Crash(usize, u32),
}

/// A message from one node to another.
#[derive(Debug, Clone)]
pub(crate) enum Content {
    Registry(Message),
    Host(HostMessage),
}

/// A message from one distributed supervisor to another.
#[derive(Debug, Clone)]
pub(crate) enum HostMessage {
    Items(Vec<ItemId>),
    Offer {
        item: ItemId,
        attempt: u32,
        history: ClaimHistory,
    },
    Refused {
        item: ItemId,
        attempt: u32,
    },
    Pull(Vec<ItemId>),
}

impl Event {
    /// Returns the node that handles the event.
    pub(crate) const fn node(&self) -> Option<usize> {
        match self {
            Self::Fault(_) | Self::Thaw { .. } => None,
            Self::Timer { node }
            | Self::Peer { node, .. }
            | Self::Message { node, .. }
            | Self::JoinTimeout { node }
            | Self::StartHost { node }
            | Self::ServerStarted { node, .. }
            | Self::ServerEnded { node, .. }
            | Self::Unconfirmed { node, .. }
            | Self::Stop { node, .. } => Some(*node),
        }
    }
}
