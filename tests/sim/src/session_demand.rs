//! The part of the world that opens sessions on demand and closes idle ones, as users of a node do.

use noex_cluster::sim::{Input, SessionId};
use rand::RngExt;

use crate::connection::EndIndex;
use crate::node::Condition;
use crate::truth::EventKind;
use crate::world::World;

impl World {
    /// Makes `host` request sessions with a few random nodes that it considers up. Some of those
    /// nodes request a session with `host` at the same time.
    pub fn use_sessions(&mut self, host: usize) {
        for _ in 0..3 {
            let other = self.rng.random_range(0..self.nodes.len());
            self.request_session(host, other);
            if self.rng.random() {
                self.request_session(other, host);
            }
        }
    }

    /// Makes `host` request a session with `other`, if it considers `other` up.
    pub fn request_session(&mut self, host: usize, other: usize) {
        let node = &self.nodes[host];
        let peer = &self.nodes[other];
        if node.condition == Condition::Running && node.considers_up(peer.instance) {
            let peer = peer.peer.creation;
            self.record_event(host, peer, EventKind::Requested);
            self.input(host, Input::Wanted { peer });
        }
    }

    /// Closes the idle sessions of a host. Some of the peers close the same session at the same
    /// time.
    pub fn close_idle_sessions(&mut self, host: usize) {
        for session in self.unneeded_sessions(host) {
            let end = EndIndex::of_session(session);
            let other = &self.connections[end.connection()].ends[end.other().end()];
            let peer = other.host;
            let theirs = end.other().session();
            let is_there = other.is_open && self.nodes[peer].instance == other.instance;
            self.input(host, Input::CloseIdle { session });
            if is_there && self.rng.random() {
                self.input(peer, Input::CloseIdle { session: theirs });
            }
        }
    }

    /// Returns the sessions of a host that the membership protocol does not need.
    #[must_use]
    pub fn unneeded_sessions(&self, host: usize) -> Vec<SessionId> {
        let node = &self.nodes[host];
        if node.condition != Condition::Running {
            return Vec::new();
        }
        let mut sessions = self.sessions(host);
        sessions.retain(|session| node.machine.is_unneeded(*session));
        sessions
    }

    /// Returns the open sessions of a host.
    #[must_use]
    pub fn sessions(&self, host: usize) -> Vec<SessionId> {
        self.nodes[host]
            .ends
            .iter()
            .map(|end| end.session())
            .collect()
    }

    /// Ends the session of a host with another node, and opens no new one before
    /// [`reconnect`](Self::reconnect).
    pub fn disconnect(&mut self, host: usize, other: usize) {
        self.truth
            .disconnected
            .extend([[host, other], [other, host]]);
        let node = self.peer(other).id.clone();
        self.input(host, Input::Disconnect { node });
    }

    /// Requests a session with a node that was disconnected or is down.
    pub fn reconnect(&mut self, host: usize, other: usize) {
        let node = self.peer(other).id.clone();
        self.input(host, Input::Reconnect { node });
    }
}
