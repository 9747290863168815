//! `PeerReporter`: tells the router, the node and its users what happens to other nodes.

use std::sync::Arc;

use noex_core::sorted::SortedSet;
use noex_core::{CallError, Creation, LocalNode, NodeDownReason, Peer};

use super::lane::LaneQueue;
use super::operator_log;
use crate::proto::membership::NodeStats;
use crate::router::Loss;
use crate::view::View;

/// Applies the changes of members and sessions to a node, in the order that its processes rely on.
#[derive(Debug)]
pub(crate) struct PeerReporter {
    node: LocalNode,
    view: Arc<View>,
    /// Members that are up, but have lost their session and have no new one yet.
    without_session: SortedSet<Creation>,
}

impl PeerReporter {
    pub(crate) const fn new(node: LocalNode, view: Arc<View>) -> Self {
        Self {
            node,
            view,
            without_session: SortedSet::new(),
        }
    }

    /// Returns the queue for the lane of a new session, or `None` if the member is not up. If the
    /// session replaces a lost one, the node is notified now, so that its processes learn of the
    /// new session before any signal arrives over it.
    pub(crate) fn session_opened(&mut self, peer: &Peer) -> Option<Arc<LaneQueue>> {
        let queue = self.view.router.open(peer.creation)?;
        if self.without_session.remove(&peer.creation) {
            operator_log::log_reconnected(peer);
            self.node.peer_reconnected(peer);
        }
        Some(queue)
    }

    /// Notifies the node that a session was lost or could not be opened. Does nothing if the member
    /// is not up, because then no process depends on it.
    pub(crate) fn session_lost(&mut self, peer: &Peer) {
        self.fail_unsent_calls(peer);
        let Some(loss) = self.view.router.lose(peer.creation) else {
            return;
        };
        operator_log::log_lost(peer);
        self.node.session_lost(peer.creation);
        if loss == Loss::SessionClosed {
            self.without_session.insert(peer.creation);
        }
        self.view.router.loss_handled(peer.creation);
    }

    pub(crate) fn down(&mut self, peer: &Peer, reason: NodeDownReason) {
        operator_log::log_down(&self.node, peer, reason);
        // After a graceful shutdown, the lane may still write the queued calls, so they are not
        // failed here.
        if reason != NodeDownReason::GracefulShutdown {
            self.fail_unsent_calls(peer);
        }
        self.remove(peer, reason);
    }

    /// Reports a member as down because this node leaves. That is not logged, because the member is
    /// still running.
    pub(crate) fn left_behind(&mut self, peer: &Peer) {
        self.remove(peer, NodeDownReason::GracefulShutdown);
    }

    pub(crate) fn up(&self, peer: &Peer, stats: NodeStats) {
        operator_log::log_up(&self.node, peer);
        self.view.router.up(peer.creation);
        self.node.peer_up(peer);
        self.view.up(peer, stats);
    }

    pub(crate) fn set_neighbours(&self, nodes: Vec<Creation>) {
        self.view.router.set_neighbours(nodes);
        self.node.neighbours_changed();
    }

    fn remove(&mut self, peer: &Peer, reason: NodeDownReason) {
        self.view.router.remove(peer.creation);
        self.node.peer_down(peer, reason);
        self.view.down(peer, reason);
        self.without_session.remove(&peer.creation);
    }

    /// Fails the calls that are still queued for a peer. Calls to entities are sent again instead.
    fn fail_unsent_calls(&self, peer: &Peer) {
        let node = &self.node;
        let lost = peer.creation;
        for call in self.view.router.abandon(lost).into_iter().rev() {
            let is_taken_back = match call.to_entity {
                Some(entity_call) => node.take_back_entity_call(lost, entity_call),
                None => false,
            };
            if !is_taken_back {
                node.fail_call(call.address, CallError::NoConnection { sent: false });
            }
        }
    }
}
