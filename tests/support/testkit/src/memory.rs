//! Nodes in one program that are connected in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use noex_core::{
    Creation, LocalNode, NodeDownReason, NodeId, Peer, RouteError, Router, Signal, Target,
};
use parking_lot::Mutex;

/// Only bounds a hang, such as that of a lost wake-up. A busy machine must not reach it.
const TIMEOUT: Duration = Duration::from_mins(2);

#[derive(Debug, Default)]
struct Wires {
    nodes: BTreeMap<Creation, LocalNode>,
    cut: BTreeSet<(Creation, Creation)>,
}

/// Connects nodes without sockets. Signals are delivered at once, so they keep their order.
#[derive(Debug, Clone, Default)]
pub struct Net(Arc<Mutex<Wires>>);

impl Net {
    /// Starts `count` nodes that are all connected to each other.
    pub fn of(count: u16) -> (Self, Vec<LocalNode>) {
        let net = Self::default();
        let nodes = (1..=count).map(|port| net.start(port)).collect();
        (net, nodes)
    }

    /// Starts a node that is connected to the others. The same port means a restart of the same
    /// node.
    pub fn start(&self, port: u16) -> LocalNode {
        let node = LocalNode::start(id(port));
        let others: Vec<LocalNode> = self.0.lock().nodes.values().cloned().collect();
        self.0.lock().nodes.insert(node.creation(), node.clone());
        node.attach(Arc::new(Wire {
            own: node.creation(),
            net: self.clone(),
        }));
        for other in others {
            other.peer_up(&peer(&node));
            node.peer_up(&peer(&other));
        }
        node
    }

    /// Cuts the connection between two nodes. Each one reports the other as down.
    pub fn cut(&self, one: &LocalNode, other: &LocalNode) {
        let here = one.creation();
        let there = other.creation();
        self.0.lock().cut.extend([(here, there), (there, here)]);
        for (node, lost) in [(one, other), (other, one)] {
            node.peer_down(&peer(lost), NodeDownReason::ConnectionClosed);
        }
    }
}

/// Returns the id of the node with this port.
pub fn id(port: u16) -> NodeId {
    format!("n@127.0.0.1:{port}").parse().unwrap()
}

/// Returns the node as the other nodes see it.
pub fn peer(node: &LocalNode) -> Peer {
    Peer::new(node.id().clone(), node.creation())
}

struct Wire {
    own: Creation,
    net: Net,
}

impl Router for Wire {
    fn route(&self, to: &Target, signal: Signal) -> Result<(), RouteError> {
        let wires = self.net.0.lock();
        let there = to.creation();
        let node = wires.nodes.get(&there).cloned();
        let node = node.filter(|_| !wires.cut.contains(&(self.own, there)));
        drop(wires);
        node.ok_or(RouteError::NoConnection)?
            .deliver(self.own, to, signal);
        Ok(())
    }

    fn neighbours(&self) -> Vec<Creation> {
        self.net.0.lock().nodes.keys().copied().collect()
    }
}

impl fmt::Debug for Wire {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Wire({})", self.own)
    }
}

/// Runs `future` on `node`, but outside of a process.
pub async fn on<F: Future>(node: &LocalNode, future: F) -> F::Output {
    let mut future = pin!(future);
    poll_fn(|cx| {
        let _inside = node.enter();
        future.as_mut().poll(cx)
    })
    .await
}

/// Waits until `condition` holds.
pub async fn until(what: &str, condition: impl Fn() -> bool) {
    let waiting = async {
        while !condition() {
            tokio::task::yield_now().await;
        }
    };
    soon(what, waiting).await;
}

/// Awaits `future`, which must not take long.
pub async fn soon<F: Future>(what: &str, future: F) -> F::Output {
    tokio::time::timeout(TIMEOUT, future).await.expect(what)
}
