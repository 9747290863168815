//! The other nodes: which ones are up, and what happens when one is lost.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::LocalNode;
use crate::exit::ExitReason;
use crate::id::{Creation, NodeId, Pid};
use crate::mailbox::{Down, Info};
use crate::sorted::SortedMap;

/// Another node, identified by its ID and its creation, which is a random value that is unique to
/// each run of a node. A node that restarts is therefore a new peer.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Peer {
    /// The identity of the node.
    pub id: NodeId,
    /// Identifies this run of the node.
    pub creation: Creation,
}

impl Peer {
    /// Creates a peer from its identity and its creation.
    #[doc(hidden)]
    #[must_use]
    pub const fn new(id: NodeId, creation: Creation) -> Self {
        Self { id, creation }
    }
}

/// Why a node is considered down.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum NodeDownReason {
    /// No heartbeat arrived within the detection time.
    HeartbeatTimeout,
    /// The node's connections were closed, and an attempt to reconnect was refused, was reset, or
    /// reached a restarted instance of the node.
    ConnectionClosed,
    /// The node announced that it was leaving.
    GracefulShutdown,
}

impl fmt::Display for NodeDownReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::HeartbeatTimeout => "heartbeat_timeout",
            Self::ConnectionClosed => "connection_closed",
            Self::GracefulShutdown => "graceful_shutdown",
        })
    }
}

/// An event about another node. Processes that subscribed with
/// [`monitor_nodes`](crate::LocalNode::monitor_nodes) receive the events in the order in which they
/// happened.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum PeerEvent {
    /// A node is up.
    Up(Peer),
    /// The session with a node was lost and replaced, while the node stayed up. Signals on the old
    /// session may be lost. The first session with a node is not reported.
    Reconnected(Peer),
    /// The set of nodes that this node sends gossip messages to has changed.
    NeighboursChanged,
    /// A node is down. There is exactly one such event for each [`Up`](Self::Up).
    Down {
        /// The node.
        peer: Peer,
        /// The reason.
        reason: NodeDownReason,
    },
}

/// The maximum number of earlier runs of nodes that are remembered.
const SUPERSEDED_MAX: usize = 4_096;

/// How many nodes that have crashed are remembered.
const CRASHED_MAX: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct PeerTable {
    up: SortedMap<Creation, NodeId>,
    /// The last known run of each node. It moves to `superseded` when a later run comes up.
    last: SortedMap<NodeId, Creation>,
    superseded: VecDeque<Peer>,
    /// The nodes that have most recently gone down without leaving.
    crashed: VecDeque<Creation>,
    watchers: Vec<Pid>,
}

impl PeerTable {
    pub(super) fn up(&mut self, peer: &Peer) {
        self.up.insert(peer.creation, peer.id.clone());
        self.crashed.retain(|crashed| *crashed != peer.creation);
        let before = self.last.insert(peer.id.clone(), peer.creation);
        if let Some(before) = before
            && before != peer.creation
        {
            self.superseded
                .push_back(Peer::new(peer.id.clone(), before));
            if self.superseded.len() > SUPERSEDED_MAX {
                self.superseded.pop_front();
            }
        }
        while self.last.len() > SUPERSEDED_MAX {
            self.last.pop_first();
        }
    }

    pub(super) fn down(&mut self, creation: Creation, reason: NodeDownReason) {
        self.up.remove(&creation);
        if reason != NodeDownReason::GracefulShutdown {
            self.crashed.push_front(creation);
            self.crashed.truncate(CRASHED_MAX);
        }
    }

    /// Whether a later run of the same node is known.
    pub(super) fn is_superseded(&self, creation: Creation) -> bool {
        self.superseded.iter().any(|peer| peer.creation == creation)
    }

    /// Finds a run that is down, as long as it is remembered.
    fn find_former(&self, creation: Creation) -> Option<NodeId> {
        let superseded = self
            .superseded
            .iter()
            .map(|peer| (&peer.id, &peer.creation));
        let (id, _) = self
            .last
            .iter()
            .chain(superseded)
            .find(|(_, run)| **run == creation)?;
        Some(id.clone())
    }

    pub(super) fn find(&self, creation: Creation) -> Option<NodeId> {
        self.up.get(&creation).cloned()
    }

    pub(super) fn peers(&self) -> Vec<Peer> {
        self.up
            .iter()
            .map(|(creation, id)| Peer::new(id.clone(), *creation))
            .collect()
    }

    pub(super) fn watch(&mut self, watcher: Pid) -> Vec<Peer> {
        if !self.watchers.contains(&watcher) {
            self.watchers.push(watcher);
        }
        self.peers()
    }
}

impl LocalNode {
    /// Tells this node that `peer` is up. The router must be able to open a session with it when
    /// one is needed.
    #[doc(hidden)]
    pub fn peer_up(&self, peer: &Peer) {
        self.inner().peers.lock().up(peer);
        self.notify_watchers(&PeerEvent::Up(peer.clone()));
    }

    /// Tells this node that the session with another one was lost or could not be opened, although
    /// that node is still up. Links, monitors and calls between the two nodes break. The calls fail
    /// with `sent: true`, so the router must first [fail](Self::fail_call) those that it has not
    /// sent yet.
    #[doc(hidden)]
    pub fn session_lost(&self, lost: Creation) {
        self.inner().peer_quotas.lock().forget(lost);
        for table in self.all_tables() {
            table.session_lost(self, lost);
        }
        self.fail_calls_via(lost);
        self.inbound_calls().disconnect(lost);
        self.inner().observers.disconnect(lost);
        for process in self.processes_related_to(lost) {
            let mut relations = process.relations().lock();
            let broken = self.change_relations(process.pid(), &mut relations, lost, |relations| {
                relations.disconnect(lost)
            });
            drop(relations);
            for (monitor, pid) in broken.monitors {
                let down = Down::new(pid, monitor, ExitReason::NoConnection);
                process.post(Info::Down(down));
            }
            for from in broken.links {
                self.exit_signal(process.pid(), from, ExitReason::NoConnection, true);
            }
        }
    }

    /// Tells this node that the session with `peer` was lost and replaced, while `peer` stayed up.
    #[doc(hidden)]
    pub fn peer_reconnected(&self, peer: &Peer) {
        self.notify_watchers(&PeerEvent::Reconnected(peer.clone()));
    }

    /// Tells this node that the [`neighbours`](crate::Router::neighbours) of the router have
    /// changed.
    #[doc(hidden)]
    pub fn neighbours_changed(&self) {
        self.notify_watchers(&PeerEvent::NeighboursChanged);
    }

    /// Tells this node that `peer` is down. Links, monitors and calls between the two nodes break.
    #[doc(hidden)]
    pub fn peer_down(&self, peer: &Peer, reason: NodeDownReason) {
        // Mark the node as down before failing its calls. If a reply handle is sent there
        // concurrently, either the sender sees that the node is down, or the call is already in the
        // table and fails with the others.
        self.inner().peers.lock().down(peer.creation, reason);
        if reason == NodeDownReason::GracefulShutdown {
            for (holder, calls) in self.inner().pending.left(peer.creation) {
                self.await_arrival(calls, peer.creation, holder);
            }
            // It has told the callers' nodes about the handles that it has passed on.
            self.inner().forwarded.lock().disconnect(peer.creation);
        }
        self.session_lost(peer.creation);
        self.notify_watchers(&PeerEvent::Down {
            peer: peer.clone(),
            reason,
        });
    }

    /// Subscribes `watcher`, a process on this node, to events about other nodes. Returns the nodes
    /// that are currently up.
    pub fn monitor_nodes(&self, watcher: Pid) -> Vec<Peer> {
        self.inner().peers.lock().watch(watcher)
    }

    /// Returns the other nodes that are up now.
    #[must_use]
    pub fn peers(&self) -> Vec<Peer> {
        self.inner().peers.lock().peers()
    }

    /// Returns the ID of the node with the given creation, if that node is either the local node or
    /// a peer that is up.
    #[must_use]
    pub fn node_of(&self, creation: Creation) -> Option<NodeId> {
        if creation == self.creation() {
            return Some(self.id().clone());
        }
        self.inner().peers.lock().find(creation)
    }

    /// Like [`node_of`](Self::node_of), but also for a run that is down.
    #[doc(hidden)]
    #[must_use]
    pub fn last_id_of(&self, creation: Creation) -> Option<NodeId> {
        self.node_of(creation)
            .or_else(|| self.inner().peers.lock().find_former(creation))
    }

    /// Returns `true` if this node has recently gone down, and has not left in an orderly way.
    #[doc(hidden)]
    #[must_use]
    pub fn has_crashed(&self, creation: Creation) -> bool {
        self.inner().peers.lock().crashed.contains(&creation)
    }

    fn notify_watchers(&self, event: &PeerEvent) {
        let mut peers = self.inner().peers.lock();
        // Keep the lock while posting, so that a new watcher either receives the event, or gets a
        // list of nodes that already reflects it.
        let notify = |watcher: &Pid| self.post(*watcher, Info::Node(event.clone()));
        peers.watchers.retain(notify);
    }

    /// Returns the nodes that are connected to this one by a link, a monitor or a call, in either
    /// direction. These relations would break if the connection was lost.
    #[doc(hidden)]
    #[must_use]
    pub fn dependent_peers(&self) -> BTreeSet<Creation> {
        let mut peers = self.inner().observers.nodes();
        peers.extend(self.inner().pending.holders());
        self.inbound_calls().callers(&mut peers);
        peers.extend(self.related_peers());
        peers.remove(&self.creation());
        peers.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(creation: u64) -> Peer {
        Peer::new(
            "a@127.0.0.1:1".parse().unwrap(),
            Creation::from_bits(creation),
        )
    }

    #[test]
    fn a_later_run_supersedes_the_earlier_one() {
        let mut table = PeerTable::default();
        table.up(&peer(1));
        table.down(Creation::from_bits(1), NodeDownReason::ConnectionClosed);
        assert!(!table.is_superseded(Creation::from_bits(1)));
        table.up(&peer(2));
        assert!(table.is_superseded(Creation::from_bits(1)));
        assert!(!table.is_superseded(Creation::from_bits(2)));
        assert_eq!(table.peers(), [peer(2)]);
    }

    #[test]
    fn a_run_that_comes_up_again_is_not_superseded() {
        let mut table = PeerTable::default();
        table.up(&peer(1));
        table.down(Creation::from_bits(1), NodeDownReason::ConnectionClosed);
        table.up(&peer(1));
        assert!(!table.is_superseded(Creation::from_bits(1)));
    }
}
