//! `ClusterRouter`: routes signals from this node to other members of the cluster.

use std::sync::Arc;
use std::time::Duration;

use dashmap::DashMap;
use foldhash::fast::RandomState;
use noex_core::flow::Waiting;
use noex_core::sorted::SortedSet;
use noex_core::{Creation, Encoded, Peer, RouteError, Router, Signal, Target};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::SessionStats;
use crate::net::{Budget, LaneQueue, Limits};
use crate::proto::flow::UnsentCall;
use crate::proto::wire::SessionEnds;

/// Routes signals from this node to other members. It has a route to each member that is up.
///
/// The driver reports which members are up and which of them have a session. The first signal to a
/// member without a session asks the driver to open one. Until then the signals wait in a queue,
/// which the lane of that session will write.
#[derive(Debug)]
pub(crate) struct ClusterRouter {
    own: Creation,
    limits: Limits,
    budget: Arc<Budget>,
    routes: DashMap<Creation, PeerRoute, RandomState>,
    neighbours: Mutex<Arc<[Creation]>>,
    wanted: Mutex<SortedSet<Creation>>,
    session_wanted: Notify,
    /// Notified when a route no longer waits for a session.
    route_changed: Notify,
}

/// The state of the route to a member that is up.
///
/// ```text
///            first signal         session opened
///   Unused ───────────────▶ Waiting ──────────▶ Queue
///     ▲  │                     │ can't be opened   │ ▲
///     │  └─────────────────────┼── session opened ─┼─┘
///     │      loss reported     ▼                   │
///     └─────────────────────  Lost ◀───────────────┘ session lost
///
///         idle close            session closed
///   Queue ──────────▶ ClosingIdle ──────────────────▶ Unused, or Waiting if signals are queued
/// ```
#[derive(Debug)]
enum PeerRoute {
    /// There is no session, and none is needed.
    Unused,
    /// Signals wait in this queue for a session that is being opened.
    Waiting(Arc<LaneQueue>),
    /// Signals go to this queue, which the lane of the session writes.
    Queue(Arc<LaneQueue>),
    /// The idle session is being closed. New signals wait in this queue for the next session; the
    /// first one creates the queue.
    ClosingIdle(Option<Arc<LaneQueue>>),
    /// The session was lost. Signals are refused until the node has handled the loss, so that no
    /// signal is sent over the next session too early.
    Lost,
}

/// How a session was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loss {
    /// The session could not be opened, so nothing was sent.
    NeverConnected,
    /// The session was open, so signals may have been delivered or lost.
    SessionClosed,
}

impl ClusterRouter {
    /// Creates a router without routes.
    pub(crate) fn new(own: Creation, limits: Limits) -> Self {
        Self {
            own,
            limits,
            budget: Arc::new(Budget::new(limits.memory_budget)),
            routes: DashMap::default(),
            neighbours: Mutex::new(Arc::new([])),
            wanted: Mutex::default(),
            session_wanted: Notify::new(),
            route_changed: Notify::new(),
        }
    }

    /// Adds a route to a node that is up.
    pub(crate) fn up(&self, peer: Creation) {
        self.routes.insert(peer, PeerRoute::Unused);
    }

    /// Records that a session with this member is open. Returns the queue for its lane, which holds
    /// the signals that waited for the session, or `None` if the member is not up.
    pub(crate) fn open(&self, peer: Creation) -> Option<Arc<LaneQueue>> {
        let mut route = self.routes.get_mut(&peer)?;
        let queue = match route.queue() {
            Some(queue) => Arc::clone(queue),
            None => self.new_queue(peer),
        };
        *route = PeerRoute::Queue(Arc::clone(&queue));
        self.route_changed.notify_waiters();
        Some(queue)
    }

    /// Drops the signals that are queued for this member, and returns the calls among them. The
    /// session must then be reported as [lost](Self::lose), or the member be removed.
    pub(crate) fn abandon(&self, peer: Creation) -> Vec<UnsentCall> {
        match self.routes.get(&peer).as_deref().and_then(PeerRoute::queue) {
            Some(queue) => queue.abandon(),
            None => Vec::new(),
        }
    }

    /// Records that the session with this member was lost or can't be opened, and drops the queued
    /// signals. New ones are refused until [`loss_handled`](Self::loss_handled) is called. Returns
    /// `None` if the member is not up.
    pub(crate) fn lose(&self, peer: Creation) -> Option<Loss> {
        let mut route = self.routes.get_mut(&peer)?;
        route.end();
        self.route_changed.notify_waiters();
        match std::mem::replace(&mut *route, PeerRoute::Lost) {
            PeerRoute::Unused | PeerRoute::Waiting(_) => Some(Loss::NeverConnected),
            PeerRoute::Queue(_) | PeerRoute::ClosingIdle(_) | PeerRoute::Lost => {
                Some(Loss::SessionClosed)
            }
        }
    }

    /// Starts to close the idle session with this member. Signals that are already queued are still
    /// sent. New signals, and messages that are waiting for credit, go to the next session.
    pub(crate) fn close_idle(&self, peer: Creation) {
        if let Some(mut route) = self.routes.get_mut(&peer)
            && let PeerRoute::Queue(queue) = &*route
        {
            *route = PeerRoute::ClosingIdle(queue.end_before(self.new_queue(peer)));
        }
    }

    /// Records that the idle session was closed and that nothing was lost. Asks for a new session
    /// if signals are queued.
    pub(crate) fn idle_closed(&self, peer: Creation) {
        let Some(mut route) = self.routes.get_mut(&peer) else {
            return;
        };
        match &*route {
            PeerRoute::ClosingIdle(None) => *route = PeerRoute::Unused,
            PeerRoute::ClosingIdle(Some(queue)) => {
                let queue = Arc::clone(queue);
                *route = PeerRoute::Waiting(queue);
                drop(route);
                self.request_session(peer);
            }
            PeerRoute::Unused | PeerRoute::Waiting(_) | PeerRoute::Queue(_) | PeerRoute::Lost => {}
        }
    }

    /// Records that the node has handled the loss of the session. The next signal to this member
    /// asks for a new session.
    pub(crate) fn loss_handled(&self, peer: Creation) {
        if let Some(mut route) = self.routes.get_mut(&peer) {
            *route = PeerRoute::Unused;
        }
    }

    /// Removes the route to a node that is no longer up.
    pub(crate) fn remove(&self, peer: Creation) {
        if let Some((_, route)) = self.routes.remove(&peer) {
            route.end();
            self.route_changed.notify_waiters();
        }
    }

    /// Removes all routes.
    pub(crate) fn clear(&self) {
        self.routes.retain(|_, route| {
            route.end();
            false
        });
        self.route_changed.notify_waiters();
        self.set_neighbours(Vec::new());
    }

    /// Returns the traffic of the session with a member, if one is open.
    pub(crate) fn session_stats(&self, peer: Peer) -> Option<SessionStats> {
        let PeerRoute::Queue(queue) = &*self.routes.get(&peer.creation)? else {
            return None;
        };
        Some(queue.stats(peer.id))
    }

    /// Sets the nodes that [`Router::neighbours`] returns.
    pub(crate) fn set_neighbours(&self, nodes: Vec<Creation>) {
        *self.neighbours.lock() = nodes.into();
    }

    /// Waits until signals are queued for a member without a session, and returns that member. A
    /// member is returned once for each new queue. Only one task may wait at a time.
    ///
    /// # Cancel safety
    /// No member is lost when the future is dropped.
    pub(crate) async fn wanted(&self) -> Creation {
        loop {
            let wanted = self.wanted.lock().pop_first();
            match wanted {
                Some(peer) => return peer,
                None => self.session_wanted.notified().await,
            }
        }
    }

    /// Waits until no signal waits for a session.
    ///
    /// # Cancel safety
    /// The future changes nothing, so it can be dropped at any time.
    pub(crate) async fn settled(&self) {
        loop {
            let route_changed = self.route_changed.notified();
            let waits = |route: &PeerRoute| {
                matches!(
                    route,
                    PeerRoute::Waiting(_) | PeerRoute::ClosingIdle(Some(_))
                )
            };
            if !self.routes.iter().any(|route| waits(&route)) {
                return;
            }
            route_changed.await;
        }
    }

    fn push(&self, to: &Target, signal: &Signal) -> Result<Option<Waiting>, RouteError> {
        // Push while the route is locked, so that the session can't be closed as idle in between.
        if let Some(PeerRoute::Queue(queue)) = self.routes.get(&to.creation()).as_deref() {
            return queue.push(to, signal);
        }
        self.queue_of(to.creation())?.push(to, signal)
    }

    /// The queue of signals to this member. Asks for a session if none is open or being opened.
    pub(crate) fn queue_of(&self, peer: Creation) -> Result<Arc<LaneQueue>, RouteError> {
        let route = self.routes.get(&peer).ok_or(RouteError::NoConnection)?;
        if let Some(queue) = route.queue() {
            return Ok(Arc::clone(queue));
        }
        // Sends to a lost peer must not take the write lock.
        if matches!(*route, PeerRoute::Lost) {
            return Err(RouteError::NoConnection);
        }
        // Unlock the entry, because `create_queue` locks it for writing.
        drop(route);
        self.create_queue(peer)
    }

    /// Creates the queue, unless another thread has done so after `queue_of` checked the route.
    fn create_queue(&self, peer: Creation) -> Result<Arc<LaneQueue>, RouteError> {
        let mut route = self.routes.get_mut(&peer).ok_or(RouteError::NoConnection)?;
        match &*route {
            PeerRoute::Queue(queue)
            | PeerRoute::Waiting(queue)
            | PeerRoute::ClosingIdle(Some(queue)) => Ok(Arc::clone(queue)),
            PeerRoute::Lost => Err(RouteError::NoConnection),
            PeerRoute::ClosingIdle(None) => {
                let queue = self.new_queue(peer);
                *route = PeerRoute::ClosingIdle(Some(Arc::clone(&queue)));
                Ok(queue)
            }
            PeerRoute::Unused => {
                let queue = self.new_queue(peer);
                *route = PeerRoute::Waiting(Arc::clone(&queue));
                drop(route);
                self.request_session(peer);
                Ok(queue)
            }
        }
    }

    /// Asks the driver for a session.
    fn request_session(&self, peer: Creation) {
        self.wanted.lock().insert(peer);
        self.session_wanted.notify_one();
    }

    fn new_queue(&self, remote: Creation) -> Arc<LaneQueue> {
        let local = self.own;
        Arc::new(LaneQueue::new(
            SessionEnds { local, remote },
            self.limits,
            Arc::clone(&self.budget),
        ))
    }
}

impl PeerRoute {
    /// Closes the queue, so that a thread that still holds it can't add signals.
    fn end(&self) {
        if let Some(queue) = self.queue() {
            queue.end();
        }
    }

    const fn queue(&self) -> Option<&Arc<LaneQueue>> {
        match self {
            Self::Queue(queue) | Self::Waiting(queue) | Self::ClosingIdle(Some(queue)) => {
                Some(queue)
            }
            Self::Unused | Self::ClosingIdle(None) | Self::Lost => None,
        }
    }
}

impl Router for ClusterRouter {
    fn route(&self, to: &Target, signal: Signal) -> Result<(), RouteError> {
        self.push(to, &signal).map(drop)
    }

    fn route_message(&self, to: &Target, message: Encoded) -> Result<Option<Waiting>, RouteError> {
        self.push(to, &Signal::Message(message))
    }

    fn connect(&self, node: Creation) -> Result<(), RouteError> {
        self.queue_of(node).map(drop)
    }

    fn neighbours(&self) -> Vec<Creation> {
        self.neighbours.lock().to_vec()
    }

    fn message_size_max(&self) -> usize {
        self.limits.message_size_max
    }

    fn memory_budget(&self) -> usize {
        self.limits.memory_budget
    }

    fn silence_max(&self) -> Duration {
        self.limits.silence_max
    }

    fn connected(&self) -> Vec<Creation> {
        let routes = self.routes.iter();
        let connected = routes.filter(|route| matches!(route.value(), PeerRoute::Queue(_)));
        connected.map(|route| *route.key()).collect()
    }
}

// The tests are a child module because they read private fields. The `path` keeps the file next to
// this one.
#[cfg(test)]
#[path = "tests.rs"]
mod tests;
