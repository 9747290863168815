//! `Listener`: the values that are published to a group, and the gaps between them, as a stream.

use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use noex_core::codec::text_of;
use noex_core::process::shielded;
use noex_core::{Wire, explorer};
use noex_gen_server::StartError;
use thiserror::Error;
use tokio::task::coop;

use super::bucket::Bucket;
use super::relay::Relay;
use super::shared_value::SharedValue;
use super::topic::{Cursor, Topic};
use super::topics::Added;
use crate::Group;
use crate::global::current_registry;
use crate::proto::is_valid_name;

/// After this many values, a listener takes the lock of its topic, so that they can be dropped.
const MARK_DISTANCE_MAX: u32 = 64;

impl<N: AsRef<str>> Group<N> {
    /// Returns a stream of the values that are [published](Self::publish) to this group from now
    /// on. A listener is neither a process nor a member of the group, so a node can have millions
    /// of listeners.
    ///
    /// Creating the first listener for a group may involve waiting up to 0.5 s for the other nodes.
    ///
    /// # Errors
    /// Returns [`StartError::InvalidName`] if the group's name is not 1 to 255 bytes long, and
    /// [`StartError::NoNode`] outside of a running node.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let mut prices = Group("prices").listen::<u32>().await?;
    /// Group("prices").publish(&120_u32); // on any node
    ///
    /// // After `Some(Err(Missed))`, you would reload the current price.
    /// assert_eq!(prices.recv().await, Some(Ok(120)));
    /// # Ok(())
    /// # }
    /// ```
    pub async fn listen<T: Wire + Clone>(&self) -> Result<Listener<T>, StartError> {
        Ok(Listener {
            reader: Reader::open(self.0.as_ref()).await?,
            value: PhantomData,
        })
    }
}

/// Tells a [`Listener`] that it may have missed values. When you receive this error, reload the
/// current state and keep reading.
///
/// `Missed` arrives before any later value from the same publisher. Values can be missed if the
/// listener or the network is far too slow, if a value can't be encoded or decoded, or if there is
/// a network partition or a crash.
///
/// `Missed` doesn't say how many values were lost, and consecutive unread `Missed` items are merged
/// into one.
///
/// # Causes
/// - A node goes down without a graceful shutdown. All listeners get `Missed`.
/// - A node rejoins after running alone, being cut off, or being paused for 3 s. All listeners on
///   that node get `Missed`.
/// - A task publishes after its node's servers have stopped. The group's listeners get `Missed`
///   immediately, and again when the node has left.
/// - A node only learns of a listener after publishing, as after a network partition. The listeners
///   of the groups that it published to get `Missed`.
/// - A value is still unread when 64 MiB of newer values have reached the node. The slow listener
///   gets `Missed`, unless its topic is small; see [`Listener`].
/// - 32 MiB of values are already queued for a node. The group's listeners on that node get
///   `Missed`.
/// - A value can't be encoded or decoded, or exceeds `message_size_max`. The listeners that don't
///   get the value get `Missed`.
/// - A durable handler has published, but its commit wasn't confirmed. The group's listeners get
///   `Missed`.
///
/// Both size limits are lower if `memory_budget` is below 256 MiB.
///
/// # Losses without `Missed`
/// In these cases, a listener can lack values without getting `Missed`:
///
/// - A `NodeLocal` value can't be serialized, so it only reaches listeners on the publisher's
///   node.
/// - `publish` is called without a current node, as on a plain thread if there is no default
///   node. noex logs `value_not_published`.
/// - The publisher's node is unreachable, but not yet considered down. Either the values arrive
///   late, or `Missed` arrives once the node is down.
/// - A node keeps publishing after it was reported down, and never rejoins.
/// - The listener's node restarts without seeds, and the publisher stops before the cluster has
///   reconnected to that node.
/// - A task publishes at the very end of a shutdown, after its node has announced that it is
///   leaving. noex logs a warning. This last phase takes up to 3 s if another node doesn't
///   answer. To avoid the loss, have publishing tasks stop when `shutdown_signal()` completes,
///   or run them under a supervisor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("published values may have been missed")]
#[expect(clippy::exhaustive_structs, reason = "programs match `Err(Missed)`")]
pub struct Missed;

noex_core::exit_reason_from!(Missed);

/// A [`Stream`] of the values that are published to a group. Created by [`Group::listen`].
///
/// A slow listener does not delay other listeners. The stream only ends when its node stops.
///
/// A listener on the publisher's node normally gets a clone, with its `#[serde(skip)]` fields
/// intact. But if the clones that are waiting to be read take too much memory, noex can
/// serialize the value instead. The skipped fields then arrive with their default values.
///
/// # The memory of unread values
/// A node keeps up to about 64 MiB of encoded values that its listeners haven't read yet. It never
/// drops a value before this limit is reached, and can exceed the limit by an eighth, plus up to
/// 4 MiB on a multi-threaded runtime. The node also caches decoded copies, which can roughly double
/// the memory use. The newest copy always stays in that cache, however large it is.
///
/// At the limit, the node drops the oldest values. Slow listeners are only logged at `debug` level.
/// A *small* topic, whose unread values use less than 1 % of the limit, is exempt, so that a busy
/// topic can't push out its values. Exempt topics don't count towards the limit, but share a
/// separate allowance of half its size. If they don't all fit, the smallest are exempted first.
///
/// Values are measured by their encoded size, so data in a `#[serde(skip)]` field doesn't count. If
/// the publisher and the listener are on the same node, each value counts as at least 1 KiB. A
/// value that can't be encoded at all, such as a `NodeLocal`, counts as 1 KiB.
#[must_use = "the listener unsubscribes when this is dropped: keep it in a variable"]
pub struct Listener<T> {
    reader: Reader,
    value: PhantomData<fn() -> T>,
}

impl<T: Wire + Clone> Listener<T> {
    /// Waits for the next value, or for a `Missed` error if values may have been lost. Returns
    /// `None` at the end of the stream.
    ///
    /// # Cancel safety
    /// No value is lost if the future is dropped.
    ///
    /// # Examples
    /// See [`Group::listen`].
    pub async fn recv(&mut self) -> Option<Result<T, Missed>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl<T: Wire + Clone> Stream for Listener<T> {
    type Item = Result<T, Missed>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let reader = &mut self.reader;
        while let Some(shared) = ready!(reader.poll_next(cx)) {
            match shared.poll_read(cx, &reader.relay, &reader.topic.group) {
                Poll::Ready(Some(value)) => {
                    reader.interruption = None;
                    explorer::tell_of_group(&reader.topic.group, "gets from", &|| text_of(&value));
                    return Poll::Ready(Some(Ok(value)));
                }
                Poll::Ready(None) => {
                    if reader.record_gap() {
                        explorer::tell_of_group(&reader.topic.group, "gets from", &|| {
                            "Missed".into()
                        });
                        return Poll::Ready(Some(Err(Missed)));
                    }
                }
                Poll::Pending => {
                    reader.interruption.get_or_insert_default().awaited = Some(shared);
                    return Poll::Pending;
                }
            }
        }
        Poll::Ready(None)
    }
}

impl<T> fmt::Debug for Listener<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Listener({:?})", self.reader.topic.group)
    }
}

/// The part of a listener that does not depend on its type.
struct Reader {
    relay: Arc<Relay>,
    topic: Arc<Topic>,
    cursor: Cursor,
    /// The value at the cursor, if the one before it has shown it.
    next: Weak<SharedValue>,
    interruption: Option<Box<Interruption>>,
}

/// What has happened since a listener got its last value. It is boxed, because it is rare.
#[derive(Default)]
struct Interruption {
    /// The value before the cursor, while another listener decodes it.
    awaited: Option<Arc<SharedValue>>,
    /// The end of the topic at the last `Missed`, which also stands for the gaps before that.
    reported_end: u64,
}

impl Reader {
    async fn open(group: &str) -> Result<Self, StartError> {
        if !is_valid_name(group) {
            return Err(StartError::InvalidName);
        }
        let Ok((node, registry)) = current_registry() else {
            return Err(StartError::NoNode);
        };
        let relay = &registry.published().relay;

        loop {
            let added = relay.topics.lock().add_listener(group);
            match added {
                Added::Listener(topic, cursor) => {
                    explorer::tell_of_group(group, "listens to", &String::new);
                    return Ok(Self {
                        relay: Arc::clone(relay),
                        topic,
                        cursor,
                        next: Weak::new(),
                        interruption: None,
                    });
                }
                Added::Bucket => relay.announce(&node, &registry, Bucket::of(group)),
                Added::NotYet(confirmed) => shielded(confirmed).await,
                Added::Closed => return Err(StartError::NoNode),
            }
        }
    }

    #[inline]
    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Arc<SharedValue>>> {
        if let Some(interruption) = &mut self.interruption
            && interruption.awaited.is_some()
        {
            return Poll::Ready(interruption.awaited.take());
        }

        let budget = ready!(coop::poll_proceed(cx));
        let value = if self.cursor.ahead < MARK_DISTANCE_MAX
            && let Some(value) = self.next.upgrade()
            && !value.is_gap()
        {
            self.cursor.ahead += 1;
            Some(value)
        } else {
            let usage = &self.relay.usage;
            ready!(self.topic.poll_next(&mut self.cursor, cx.waker(), usage))
        };

        let next = value.as_ref().and_then(|value| value.next.get());
        self.next = next.cloned().unwrap_or_default();
        budget.made_progress();
        Poll::Ready(value)
    }

    /// Returns `false` if the last `Missed` has covered the gap before the cursor.
    fn record_gap(&mut self) -> bool {
        let interruption = self.interruption.get_or_insert_default();
        if self.cursor.next() <= interruption.reported_end {
            return false;
        }
        interruption.reported_end = self.topic.end();
        self.relay.missed.fetch_add(1, Ordering::Relaxed);
        true
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.topic
            .remove_listener(&mut self.cursor, &self.relay.usage);
        if self.relay.topics.lock().remove_listener(&self.topic) {
            self.relay.has_work.notify_one();
        }
    }
}
