//! `Node`: the registry machine and the placement machine of one simulated node.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use noex_core::{Creation, NodeId, Peer, Pid};
use noex_placement::sim::{ItemId, Placement};
use noex_registry::sim::{Now, Replica};
use noex_registry::{GroupEvent, ItemEvent};

use super::event::{Event, Stage};
use crate::time::At;

/// The wall clock at the start of a run.
const EPOCH: Duration = Duration::from_secs(1_700_000_000);

/// One run of a node.
#[derive(Debug)]
pub(crate) struct Node {
    pub site: usize,
    pub peer: Peer,
    pub condition: Condition,
    pub stage: Stage,
    pub registry: Replica,
    /// The placement machine. `None` until the distributed supervisor has started.
    pub placement: Option<Placement>,
    pub servers: BTreeMap<ItemId, Server>,
    /// The distributed supervisors of other nodes.
    pub hosts: BTreeMap<Creation, Pid>,
    /// All members of the group of distributed supervisors.
    pub members: BTreeSet<Pid>,
    /// Events for the distributed supervisor.
    pub mailbox: VecDeque<Posted>,
    /// The events that happened while the node was frozen.
    pub deferred: Vec<Event>,
    /// The requests that other nodes have yet to confirm, by request number.
    pub requests: BTreeMap<u64, Request>,
    /// How many of the next servers on this node crash right after they have started.
    pub crashes: u32,
    /// Whether the registry has just refused to register a server.
    pub is_refused: bool,
    pub timer_at: Option<At>,
    /// How far the node's wall clock is ahead of the slowest clocks in the cluster.
    pub clock_error: Duration,
}

/// The state of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Condition {
    Running,
    Frozen { since: At },
    Ended,
}

/// The server of an item.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Server {
    pub pid: Pid,
    /// The index of the copy, once it has started.
    pub copy: Option<usize>,
    /// Whether the server was told to end. If it is still starting, it ends once it has started.
    pub is_ending: bool,
}

/// An event in the mailbox of the distributed supervisor.
#[derive(Debug)]
pub(crate) enum Posted {
    Item(ItemEvent),
    Group(GroupEvent),
}

#[derive(Debug)]
pub(crate) enum Request {
    Handover(Vec<ItemId>),
    Drain,
}

impl Node {
    pub(crate) fn new(site: usize, creation: Creation, now: Now, clock_error: Duration) -> Self {
        let port = 1_000 + u16::try_from(site).expect("the site index fits in a u16");
        let id = NodeId::new("n", "127.0.0.1", port).expect("the id is valid");
        Self {
            site,
            peer: Peer::new(id, creation),
            condition: Condition::Running,
            stage: Stage::Starting,
            registry: Replica::new(creation, now),
            placement: None,
            servers: BTreeMap::new(),
            hosts: BTreeMap::new(),
            members: BTreeSet::new(),
            mailbox: VecDeque::new(),
            deferred: Vec::new(),
            requests: BTreeMap::new(),
            crashes: 0,
            is_refused: false,
            timer_at: None,
            clock_error,
        }
    }

    pub(crate) fn is_running(&self) -> bool {
        self.condition == Condition::Running
    }

    pub(crate) fn is_live(&self) -> bool {
        self.condition != Condition::Ended
    }

    /// Returns the pid of the node's distributed supervisor.
    pub(crate) const fn host(&self) -> Pid {
        Pid::new(self.peer.creation, 1)
    }

    pub(crate) fn poll_timeout(&self) -> Instant {
        let placement = self.placement.as_ref().and_then(Placement::poll_timeout);
        placement
            .into_iter()
            .fold(self.registry.poll_timeout(), Instant::min)
    }
}

/// Returns the time on the clocks of a node.
pub(crate) fn clocks(base: Instant, at: At, clock_error: Duration) -> Now {
    Now {
        at: base + at.elapsed(),
        wall: EPOCH + at.elapsed() + clock_error,
    }
}
