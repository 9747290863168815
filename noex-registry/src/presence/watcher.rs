//! `PresenceWatcher`: the values of a group's members, as a stream of changes.

use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_core::Stream;
use noex_core::codec::{decode_state, text_of};
use noex_core::explorer::tell_of_group;
use noex_core::node::Ended;
use noex_core::sorted::SortedMap;
use noex_core::{Pid, Wire, report};

use super::member::registry_for;
use super::{PresenceError, Roster};
use crate::registry::registry_ended;
use crate::{Group, Registry};

impl<N: AsRef<str>> Group<N> {
    /// Returns the members that were added with [`enter`](Self::enter) on any node, along with
    /// their values. The list is sorted by pid. If a value is not a `T`, its member is skipped and
    /// a warning is logged.
    ///
    /// # Examples
    /// See [`Presence`](crate::Presence).
    #[must_use]
    pub fn values<T: Wire>(&self) -> Vec<(Pid, T)> {
        let group = self.0.as_ref();
        let Ok((_, registry)) = registry_for(group) else {
            return Vec::new();
        };
        let published = registry.published();
        let values = published.read_roster(group, |roster| roster.values.clone());
        let decoded = |(pid, bytes): (Pid, Bytes)| Some((pid, decode(group, &bytes)?));
        values.into_iter().filter_map(decoded).collect()
    }

    /// Returns a stream that first yields the group's current [`values`](Self::values), and then
    /// yields changes to those values.
    ///
    /// # Errors
    /// Returns [`PresenceError::InvalidName`] or [`PresenceError::NoNode`].
    ///
    /// # Examples
    /// See [`Presence`](crate::Presence).
    pub fn watch<T: Wire>(&self) -> Result<PresenceWatcher<T>, PresenceError> {
        let (node, registry) = registry_for(self.0.as_ref())?;
        Ok(PresenceWatcher {
            registry,
            group: self.0.as_ref().into(),
            known: SortedMap::new(),
            seen: None,
            changed: None,
            ended: Some(registry_ended(&node)),
            value: PhantomData,
        })
    }
}

/// A [`Stream`] of changes to the values of a group's members. Created by [`Group::watch`].
///
/// The first item lists all members, and can be empty. Each subsequent item lists the members that
/// have changed since the previous item, sorted by pid. A value of `None` means that the member is
/// gone, or that its value is no longer a `T`. Changes are not queued, so a slow watcher skips
/// intermediate values. The stream ends when its node stops.
///
/// Each watcher keeps its own member list, and decodes every change. A member also appears in
/// the group's `members()`, and its joining and leaving cause a `GroupEvent`.
///
/// # Failures
/// - When a node stops, its members are gone as soon as it hands over its registered names. From
///   then on, `enter` and `set` do nothing on that node.
/// - When a node crashes or is cut off, its members are gone once the node is considered down.
/// - When a partition heals, the lost members return. An old value, or a member that has already
///   left, can appear briefly first.
/// - If a value can't be decoded as a `T`, noex logs `bad_message`.
/// - If a durable handler calls `set`, the new value appears after the commit. Entering and leaving
///   don't wait for a commit.
#[must_use = "the watcher stops when this is dropped: keep it in a variable"]
pub struct PresenceWatcher<T> {
    registry: Arc<Registry>,
    group: Arc<str>,
    /// The sum of all items so far, and the number of the last change in it.
    known: SortedMap<Pid, Bytes>,
    seen: Option<u64>,
    /// Completes after the next change. `None` before the first item.
    changed: Option<Pin<Box<dyn Future<Output = ()> + Send + Sync>>>,
    /// `None` after the end of the stream.
    ended: Option<Ended>,
    value: PhantomData<fn() -> T>,
}

impl<T: Wire> PresenceWatcher<T> {
    /// Waits for the next batch of changes. Returns `None` at the end of the stream.
    ///
    /// # Cancel safety
    /// No change is lost if the future is dropped.
    ///
    /// # Examples
    /// See [`Presence`](crate::Presence).
    pub async fn recv(&mut self) -> Option<Vec<(Pid, Option<T>)>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }

    fn take_changes(&mut self) -> Vec<(Pid, Option<T>)> {
        let published = self.registry.published();
        let (seen, current) = published.read_roster(&self.group, |roster| {
            let current = roster.changed_since(self.seen, &self.known);
            (roster.last_change(), current)
        });
        self.seen = seen;

        let mut changes = Vec::new();
        for (pid, bytes) in SortedMap::from_iter(current) {
            if self.known.get(&pid) == bytes.as_ref() {
                continue;
            }
            if let Some(bytes) = bytes
                && let Some(value) = decode(&self.group, &bytes)
            {
                tell_of_group(&self.group, "sees in", &|| text_of::<T>(&value));
                self.known.insert(pid, bytes);
                changes.push((pid, Some(value)));
            } else if let Some(last) = self.known.remove(&pid) {
                let text = || {
                    decode_state::<T>(&last).map_or_else(|_| String::new(), |last| text_of(&last))
                };
                tell_of_group(&self.group, "sees a member leave", &text);
                changes.push((pid, None));
            }
        }
        changes
    }
}

impl<T: Wire> Stream for PresenceWatcher<T> {
    type Item = Vec<(Pid, Option<T>)>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let Some(ended) = &mut self.ended else {
            return Poll::Ready(None);
        };
        if Pin::new(ended).poll(cx).is_ready() {
            self.ended = None;
            return Poll::Ready(None);
        }

        loop {
            let is_first = self.changed.is_none();
            if let Some(changed) = &mut self.changed {
                ready!(changed.as_mut().poll(cx));
            }
            let changes = self.take_changes();
            let registry = Arc::clone(&self.registry);
            let next = next_change(registry, Arc::clone(&self.group), self.seen);
            self.changed = Some(Box::pin(next));
            if is_first || !changes.is_empty() {
                return Poll::Ready(Some(changes));
            }
        }
    }
}

impl<T> fmt::Debug for PresenceWatcher<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PresenceWatcher({:?})", self.group)
    }
}

async fn next_change(registry: Arc<Registry>, group: Arc<str>, seen: Option<u64>) {
    // A watcher of a busy group must not keep its thread from other tasks.
    tokio::task::consume_budget().await;
    let published = registry.published();
    let find = || {
        let last = published.read_roster(&group, Roster::last_change);
        if last == seen { None } else { Some(()) }
    };
    published.value_waiters.wait_for(&group, find).await;
}

fn decode<T: Wire>(group: &str, bytes: &[u8]) -> Option<T> {
    match decode_state(bytes) {
        Ok(value) => Some(value),
        Err(error) => {
            report!(
                warn, EventKind::BadMessage, key = group, %error,
                "member of a group left out: its value can't be decoded; check that all nodes use \
                 compatible types"
            );
            None
        }
    }
}
