//! `TestMembership`, which the deprecated `Cluster::simulated` returns. Nothing else uses it.

use std::sync::Arc;

use noex_core::{LocalNode, PeerEvent};

use crate::node_info_server::NodeInfoServer;
use crate::proto::membership::{NodeStats, Status};
use crate::view::View;

/// Replaces the cluster thread in tests.
#[derive(Debug)]
pub struct TestMembership {
    view: Arc<View>,
    _node_info_server: NodeInfoServer,
}

impl TestMembership {
    pub(crate) fn new(node: &LocalNode, view: Arc<View>) -> Self {
        let _node_info_server = NodeInfoServer::start(node);
        Self {
            view,
            _node_info_server,
        }
    }

    /// Records a change of another node, and sends the event.
    pub fn handle_event(&self, event: &PeerEvent) {
        match event {
            PeerEvent::Up(peer) => self.view.up(peer, NodeStats::default()),
            PeerEvent::Down { peer, reason } => self.view.down(peer, *reason),
            _ => {}
        }
    }

    /// Changes the status to running.
    pub fn set_running(&self) {
        self.view.enter(Status::Running);
    }

    /// Waits until the node has left its cluster.
    pub async fn stopped(&self) {
        let mut status = self.view.watch_status();
        // This can't fail: the sender belongs to the view.
        let _status = status.wait_for(|status| *status == Status::Stopped).await;
    }
}
