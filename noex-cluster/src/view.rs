//! `View`: what a node knows about its cluster, for its users to read.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use noex_core::sorted::SortedMap;
use noex_core::{LocalNode, NodeDownReason, NodeId, Peer};
use parking_lot::Mutex;
use tokio::sync::{broadcast, watch};
use tokio::time::Instant;

use crate::event::{ClusterEvent, Events};
use crate::node_info::{NodeInfo, NodeStatus, Stats};
use crate::proto::membership::{NodeStats, Status};
use crate::proto::paths::PathFault;
use crate::router::ClusterRouter;

/// The maximum number of events that wait for a subscriber before it misses some.
const EVENTS_MAX: usize = 1_024;

/// What a node knows about its cluster. The driver writes it, users read it.
#[derive(Debug)]
pub(crate) struct View {
    pub(crate) router: Arc<ClusterRouter>,
    pub(crate) counts: Counts,
    status: watch::Sender<Status>,
    members: Mutex<SortedMap<NodeId, Member>>,
    events: Mutex<Option<broadcast::Sender<ClusterEvent>>>,
}

/// The counters for [`Stats`].
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) sessions: AtomicUsize,
    pub(crate) dials: AtomicUsize,
    pub(crate) members: AtomicUsize,
}

#[derive(Debug, Clone)]
struct Member {
    peer: Peer,
    status: NodeStatus,
    stats: NodeStats,
    heard_at: Instant,
    /// Why this node can't reach the member, although it is up.
    fault: Option<PathFault>,
}

impl View {
    /// The view of a node that knows no other node.
    pub(crate) fn new(router: Arc<ClusterRouter>) -> Self {
        let (events, _receiver) = broadcast::channel(EVENTS_MAX);
        Self {
            router,
            counts: Counts::default(),
            status: watch::Sender::new(Status::Starting),
            members: Mutex::default(),
            events: Mutex::new(Some(events)),
        }
    }

    /// Records that a node is up, and sends the event.
    pub(crate) fn up(&self, peer: &Peer, stats: NodeStats) {
        let heard_at = Instant::now();
        let member = Member {
            peer: peer.clone(),
            status: NodeStatus::Up,
            stats,
            heard_at,
            fault: None,
        };
        let info = info(&member);
        self.members.lock().insert(peer.id.clone(), member);
        self.send(ClusterEvent::NodeUp(info));
    }

    /// Records that a node is down, and sends the event.
    pub(crate) fn down(&self, peer: &Peer, reason: NodeDownReason) {
        if let Some(member) = self.members.lock().get_mut(&peer.id) {
            member.fault = None;
            member.status = match reason {
                NodeDownReason::GracefulShutdown => NodeStatus::Left,
                _ => NodeStatus::Down,
            };
        }
        self.send(ClusterEvent::NodeDown {
            id: peer.id.clone(),
            reason,
        });
    }

    /// Updates the statistics of a member. `age` is how long ago they were measured. Does nothing
    /// if newer statistics are already known, or if they come from another run of the node.
    pub(crate) fn update_stats(&self, peer: &Peer, stats: NodeStats, age: Duration) {
        let now = Instant::now();
        let measured_at = now.checked_sub(age).unwrap_or(now);
        if let Some(member) = self.members.lock().get_mut(&peer.id)
            && member.peer == *peer
            && measured_at >= member.heard_at
        {
            member.stats = stats;
            member.heard_at = measured_at;
        }
    }

    /// Records whether the path to a member that is up is broken.
    pub(crate) fn set_fault(&self, node: &NodeId, fault: Option<PathFault>) {
        if let Some(member) = self.members.lock().get_mut(node) {
            member.fault = fault;
        }
    }

    /// Removes a member.
    pub(crate) fn forget(&self, node: &NodeId) {
        self.members.lock().remove(node);
    }

    /// Changes the status of this node and sends the event. Returns `false` if the status is
    /// already the same or a later one.
    pub(crate) fn enter(&self, status: Status) -> bool {
        // Hold the lock while changing the status and sending the event. Several threads change the
        // status, and subscribers have to see the changes in order.
        let events = self.events.lock();
        let is_further = |known: &mut Status| {
            let is_further = status as u8 > *known as u8;
            if is_further {
                *known = status;
            }
            is_further
        };
        let has_changed = self.status.send_if_modified(is_further);
        if has_changed {
            send_event(events.as_ref(), ClusterEvent::StatusChanged(status));
        }
        has_changed
    }

    /// Detaches the node from the cluster after the driver has ended, for whatever reason. Members
    /// that are still up count as lost.
    pub(crate) fn detach(&self, node: &LocalNode) {
        self.router.clear();
        let members: Vec<Member> = self.members.lock().values().cloned().collect();
        for member in members
            .iter()
            .filter(|member| member.status == NodeStatus::Up)
        {
            let reason = NodeDownReason::ConnectionClosed;
            node.peer_down(&member.peer, reason);
            self.down(&member.peer, reason);
        }
        node.detach();
        self.end();
    }

    /// Sets the status to `Stopped`, and ends the event streams.
    pub(crate) fn end(&self) {
        self.enter(Status::Stopped);
        *self.events.lock() = None;
    }

    /// The status of this node.
    pub(crate) fn status(&self) -> Status {
        *self.status.borrow()
    }

    /// A receiver to wait for changes of the status.
    pub(crate) fn watch_status(&self) -> watch::Receiver<Status> {
        self.status.subscribe()
    }

    /// The members that are or were up.
    pub(crate) fn nodes(&self) -> Vec<NodeInfo> {
        self.members.lock().values().map(info).collect()
    }

    /// The members that are up, but can't be reached.
    pub(crate) fn broken_paths(&self) -> Vec<(NodeId, PathFault)> {
        let mut paths = Vec::new();
        for (node, member) in self.members.lock().iter() {
            if let Some(fault) = &member.fault {
                paths.push((node.clone(), fault.clone()));
            }
        }
        paths
    }

    /// What is known about a member that is or was up.
    pub(crate) fn node(&self, id: &NodeId) -> Option<NodeInfo> {
        self.members.lock().get(id).map(info)
    }

    /// A member with its current creation, if it is up.
    pub(crate) fn peer(&self, id: &NodeId) -> Option<Peer> {
        let members = self.members.lock();
        let member = members.get(id)?;
        if member.status == NodeStatus::Up {
            Some(member.peer.clone())
        } else {
            None
        }
    }

    /// A stream of the events from now on.
    pub(crate) fn subscribe(&self) -> Events {
        Events::new(
            self.events
                .lock()
                .as_ref()
                .map(broadcast::Sender::subscribe),
        )
    }

    /// The current values of the counters.
    pub(crate) fn stats(&self) -> Stats {
        Stats {
            sessions: self.counts.sessions.load(Ordering::Relaxed),
            pending_dials: self.counts.dials.load(Ordering::Relaxed),
            known_members: self.counts.members.load(Ordering::Relaxed),
        }
    }

    fn send(&self, event: ClusterEvent) {
        send_event(self.events.lock().as_ref(), event);
    }
}

fn send_event(events: Option<&broadcast::Sender<ClusterEvent>>, event: ClusterEvent) {
    if let Some(events) = events {
        // An error means that there are no subscribers.
        let _no_subscribers = events.send(event);
    }
}

fn info(member: &Member) -> NodeInfo {
    let age = member.heard_at.elapsed();
    let uptime = match member.status {
        NodeStatus::Up => member.stats.uptime.saturating_add(age),
        NodeStatus::Down | NodeStatus::Left => Duration::ZERO,
    };
    NodeInfo {
        id: member.peer.id.clone(),
        status: member.status,
        process_count: member.stats.process_count,
        uptime,
        last_heartbeat_ago: age,
    }
}

#[cfg(test)]
mod tests {
    use noex_core::Creation;

    use super::*;
    use crate::router::ClusterRouter;

    fn view() -> View {
        let limits = crate::net::Limits {
            message_size_max: 100,
            queue_size_max: 100,
            memory_budget: 0,
            silence_max: Duration::ZERO,
        };
        let router = ClusterRouter::new(Creation::from_bits(1), limits);
        View::new(Arc::new(router))
    }

    #[tokio::test]
    async fn a_status_is_reported_once_and_never_goes_back() {
        let view = view();
        let mut events = view.subscribe();
        // The node begins to stop before it has found a member.
        for status in [Status::Stopping, Status::Running, Status::Stopping] {
            view.enter(status);
            assert_eq!(view.status(), Status::Stopping);
        }
        view.end();
        for expected in [Status::Stopping, Status::Stopped] {
            let event = events.next().await.unwrap();
            assert!(matches!(event, Ok(ClusterEvent::StatusChanged(status)) if status == expected));
        }
        assert!(events.next().await.is_none());
    }

    #[test]
    fn an_uptime_of_any_length_is_accepted() {
        let view = view();
        let peer = Peer::new("b@h:1".parse().unwrap(), Creation::from_bits(2));
        let stats = NodeStats {
            process_count: u64::MAX,
            uptime: Duration::MAX,
        };
        view.up(&peer, stats);
        view.update_stats(&peer, stats, Duration::MAX);
        assert_eq!(view.nodes()[0].uptime, Duration::MAX);
    }
}
