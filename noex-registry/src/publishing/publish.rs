//! `Group::publish`. In a durable server, a value is held until the commit.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use noex_core::cores::ThreadIndex;
use noex_core::explorer::{self, Sent};
use noex_core::{CallError, EventKind, LocalNode, Wire, effects, log, report};
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::bucket::Bucket;
use super::relay::{Relay, limits_of};
use super::shared_value::{AnyValue, BoxedValue, SharedValue};
use crate::Group;
use crate::global::borrow_registry;
use crate::proto::is_valid_name;

impl<N: AsRef<str>> Group<N> {
    /// Sends `value` to the [listeners](Self::listen) of this group, on all nodes, without waiting.
    /// A listener that misses the value receives [`Missed`](crate::Missed) instead.
    ///
    /// If there is no current node, or if the group's name is not 1 to 255 bytes long, the value is
    /// dropped and a warning is logged.
    ///
    /// # Delivery
    /// The value is delivered at most once. Each listener receives the values published on this
    /// node in order. Only one copy is sent to each remote node. That copy stays buffered until it
    /// arrives or the remote node goes down. In a durable server's handler, the value is sent once
    /// the state is stored.
    ///
    /// # Examples
    /// See [`listen`](Self::listen).
    pub fn publish<T: Wire + Clone>(&self, value: &T) {
        publish_any(self.0.as_ref(), value);
    }
}

fn publish_any(group: &str, value: &dyn AnyValue) {
    let Some(node) = LocalNode::current_sender() else {
        report_no_node(group);
        return;
    };
    let Some(registry) = borrow_registry(&node) else {
        return;
    };
    if !is_valid_name(group) {
        report!(
            warn,
            node,
            EventKind::ValueNotPublished,
            size = group.len(),
            "value not published: the name of its group must be 1 to 255 bytes long"
        );
        return;
    }

    explorer::with(|explorer| explorer.sends(Sent::Value(group, &|| value.text())));
    let relay = &registry.published().relay;
    if !effects::are_held() {
        return send(&node, relay, group, value);
    }

    // Without readers, a handler that publishes still counts as one that only reads.
    let hold = if has_readers(relay, group) {
        effects::hold
    } else {
        effects::notify
    };
    let held = Held {
        node: node.clone(),
        relay: Arc::clone(relay),
        group: group.into(),
        value: if effects::has_room() {
            Some(value.boxed())
        } else {
            None
        },
        is_sent: false,
        _unsent: relay.held.subscribe(),
    };
    hold(Box::new(|| held.release()));
}

fn report_no_node(group: &str) {
    static WAS_LOGGED: [AtomicBool; 3] = [const { AtomicBool::new(false) }; 3];
    let (was_logged, cause) = match Handle::try_current().as_ref().map(LocalNode::count_on) {
        Err(_) => (&WAS_LOGGED[0], "this thread has no tokio runtime"),
        Ok(0) => (&WAS_LOGGED[1], "this runtime has no running node"),
        Ok(_) => (&WAS_LOGGED[2], "this runtime has several nodes"),
    };
    // Only a node can count and fold the repetitions. It ignores `key` when it compares them.
    if !was_logged.swap(true, Ordering::Relaxed) || log::node().is_some() {
        report!(
            warn, EventKind::ValueNotPublished, cause, key = ?group,
            "value not published: no current node; call node.set_default(), or use node.within(..)"
        );
    }
}

fn has_readers(relay: &Relay, group: &str) -> bool {
    if relay.index.find(group).is_some() {
        return true;
    }
    let bucket = Bucket::of(group);
    !relay.local_buckets.contains(bucket) && relay.peers.lock().have_listeners(bucket)
}

/// Passes a value to the outboxes, and to the listeners of this node.
fn send(node: &LocalNode, relay: &Relay, group: &str, value: &dyn AnyValue) {
    relay.published.add(ThreadIndex::current(), 1);
    let mut bytes = None;
    if !relay.local_buckets.contains(Bucket::of(group)) {
        bytes = send_to_peers(node, relay, group, Some(value));
    }

    if let Some(topic) = relay.index.find(group) {
        let limit = limits_of(node).unread;
        let mut size = bytes.as_ref().map(Bytes::len);
        // Only its encoding shows the size of a value, so values must not pile up without one.
        if size.is_none() && !topic.accepts_unmeasured(&relay.usage) {
            match value.encode(node, limit) {
                Ok(encoded) => size = Some(bytes.insert(encoded).len()),
                Err(CallError::TooLarge { size: at_least, .. }) => size = Some(at_least),
                Err(_not_encodable) => {}
            }
        }
        let address = Arc::as_ptr(&topic).addr();
        let value = SharedValue::local(value, bytes, size, address, relay, limit);
        relay.append(node, &topic, [value]);
    }
}

/// Sends the value, or else a gap. Returns the value's bytes if another node has needed them.
fn send_to_peers(
    node: &LocalNode,
    relay: &Relay,
    group: &str,
    value: Option<&dyn AnyValue>,
) -> Option<Bytes> {
    let mut peers = relay.peers.lock();
    let is_needed = peers.have_listeners(Bucket::of(group));

    let mut bytes = None;
    if is_needed && let Some(value) = value {
        // Encoding runs code of the user, and can take long.
        drop(peers);
        match encode(node, value) {
            Ok(encoded) => bytes = Some(encoded),
            Err(CallError::LocalOnly) => return None,
            Err(error) => report!(
                warn, node, EventKind::BadMessage, %group, %error,
                "published value can't be sent: the listeners of other nodes get Missed"
            ),
        }
        peers = relay.peers.lock();
    }
    let full = peers.publish(&group.into(), bytes.as_ref(), limits_of(node));
    let is_late = peers.is_closed();
    drop(peers);

    if is_needed && is_late {
        report!(
            warn, node, EventKind::UncleanStop, %group,
            "value published after the servers have stopped: other nodes don't get it"
        );
    }
    if is_needed || is_late {
        relay.send_soon(node);
    }
    for other in full {
        report!(
            warn,
            node,
            EventKind::LimitReached,
            node = node.node_of(other),
            "too many published values wait for another node: its listeners get Missed; publish \
             less, or check that node and the network"
        );
    }
    bytes
}

fn encode(node: &LocalNode, value: &dyn AnyValue) -> Result<Bytes, CallError> {
    let limit = limits_of(node).value;
    let bytes = value.encode(node, limit)?;
    let size = bytes.len();
    if size > limit {
        return Err(CallError::TooLarge { size, limit });
    }
    Ok(bytes)
}

/// A publication that waits for the commit of a durable server.
struct Held {
    node: LocalNode,
    relay: Arc<Relay>,
    group: Box<str>,
    /// `None` if the handler holds too many effects.
    value: Option<BoxedValue>,
    is_sent: bool,
    _unsent: watch::Receiver<()>,
}

impl Held {
    fn release(mut self) {
        if let Some(value) = &self.value {
            send(&self.node, &self.relay, &self.group, &***value);
            self.is_sent = true;
        }
    }
}

/// A commit that was not confirmed can still be stored, so its value is a gap.
impl Drop for Held {
    fn drop(&mut self) {
        if !self.is_sent {
            send_to_peers(&self.node, &self.relay, &self.group, None);
            let topic = self.relay.index.find(&self.group);
            self.relay.append_gaps(&self.node, topic);
        }
    }
}
