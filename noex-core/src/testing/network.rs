//! `Network`: connects the nodes of one test in memory.

use std::collections::BTreeMap;
use std::fmt;
use std::future::{Future, poll_fn};
use std::ops::RangeInclusive;
use std::pin::pin;
use std::sync::Arc;
use std::task::ready;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep_until};

use super::control::{Condition, TestControl, WallClock};
use super::credits::Credits;
use super::links::{Input, Links, News, Output};
use crate::flow::Waiting;
use crate::id::{Creation, NodeId};
use crate::node::{LocalNode, NodeDownReason, Peer, PeerEvent};
use crate::router::{RouteError, Router};
use crate::signal::{Encoded, Signal, Target};
use crate::task;

/// Connects nodes in memory. Faults only affect the nodes of this network.
///
/// Dropping it stops the delivery of signals.
#[derive(Debug)]
pub struct Network {
    shared: Arc<Shared>,
    task: AbortHandle,
}

#[derive(Debug)]
struct Shared {
    started: Instant,
    state: Mutex<State>,
    /// Notified when the next time-out of `links` may have changed, and when flow control credit is
    /// given back.
    changed: Arc<Notify>,
}

#[derive(Debug)]
struct State {
    links: Links,
    credits: Credits,
    members: BTreeMap<Creation, Arc<Member>>,
    /// The wall clock for each name of a node.
    clocks: BTreeMap<String, WallClock>,
}

impl State {
    fn handle_timeout(&mut self, now: std::time::Instant) {
        let Self { links, credits, .. } = self;
        links.handle_timeout(now);
        credits.retain_connected(|from, to| links.connected(from).contains(&to));
        credits.admit_waiting(|(from, to), message| {
            let sent = links.send(*from, to, Signal::Message(message), now);
            sent.expect("only the messages of connected nodes wait");
        });
    }
}

type PeerHook = Box<dyn Fn(&PeerEvent) + Send + Sync>;

struct Member {
    node: LocalNode,
    /// Called for each event about another node, after the processes of this node were notified.
    hook: PeerHook,
}

impl Drop for Network {
    fn drop(&mut self) {
        self.task.abort();
        // Drop the nodes, because they refer to the network: otherwise neither would be freed.
        let members = std::mem::take(&mut self.shared.state.lock().members);
        drop(members);
    }
}

impl Network {
    /// Creates a network without nodes in the current tokio runtime. The seed determines the delays
    /// of the signals, and the creations of the nodes.
    ///
    /// # Panics
    /// Panics outside of a tokio runtime.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let changed = Arc::new(Notify::new());
        let shared = Arc::new(Shared {
            started: Instant::now(),
            state: Mutex::new(State {
                links: Links::new(seed),
                credits: Credits::new(Arc::clone(&changed)),
                members: BTreeMap::new(),
                clocks: BTreeMap::new(),
            }),
            changed,
        });
        let running = Arc::clone(&shared);
        let control = TestControl::default();
        let running = Box::pin(async move { running.run().await });
        let task = task::spawn_controlled(&Handle::current(), control, running);
        Self {
            shared,
            task: task.abort_handle(),
        }
    }

    /// Sets the network delay for signals sent from now on. Each signal is delayed by a random time
    /// within this range.
    pub fn set_delay(&self, delay: RangeInclusive<Duration>) {
        self.shared.state.lock().links.delay = delay;
    }

    /// Sets how long a node must be silent before the others consider it down. 5 s by default.
    pub fn set_detection_time(&self, time: Duration) {
        self.shared.state.lock().links.detection_time = time;
    }

    /// Lets the wall clock of the node with this name run ahead, also if the node starts later.
    pub fn set_clock_offset(&self, name: &str, ahead: Duration) {
        self.clock(name).set_offset(ahead);
    }

    /// Starts a node. It is not connected to others before it has [joined](Self::join).
    #[must_use]
    pub fn start(&self, id: NodeId) -> LocalNode {
        let creation = self.shared.state.lock().links.new_creation();
        let control = TestControl::new(self.clock(id.name()));
        let node = LocalNode::start_controlled(id, creation, control);
        node.attach(Arc::new(Connections {
            own: creation,
            shared: Arc::clone(&self.shared),
        }));
        node
    }

    /// Connects a node with all others. `hook` is called for each event about another node, after
    /// the processes of the node were notified.
    pub fn join(&self, node: &LocalNode, hook: impl Fn(&PeerEvent) + Send + Sync + 'static) {
        let member = Member {
            node: node.clone(),
            hook: Box::new(hook),
        };
        let creation = node.creation();
        let mut state = self.shared.state.lock();
        state.members.insert(creation, Arc::new(member));
        drop(state);
        self.input(Input::Join(Peer::new(node.id().clone(), creation)));
    }

    /// Disconnects a node that has stopped. The others see a graceful shutdown.
    pub fn leave(&self, node: &LocalNode) {
        self.end(node, Some(NodeDownReason::GracefulShutdown));
    }

    /// Ends a node at once, as `kill -9` does: none of its code runs any more. The others see that
    /// its connections are closed.
    pub fn kill(&self, node: &LocalNode) {
        node.test_control().set(Condition::Killed);
        self.end(node, Some(NodeDownReason::ConnectionClosed));
    }

    /// Ends a node at once, as if its machine lost power. Its connections are not closed, so the
    /// other nodes only notice that it is silent.
    pub fn power_off(&self, node: &LocalNode) {
        node.test_control().set(Condition::Killed);
        self.end(node, None);
    }

    /// Stops all tasks of a node for this time, as `kill -STOP` does.
    pub fn freeze(&self, node: &LocalNode, time: Duration) {
        node.test_control().set(Condition::Frozen);
        self.input(Input::Freeze(node.creation(), time));
    }

    /// Stops the messages from one node to another one, also after one of them restarts. Messages
    /// in the opposite direction still arrive until the nodes have noticed the fault.
    pub fn cut(&self, from: &NodeId, to: &NodeId) {
        self.input(Input::Cut(from.clone(), to.clone()));
    }

    /// Restores all connections that were cut.
    pub fn heal(&self) {
        self.input(Input::Heal);
    }

    /// Returns the nodes, divided into partitions that can't reach each other. Returns `None` if a
    /// node is frozen, or does not know yet which others it can reach.
    #[must_use]
    pub fn settled_parts(&self) -> Option<Vec<Vec<LocalNode>>> {
        let state = self.shared.state.lock();
        if !state.links.is_settled() {
            return None;
        }
        let mut parts: BTreeMap<usize, Vec<LocalNode>> = BTreeMap::new();
        for (creation, part) in state.links.parts() {
            let node = state.members.get(&creation)?.node.clone();
            parts.entry(part).or_default().push(node);
        }
        Some(parts.into_values().collect())
    }

    /// Runs `future` as a part of `node`, but outside of its processes. It waits while the node is
    /// frozen.
    ///
    /// # Panics
    /// Panics if the node was killed.
    pub async fn run_on<F: Future>(node: &LocalNode, future: F) -> F::Output {
        let mut future = pin!(future);
        poll_fn(|cx| {
            let is_killed = ready!(node.test_control().poll_killed(cx));
            assert!(!is_killed, "the node {} was killed", node.id());
            let _inside = node.enter();
            future.as_mut().poll(cx)
        })
        .await
    }

    fn clock(&self, name: &str) -> WallClock {
        let clocks = &mut self.shared.state.lock().clocks;
        let new = || WallClock::new(self.shared.started);
        clocks.entry(name.to_owned()).or_insert_with(new).clone()
    }

    fn end(&self, node: &LocalNode, reason: Option<NodeDownReason>) {
        self.input(Input::End(node.creation(), reason));
        let member = self.shared.state.lock().members.remove(&node.creation());
        drop(member);
    }

    fn input(&self, input: Input) {
        let now = Instant::now().into_std();
        self.shared.state.lock().links.handle_input(input, now);
        self.shared.changed.notify_one();
    }
}

impl Shared {
    async fn run(&self) {
        loop {
            let now = Instant::now().into_std();
            self.state.lock().handle_timeout(now);
            while let Some((member, news)) = self.next_news() {
                member.tell(news);
            }
            let next = self.state.lock().links.poll_timeout();
            let due = async {
                match next {
                    Some(next) => sleep_until(Instant::from_std(next)).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = self.changed.notified() => {}
                () = due => {}
            }
        }
    }

    fn next_news(&self) -> Option<(Arc<Member>, News)> {
        let mut state = self.state.lock();
        loop {
            let Output { at, news } = state.links.poll_output()?;
            if let News::SessionLost(peer) | News::Down(peer, _) = &news {
                state.credits.reset(at, peer.creation);
            }
            if let Some(member) = state.members.get(&at) {
                return Some((Arc::clone(member), news));
            }
        }
    }
}

impl Member {
    fn tell(&self, news: News) {
        let node = &self.node;
        let event = match news {
            News::Signal(from, to, signal) => return node.deliver(from, &to, signal),
            News::Thawed => return node.test_control().set(Condition::Running),
            News::SessionLost(peer) => {
                node.session_lost(peer.creation);
                return node.neighbours_changed();
            }
            News::Up(peer) => {
                node.peer_up(&peer);
                PeerEvent::Up(peer)
            }
            News::Reconnected(peer) => {
                node.peer_reconnected(&peer);
                PeerEvent::Reconnected(peer)
            }
            News::Down(peer, reason) => {
                node.peer_down(&peer, reason);
                PeerEvent::Down { peer, reason }
            }
        };
        node.neighbours_changed();
        (self.hook)(&event);
    }
}

impl fmt::Debug for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.node.fmt(f)
    }
}

/// The connections of one node.
#[derive(Debug)]
struct Connections {
    own: Creation,
    shared: Arc<Shared>,
}

impl Router for Connections {
    fn route(&self, to: &Target, signal: Signal) -> Result<(), RouteError> {
        if let Signal::Message(message) = signal {
            return self.route_message(to, message).map(drop);
        }
        let now = Instant::now().into_std();
        let mut state = self.shared.state.lock();
        state.links.send(self.own, to, signal, now)?;
        drop(state);
        self.shared.changed.notify_one();
        Ok(())
    }

    fn route_message(&self, to: &Target, message: Encoded) -> Result<Option<Waiting>, RouteError> {
        self.connect(to.creation())?;
        let now = Instant::now().into_std();
        let mut state = self.shared.state.lock();
        let State { links, credits, .. } = &mut *state;
        let send = |message| links.send(self.own, to, Signal::Message(message), now);
        let waiting = credits.admit((self.own, to.clone()), message, send)?;
        drop(state);
        self.shared.changed.notify_one();
        Ok(waiting)
    }

    fn connect(&self, node: Creation) -> Result<(), RouteError> {
        let is_connected = self.neighbours().contains(&node);
        is_connected.then_some(()).ok_or(RouteError::NoConnection)
    }

    fn neighbours(&self) -> Vec<Creation> {
        self.shared.state.lock().links.connected(self.own)
    }
}
