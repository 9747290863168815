//! Pure: `Peers`, which decides what each other node gets, and when listeners have a gap.
//!
//! A node that is down is a gap for all listeners, unless it has sent a *farewell*. A node that
//! rejoins gives all its own listeners a gap, because a publisher may have come and gone meanwhile.

use std::collections::VecDeque;
use std::mem;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use noex_core::Creation;
use noex_core::sorted::{SortedMap, SortedSet};

use super::bucket::Bucket;
use super::inbox::Inbox;
use super::limits::Limits;
use super::local_buckets::LocalBuckets;
use super::message::{Item, Message, StreamNotice, Value};
use super::outbox::Outbox;

/// For how many nodes that are down the inbox is kept.
const FORMER_MAX: usize = 4_096;

/// What the readers of this node must learn, in this order.
#[derive(Debug)]
pub(super) enum Output {
    /// Values of one group.
    Values(Vec<Value>),
    /// A value of this group was too large, or has lost a part.
    Dropped(Arc<str>),
    Gap(Bucket),
    GapInAll,
    /// To be passed to [`Peers::confirm`] when the earlier outputs have taken effect. Otherwise the
    /// confirmation of a third node could overtake them.
    Confirm(Creation, Bucket),
}

/// The other nodes that are up and have a relay.
#[derive(Debug, Default)]
pub(super) struct Peers {
    peers: SortedMap<Creation, Peer>,
    /// A node that was down may not have noticed that, and can then repeat its batches.
    former: VecDeque<(Creation, Inbox)>,
    /// The buckets that this node has ever published to.
    published: SortedSet<Bucket>,
    /// Those that it has published to after its farewell.
    late: SortedSet<Bucket>,
    /// Those for which [`publish`](Self::publish) has nothing to do.
    pub(super) local: Arc<LocalBuckets>,
    /// For each [`StreamNotice::Ask`], the nodes that have not confirmed it yet.
    asked: SortedMap<Bucket, SortedSet<Creation>>,
    /// All outboxes share it, so the numbers still rise when an outbox is replaced.
    counter: u64,
    is_closed: bool,
}

#[derive(Debug, Default)]
struct Peer {
    outbox: Outbox,
    inbox: Inbox,
    /// The buckets in which it has listeners.
    buckets: SortedSet<Bucket>,
    /// The buckets that it has published to after its farewell.
    late: SortedSet<Bucket>,
    /// A listener has waited for it in vain, and it has confirmed nothing since.
    is_overdue: bool,
    has_said_farewell: bool,
    has_got_farewell: bool,
}

impl Peer {
    fn say_farewell(&mut self, published: &SortedSet<Bucket>, late: &SortedSet<Bucket>) {
        if mem::replace(&mut self.has_got_farewell, true) {
            return;
        }
        // It can have listeners that this node has not learned of yet.
        for unsent in published.difference(&self.buckets) {
            self.outbox.push_notice(StreamNotice::Gap(*unsent));
        }
        self.outbox.push_notice(StreamNotice::Farewell);
        self.outbox.queue_notices();
        for bucket in late {
            self.outbox.push_notice(StreamNotice::Gap(*bucket));
        }
    }
}

impl Peers {
    pub(super) fn add(&mut self, node: Creation) {
        self.peer(node);
    }

    pub(super) fn remove(&mut self, node: Creation) -> Vec<Output> {
        let Some(mut peer) = self.peers.remove(&node) else {
            return vec![Output::GapInAll];
        };

        let mut outputs = Vec::from_iter(peer.late.into_iter().map(Output::Gap));
        if !peer.has_said_farewell {
            outputs.push(Output::GapInAll);
        }
        for bucket in self.asked.keys() {
            outputs.push(Output::Confirm(node, *bucket));
        }

        peer.inbox.drop_parts();
        self.former.push_front((node, peer.inbox));
        self.former.truncate(FORMER_MAX);
        outputs
    }

    /// Records that `node` has listeners, which may have existed for some time.
    pub(super) fn add_bucket(&mut self, node: Creation, bucket: Bucket) {
        self.local.remove(bucket);
        let was_published = self.published.contains(&bucket);
        let peer = self.peer(node);
        // A farewell has already named all gaps.
        if peer.buckets.insert(bucket) && !peer.has_got_farewell && was_published {
            peer.outbox.push_notice(StreamNotice::Gap(bucket));
        }
        if self.is_closed {
            self.say_farewell(&[]);
        }
    }

    pub(super) fn remove_bucket(&mut self, node: Creation, bucket: Bucket) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.buckets.remove(&bucket);
        }
    }

    /// Sends [`StreamNotice::Ask`] to these nodes. Returns `false` if there is none to wait for.
    pub(super) fn ask(&mut self, nodes: &[Creation], bucket: Bucket) -> bool {
        for node in nodes {
            if let Some(peer) = self.peers.get_mut(node)
                && !peer.has_said_farewell
            {
                peer.outbox.push_notice(StreamNotice::Ask(Some(bucket)));
                if !peer.is_overdue {
                    self.asked.entry(bucket).or_default().insert(*node);
                }
            }
        }
        self.asked.contains_key(&bucket)
    }

    /// Stops waiting for the nodes that have not confirmed a bucket, also for the next buckets.
    pub(super) fn give_up(&mut self, bucket: Bucket) {
        for node in self.asked.remove(&bucket).unwrap_or_default() {
            if let Some(peer) = self.peers.get_mut(&node) {
                peer.is_overdue = true;
            }
        }
    }

    /// Returns `true` if this was the last confirmation that was missing.
    pub(super) fn confirm(&mut self, node: Creation, bucket: Bucket) -> bool {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.is_overdue = false;
        }
        let Some(missing) = self.asked.get_mut(&bucket) else {
            return false;
        };
        missing.remove(&node);
        if !missing.is_empty() {
            return false;
        }
        self.asked.remove(&bucket);
        true
    }

    /// Queues a value for the nodes with listeners. Without `bytes`, the listeners get a gap.
    /// Returns the nodes that get a gap because their outbox is full.
    pub(super) fn publish(
        &mut self,
        group: &Arc<str>,
        bytes: Option<&Bytes>,
        limits: Limits,
    ) -> Vec<Creation> {
        let bucket = Bucket::of(group);
        self.published.insert(bucket);
        let is_first_late = self.is_closed && self.late.insert(bucket);
        if !self.is_closed && !self.have_listeners(bucket) {
            self.local.insert(bucket);
        }

        let mut full = Vec::new();
        for (node, peer) in &mut self.peers {
            if is_first_late && peer.has_got_farewell {
                peer.outbox.push_notice(StreamNotice::Gap(bucket));
            }
            if self.is_closed || !peer.buckets.contains(&bucket) {
                continue;
            }

            let has_room = peer.outbox.size() < limits.outbox;
            match bytes {
                Some(bytes) if has_room => peer.outbox.push_value(Value {
                    group: Arc::clone(group),
                    bytes: bytes.clone(),
                }),
                Some(_) | None => peer.outbox.push_notice(StreamNotice::Gap(bucket)),
            }
            if !has_room {
                full.push(*node);
            }
        }
        full
    }

    /// Tells the nodes that may have listeners that no value follows. Later ones become gaps.
    pub(super) fn say_farewell(&mut self, connected: &[Creation]) {
        self.is_closed = true;
        self.local.clear();
        for (node, peer) in &mut self.peers {
            if !peer.buckets.is_empty() || connected.contains(node) {
                peer.say_farewell(&self.published, &self.late);
            }
        }
    }

    pub(super) fn handle_message(
        &mut self,
        from: Creation,
        message: Message,
        limits: Limits,
    ) -> Vec<Output> {
        let mut outputs = Vec::new();
        let peer = self.peer(from);
        match message {
            Message::Probe(number) => peer.inbox.handle_probe(number),
            Message::Answer(answer) => peer.outbox.handle_answer(&answer),
            Message::Batch(batch) => {
                if peer.inbox.accept(&batch) {
                    for item in batch.items.iter().cloned() {
                        self.handle_item(from, item, limits, &mut outputs);
                    }
                }
            }
        }
        outputs
    }

    pub(super) fn poll_messages(
        &mut self,
        limits: Limits,
        now: Instant,
    ) -> Vec<(Creation, Message)> {
        let mut messages = Vec::new();
        for (node, peer) in &mut self.peers {
            if let Some(answer) = peer.inbox.poll_answer() {
                messages.push((*node, Message::Answer(answer)));
            }
            while let Some(message) = peer.outbox.poll_message(&mut self.counter, limits, now) {
                messages.push((*node, message));
            }
        }
        messages
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let peers = self.peers.values();
        peers.filter_map(|peer| peer.outbox.poll_timeout()).min()
    }

    pub(super) const fn is_closed(&self) -> bool {
        self.is_closed
    }

    pub(super) fn contains(&self, node: Creation) -> bool {
        self.peers.contains_key(&node)
    }

    pub(super) fn have_listeners(&self, bucket: Bucket) -> bool {
        let mut peers = self.peers.values();
        peers.any(|peer| peer.buckets.contains(&bucket))
    }

    /// Returns `true` if this node can stop. It does not wait for a node without known readers, so
    /// a frozen node delays no program that does not publish or listen.
    pub(super) fn are_served(&self, limits: Limits) -> bool {
        self.peers.values().all(|peer| {
            let has_readers = !peer.buckets.is_empty() || peer.outbox.has_values();
            let is_awaited = has_readers && !peer.has_said_farewell && peer.outbox.size() > 0;
            !is_awaited && !peer.outbox.can_add_batch(limits)
        })
    }

    fn handle_item(&mut self, from: Creation, item: Item, limits: Limits, out: &mut Vec<Output>) {
        let peer = self.peer(from);
        match item {
            Item::Part { offset, bytes } => {
                // A failure shows again at the end of the value, which names its group.
                peer.inbox.add_part(offset, &bytes, limits.value);
            }
            Item::Value { offset, value } => {
                let Some(bytes) = peer.inbox.join(offset, value.bytes, limits.value) else {
                    return out.push(Output::Dropped(value.group));
                };
                let value = Value { bytes, ..value };
                match out.last_mut() {
                    Some(Output::Values(run)) if run[0].group == value.group => run.push(value),
                    _ => out.push(Output::Values(vec![value])),
                }
            }
            Item::Notice(StreamNotice::Gap(bucket)) => {
                if peer.has_said_farewell {
                    peer.late.insert(bucket);
                }
                out.push(Output::Gap(bucket));
            }
            Item::Notice(StreamNotice::Ask(bucket)) => {
                // The confirmation follows the gap, so the new listener does not see that.
                if let Some(bucket) = bucket {
                    self.add_bucket(from, bucket);
                }
                self.peer(from)
                    .outbox
                    .push_notice(StreamNotice::Confirm(bucket));
            }
            Item::Notice(StreamNotice::Confirm(bucket)) => {
                out.extend(bucket.map(|bucket| Output::Confirm(from, bucket)));
            }
            Item::Notice(StreamNotice::Farewell) => peer.has_said_farewell = true,
        }
    }

    fn peer(&mut self, node: Creation) -> &mut Peer {
        self.peers.entry(node).or_insert_with(|| {
            let mut peer = Peer::default();
            if let Some(index) = self.former.iter().position(|(former, _)| *former == node)
                && let Some((_, inbox)) = self.former.remove(index)
            {
                peer.inbox = inbox;
            }
            peer
        })
    }
}
