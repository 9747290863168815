//! `Relay`: the shell of publishing. It connects [`Peers`] with the network and with the readers.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use noex_core::cores::Padded;
use noex_core::node::FloodHandler;
use noex_core::stop_budget::HELD_TIMEOUT;
use noex_core::{Creation, EventKind, LocalNode, WeakNode, codec, report};
use parking_lot::{Mutex, ReentrantMutex};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout, timeout_at};

use super::bucket::{Bucket, RELAYS};
use super::copies::Copies;
use super::counter::Counter;
use super::limits::{Limits, UNREAD_MIN};
use super::local_buckets::LocalBuckets;
use super::message::Value;
use super::peers::{Output, Peers};
use super::shared_value::SharedValue;
use super::topic::{Topic, Usage};
use super::topic_index::TopicIndex;
use super::topics::Topics;
use crate::proto::Input;
use crate::{GroupEvent, Registry};

/// The name to which relays send their messages.
const NAME: &str = "noex.relay";

/// Sends and receives the published values of a node.
///
/// No code holds two of these locks, except that `has_task` and the lock of the registry's driver
/// may be held before the others.
pub(crate) struct Relay {
    pub(super) node: WeakNode,
    pub(super) peers: Padded<Mutex<Peers>>,
    /// The part of `peers` that can be read without its lock.
    pub(super) local_buckets: Arc<LocalBuckets>,
    pub(super) topics: Padded<Mutex<Topics>>,
    /// The part of `topics` that can be read without its lock.
    pub(super) index: Arc<TopicIndex>,
    pub(super) usage: Usage,
    pub(super) copies: Copies,
    /// Whether [`run`](Self::run) runs. Otherwise, this lock keeps the messages in order. It is
    /// reentrant, because sending can log, and a subscriber of the log can publish.
    has_task: ReentrantMutex<Cell<bool>>,
    /// Wakes [`run`](Self::run).
    pub(super) has_work: Notify,
    has_worked: Notify,
    /// Has a receiver for each value that waits for a commit.
    pub(super) held: watch::Sender<()>,
    pub(super) published: Counter,
    pub(super) missed: AtomicU64,
}

impl Relay {
    pub(crate) fn new(node: &LocalNode) -> Arc<Self> {
        let sharding = node.sharding();
        let peers = Peers::default();
        let index = Arc::new(TopicIndex::new(sharding));
        Arc::new(Self {
            node: node.downgrade(),
            local_buckets: Arc::clone(&peers.local),
            peers: Padded::new(Mutex::new(peers)),
            topics: Padded::new(Mutex::new(Topics::new(Arc::clone(&index)))),
            index,
            usage: Usage::new(sharding),
            copies: Copies::new(sharding),
            has_task: ReentrantMutex::default(),
            has_work: Notify::new(),
            has_worked: Notify::new(),
            held: watch::Sender::new(()),
            // Its estimate is never read.
            published: Counter::new(sharding, u64::MAX),
            missed: AtomicU64::new(0),
        })
    }

    /// Begins to receive, and shows other nodes that this one has a relay.
    pub(crate) fn open(&self, node: &LocalNode, registry: &Registry) {
        self.topics.lock().is_closed = false;
        self.has_task.lock().set(true);
        node.extend(Arc::new(FloodHandler::new(NAME, receive)));
        let group = RELAYS.into();
        let pid = node.pid();
        registry.handle(node, Input::Join { group, pid });
    }

    /// Ends the listeners, after the task has ended.
    pub(crate) fn close(&self) {
        self.topics.lock().close();
        for topic in self.index.all() {
            topic.close();
        }
        self.has_task.lock().set(false);
        if let Some(node) = self.node.upgrade() {
            self.send_soon(&node);
        }
    }

    /// Sends all messages, and leaves idle buckets. Values that are published until this task has
    /// its next turn share a batch.
    pub(crate) async fn run(registry: Arc<Registry>) {
        let relay = &registry.published().relay;
        while let Some(node) = relay.node.upgrade() {
            let probe_at = relay.send(&node);
            let check_at = relay.check_buckets(&node, &registry);
            relay.has_worked.notify_waiters();
            drop(node);

            let work = relay.has_work.notified();
            match probe_at.into_iter().chain(check_at).min() {
                Some(deadline) => timeout_at(deadline, work).await.unwrap_or_default(),
                None => work.await,
            }
        }
    }

    /// Waits until other nodes have the last values of this one, and know that none follows.
    pub(crate) async fn finish(&self, node: &LocalNode) {
        // Without a farewell, the listeners of a value that is still held learn of the gap.
        if timeout(HELD_TIMEOUT, self.held.closed()).await.is_ok() {
            let connected = node.router().connected();
            self.peers.lock().say_farewell(&connected);
            self.has_work.notify_one();
        }
        loop {
            let worked = self.has_worked.notified();
            if self.peers.lock().are_served(limits_of(node)) {
                return;
            }
            worked.await;
        }
    }

    /// Handles a change of a hidden group, whose members are nodes.
    pub(crate) fn handle_group(&self, event: &GroupEvent) {
        let other = event.pid().creation();
        if self
            .node
            .upgrade()
            .is_none_or(|own| own.creation() == other)
        {
            return;
        }
        let mut peers = self.peers.lock();
        match (event, Bucket::from_hidden_group(event.group())) {
            (GroupEvent::Joined { .. }, Some(bucket)) => peers.add_bucket(other, bucket),
            (GroupEvent::Left { .. }, Some(bucket)) => peers.remove_bucket(other, bucket),
            (GroupEvent::Joined { .. }, None) => return peers.add(other),
            (GroupEvent::Left { .. }, None) => return,
        }
        self.has_work.notify_one();
    }

    pub(crate) fn handle_down(&self, node: &LocalNode, other: Creation) {
        let outputs = self.peers.lock().remove(other);
        self.perform(node, outputs);
    }

    /// Tells all listeners that a publisher may have come and gone while this node was away.
    pub(crate) fn handle_rejoin(&self, node: &LocalNode) {
        self.append_gaps(node, self.index.all());
    }

    /// Wakes the task to send messages. It ends with the registry, before the node has left its
    /// cluster. From then on, the caller sends them.
    pub(super) fn send_soon(&self, node: &LocalNode) {
        let has_task = self.has_task.lock();
        if has_task.get() {
            self.has_work.notify_one();
        } else {
            self.send(node);
        }
    }

    /// Tells all nodes of a new bucket, and asks them to confirm it.
    pub(super) fn announce(&self, node: &LocalNode, registry: &Registry, bucket: Bucket) {
        let group = bucket.hidden_group();
        let pid = node.pid();
        registry.handle(node, Input::Join { group, pid });

        let others = Vec::from_iter(node.peers().iter().map(|peer| peer.creation));
        if !self.peers.lock().ask(&others, bucket) {
            self.topics.lock().confirm(bucket);
        }
        self.has_work.notify_one();
    }

    /// Adds values to a topic. If too many are unread, drops the old ones of the large topics.
    pub(super) fn append(
        &self,
        node: &LocalNode,
        topic: &Arc<Topic>,
        values: impl IntoIterator<Item = Arc<SharedValue>>,
    ) {
        topic.append(values, &self.usage);
        let limit = limits_of(node).unread;
        self.drop_old_copies(limit);
        self.usage.drop_old_values(limit);
    }

    /// Leaves the decoded copies what is free of the limit, but at least a quarter of it.
    pub(super) fn drop_old_copies(&self, limit: usize) {
        let free = limit.saturating_sub(self.usage.unread.estimate() as usize);
        self.copies.shrink_to(free.max(limit / 4));
    }

    pub(super) fn unread_max(&self) -> usize {
        let node = self.node.upgrade();
        node.map_or(UNREAD_MIN, |node| limits_of(&node).unread)
    }

    pub(super) fn append_gaps(&self, node: &LocalNode, to: impl IntoIterator<Item = Arc<Topic>>) {
        for topic in to {
            self.append(node, &topic, [SharedValue::gap()]);
        }
    }

    /// Returns when the next probe is due.
    fn send(&self, node: &LocalNode) -> Option<Instant> {
        let mut peers = self.peers.lock();
        let messages = peers.poll_messages(limits_of(node), Instant::now().into_std());
        let probe_at = peers.poll_timeout();
        drop(peers);

        for (to, message) in messages {
            let payload = rmp_serde::to_vec_named(&message).expect("plain data can be encoded");
            node.flood(&[to], NAME, &payload.into());
        }
        probe_at.map(Instant::from_std)
    }

    /// Returns when to call this again.
    fn check_buckets(&self, node: &LocalNode, registry: &Registry) -> Option<Instant> {
        let now = Instant::now();
        let overdue = self.topics.lock().take_overdue(now);
        for bucket in overdue {
            self.peers.lock().give_up(bucket);
            self.topics.lock().confirm(bucket);
        }

        let idle = self.topics.lock().take_idle(now);
        for bucket in idle {
            // Joins are counted, so a new listener can join again before this.
            let group = bucket.hidden_group();
            let pid = node.pid();
            registry.handle(node, Input::Leave { group, pid });
        }
        self.topics.lock().poll_timeout()
    }

    fn perform(&self, node: &LocalNode, outputs: Vec<Output>) {
        for output in outputs {
            match output {
                Output::Values(values) => self.deliver(node, &values),
                Output::Dropped(group) => {
                    report!(
                        warn, node, EventKind::LimitReached, %group,
                        "published value dropped: it is larger than message_size_max, or its \
                         sender was down while it arrived"
                    );
                    let topic = self.index.find(&group);
                    self.append_gaps(node, topic);
                }
                Output::Gap(bucket) => {
                    let topics = self.index.of_bucket(bucket);
                    self.append_gaps(node, topics);
                }
                Output::GapInAll => self.append_gaps(node, self.index.all()),
                Output::Confirm(from, bucket) => {
                    let is_confirmed = self.peers.lock().confirm(from, bucket);
                    if is_confirmed {
                        self.topics.lock().confirm(bucket);
                    }
                }
            }
        }
        self.send_soon(node);
    }

    /// Passes values of one group to its listeners.
    fn deliver(&self, node: &LocalNode, values: &[Value]) {
        if let Some(topic) = self.index.find(&values[0].group) {
            let shared = |value: &Value| SharedValue::encoded(value.bytes.clone());
            // The values are built before the topic is locked.
            let values = Vec::from_iter(values.iter().map(shared));
            self.append(node, &topic, values);
        }
    }
}

/// Handles a message of another relay, in the task that reads their session.
fn receive(node: &LocalNode, from: Creation, payload: &[u8]) {
    let Some(registry) = Registry::of(node) else {
        return;
    };
    let message = match codec::decode_value(payload) {
        Ok(message) => message,
        Err(error) => {
            return report!(
                warn, node, EventKind::IncompatibleNode, node = node.node_of(from), %error,
                "published values dropped: their batch can't be decoded; check that both nodes \
                 use compatible versions of noex"
            );
        }
    };

    let relay = &registry.published().relay;
    let mut peers = relay.peers.lock();
    // No event would remove a node that is already down.
    if peers.contains(from) || node.node_of(from).is_some() {
        let outputs = peers.handle_message(from, message, limits_of(node));
        drop(peers);
        relay.perform(node, outputs);
    }
}

pub(super) fn limits_of(node: &LocalNode) -> Limits {
    let router = node.borrow_router();
    Limits::new(router.message_size_max(), router.memory_budget())
}
