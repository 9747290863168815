//! `Group::publish`, and the two steps of a `Publication`.
//!
//! The first step decides for which subscriptions a value is accepted. The second one sends it. In
//! a durable server, the commit lies between them.

use std::borrow::Cow;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use noex_core::cores::ThreadIndex;
use noex_core::explorer::{self, Sent};
use noex_core::sorted::SortedMap;
use noex_core::{CallError, Creation, EventKind, LocalNode, Pid, Wire, effects, log, report};
use noex_gen_server::{CastError, GenServer};
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::bucket::Bucket;
use super::message::Audience;
use super::relay::{Relay, limits_of};
use super::shared_value::{AnyValue, BoxedValue, SharedValue};
use super::subscription::Subscriber;
use crate::Group;
use crate::global::borrow_registry;
use crate::proto::is_valid_name;
use crate::published::Published;

impl<N: AsRef<str>> Group<N> {
    /// Sends `value` to the [listeners](Self::listen) and [subscriptions](Self::subscribe) of this
    /// group, on all nodes, without waiting.
    ///
    /// Returns the subscriptions for which the value could not be queued, each paired with its
    /// error. Listeners are not included in the result. A listener that misses the value receives
    /// [`Missed`](crate::Missed) instead.
    ///
    /// If there is no current node, or if the group's name is not 1 to 255 bytes long, the value is
    /// dropped and a warning is logged.
    ///
    /// # Delivery
    /// The value is delivered at most once. Each listener and subscription receives the values
    /// published on this node in order. Only one copy is sent to each remote node. That copy stays
    /// buffered until it arrives or the remote node goes down. In a durable server's handler, the
    /// value is sent once the state is stored.
    ///
    /// # Examples
    /// See [`listen`](Self::listen).
    pub fn publish<T: Wire + Clone>(&self, value: &T) -> Vec<(Pid, CastError<T>)> {
        let rest = publish_any(self.0.as_ref(), value);
        let mut failures = Subscriber::cast_many(rest.direct, || value.clone());
        for (pid, error) in rest.refused {
            let index = failures.partition_point(|(other, _)| *other < pid);
            failures.insert(index, (pid, cast_error(value.clone(), error)));
        }
        failures
    }
}

fn cast_error<T>(value: T, error: CallError) -> CastError<T> {
    if error == CallError::Full {
        CastError::Full(value)
    } else {
        CastError::Other(value, error)
    }
}

/// The members that a publication does not reach.
#[derive(Default)]
struct Rest {
    /// Those of this node, and of a node that has no outbox here. Each needs a cast.
    direct: Vec<Pid>,
    refused: Vec<(Pid, CallError)>,
}

fn publish_any(group: &str, value: &dyn AnyValue) -> Rest {
    let Some(node) = LocalNode::current_sender() else {
        report_no_node(group);
        return Rest::default();
    };
    let Some(registry) = borrow_registry(&node) else {
        return Rest::default();
    };
    if !is_valid_name(group) {
        report!(
            warn,
            node,
            EventKind::ValueNotPublished,
            size = group.len(),
            "value not published: the name of its group must be 1 to 255 bytes long"
        );
        return Rest::default();
    }

    explorer::with(|explorer| explorer.sends(Sent::Value(group, &|| value.text())));
    let relay = &registry.published().relay;
    let mut publication = Publication {
        node: node.clone(),
        group: Cow::Borrowed(group),
        encoded: None,
        audiences: SortedMap::new(),
    };

    let has_room = !effects::are_held() || effects::has_room();
    let rest = publication.admit(value, registry.published(), has_room);
    if effects::are_held() {
        // Without readers, a handler that publishes still counts as one that only reads.
        let hold = if publication.has_readers(relay) {
            effects::hold
        } else {
            effects::notify
        };
        let held = Held {
            value: if has_room { Some(value.boxed()) } else { None },
            _unsent: relay.held.subscribe(),
            relay: Arc::clone(relay),
            publication: Publication {
                node: publication.node,
                group: Cow::Owned(group.to_owned()),
                encoded: publication.encoded,
                audiences: publication.audiences,
            },
            is_sent: false,
        };
        hold(Box::new(|| held.release()));
    } else {
        publication.send(relay, value);
    }
    rest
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

/// One value on its way to the outboxes, and to the listeners of this node.
struct Publication<'a> {
    node: LocalNode,
    group: Cow<'a, str>,
    /// `None` until another node needs the value.
    encoded: Option<Result<Bytes, CallError>>,
    audiences: SortedMap<Creation, Audience>,
}

impl Publication<'_> {
    fn admit(&mut self, value: &dyn AnyValue, published: &Published, has_room: bool) -> Rest {
        let mut rest = Rest::default();
        for last in published.last_receivers(&self.group) {
            let node = last.creation();
            let admitted = if node == self.node.creation() {
                None
            } else {
                let peers = published.relay.peers.lock();
                peers.admit(&self.group, last, limits_of(&self.node))
            };
            let admitted = match admitted {
                None => {
                    rest.direct
                        .extend(published.receivers_of(&self.group, node));
                    continue;
                }
                Some(Ok(_)) if !has_room => Err(CallError::Full),
                Some(Ok(audience)) => self.encode(value).map(|_| audience),
                Some(Err(error)) => Err(error),
            };

            match admitted {
                Ok(audience) if audience.except.is_empty() => {
                    self.audiences.insert(node, audience);
                }
                Ok(audience) => self.admit_some(node, audience, published, &mut rest),
                Err(error) => {
                    for pid in published.receivers_of(&self.group, node) {
                        rest.refused.push((pid, error.clone()));
                    }
                }
            }
        }
        rest
    }

    /// Admits the value for a node on which some subscriptions, of any group, are far behind.
    fn admit_some(&mut self, node: Creation, mut to: Audience, all: &Published, rest: &mut Rest) {
        let behind = mem::take(&mut to.except);
        let members = all.receivers_of(&self.group, node);
        for pid in &members {
            if behind.contains(&pid.serial()) {
                to.except.insert(pid.serial());
                rest.refused.push((*pid, CallError::Full));
            }
        }
        if to.except.len() < members.len() {
            self.audiences.insert(node, to);
        }
    }

    fn has_readers(&self, relay: &Relay) -> bool {
        if relay.index.find(&self.group).is_some() || !self.audiences.is_empty() {
            return true;
        }
        let bucket = Bucket::of(&self.group);
        !relay.local_buckets.contains(bucket) && relay.peers.lock().have_listeners(bucket)
    }

    fn send(&mut self, relay: &Relay, value: &dyn AnyValue) {
        relay.published.add(ThreadIndex::current(), 1);
        if !self.audiences.is_empty() || !relay.local_buckets.contains(Bucket::of(&self.group)) {
            self.send_to_peers(relay, Some(value));
        }

        if let Some(topic) = relay.index.find(&self.group) {
            let mut bytes = self.encoded.take().and_then(Result::ok);
            // Only its bytes show the size of a value, so values must not pile up without them.
            if bytes.is_none() && !topic.accepts_unmeasured(&relay.usage) {
                bytes = value.encode(&self.node).ok();
            }
            let limit = limits_of(&self.node).unread;
            let value = SharedValue::local(value, bytes, Arc::as_ptr(&topic).addr(), relay, limit);
            relay.append(&self.node, &topic, [value]);
        }
    }

    /// Sends the value, or else a gap.
    fn send_to_peers(&mut self, relay: &Relay, value: Option<&dyn AnyValue>) {
        let audiences = mem::take(&mut self.audiences);
        let group = Arc::from(&*self.group);
        let mut peers = relay.peers.lock();
        let is_needed = !audiences.is_empty() || peers.have_listeners(Bucket::of(&self.group));

        let mut bytes = None;
        if is_needed && let Some(value) = value {
            // Encoding runs code of the user, and can take long.
            drop(peers);
            match self.encode(value) {
                Ok(encoded) => bytes = Some(encoded),
                Err(CallError::LocalOnly) => return,
                Err(error) => report!(
                    warn, self.node, EventKind::BadMessage, group = %self.group, %error,
                    "published value can't be sent: the listeners of other nodes get Missed"
                ),
            }
            peers = relay.peers.lock();
        }
        let full = peers.publish(&group, bytes.as_ref(), audiences, limits_of(&self.node));
        let is_late = peers.is_closed();
        drop(peers);

        if is_needed && is_late {
            report!(
                warn, self.node, EventKind::UncleanStop, group = %self.group,
                "value published after the servers have stopped: other nodes don't get it"
            );
        }
        if is_needed || is_late {
            relay.send_soon(&self.node);
        }
        for other in full {
            report!(
                warn,
                self.node,
                EventKind::LimitReached,
                node = self.node.node_of(other),
                "too many published values wait for another node: its listeners get Missed; \
                 publish less, or check that node and the network"
            );
        }
    }

    fn encode(&mut self, value: &dyn AnyValue) -> Result<Bytes, CallError> {
        let encode = || {
            let bytes = value.encode(&self.node)?;
            let size = bytes.len();
            let limit = limits_of(&self.node).value;
            if size > limit {
                return Err(CallError::TooLarge { size, limit });
            }
            Ok(bytes)
        };
        self.encoded.get_or_insert_with(encode).clone()
    }
}

/// A publication that waits for the commit of a durable server.
struct Held {
    publication: Publication<'static>,
    relay: Arc<Relay>,
    /// `None` if the handler holds too many effects.
    value: Option<BoxedValue>,
    is_sent: bool,
    _unsent: watch::Receiver<()>,
}

impl Held {
    fn release(mut self) {
        if let Some(value) = &self.value {
            self.publication.send(&self.relay, &***value);
            self.is_sent = true;
        }
    }
}

/// A commit that was not confirmed can still be stored, so its value is a gap.
impl Drop for Held {
    fn drop(&mut self) {
        if !self.is_sent {
            self.publication.send_to_peers(&self.relay, None);
            let topic = self.relay.index.find(&self.publication.group);
            self.relay.append_gaps(&self.publication.node, topic);
        }
    }
}
