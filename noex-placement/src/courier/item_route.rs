//! Pure: `ItemRoute`, which decides when the messages of this node for one item may be sent.
//!
//! ```text
//!            first message          another holder, or a message returns
//!   unused ────────────────► used ───────────────────────────────────────► Sync::Due
//!     ▲                                                                        │
//!     └──── Synced, or the session is lost ◄──── Sync::Sent ◄──────────────────┘
//! ```

use std::collections::VecDeque;
use std::time::Instant;

use noex_core::Creation;
use noex_core::id::EncodedKey;
use noex_core::sorted::SortedMap;

use super::{Held, Queue, RETRY_DELAY};

/// The messages of this node for one item, and the messages of other nodes that it sends back.
#[derive(Default)]
pub(super) struct ItemRoute {
    /// The node to which messages were sent since the last `Sync`.
    used: Option<Creation>,
    /// Whether a cast was sent, or a call of another node.
    pub(super) has_sent_casts: bool,
    /// The node to which this stopping node has passed messages.
    pub(super) heir: Option<Creation>,
    /// The nodes that may still send a message back.
    syncs: Vec<(Creation, Sync)>,
    returned: Vec<Held>,
    /// The calls that were still in the queue of a session when it was lost.
    unsent: VecDeque<Held>,
    /// Only keys with messages have a queue.
    pub(super) queues: SortedMap<EncodedKey, Queue>,
    /// The nodes that get all their messages back, until their `Sync` arrives.
    returning: Vec<Creation>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sync {
    Due,
    Sent,
    /// The holder has answered that the item is not open. It is asked again at this time.
    Closed(Instant),
}

impl ItemRoute {
    /// Records that messages are sent to `holder`. The route must be [ready](Self::is_ready).
    pub(super) const fn use_node(&mut self, holder: Creation) {
        self.used = Some(holder);
    }

    /// Stops sending to `peer`, if this route uses it.
    pub(super) fn stop_using(&mut self, peer: Creation) {
        if self.is_using(peer) {
            self.used = None;
            self.need_sync(peer);
        }
    }

    pub(super) fn returned(&mut self, from: Creation, held: Held) {
        self.stop_using(from);
        self.need_sync(from);
        self.returned.push(held);
    }

    /// Takes back a call that was never sent. Such calls come back in reverse order.
    pub(super) fn take_back(&mut self, held: Held) {
        self.unsent.push_front(held);
    }

    /// Returns the nodes to which a `Sync` must be sent now, if messages should go to `holder`.
    pub(super) fn poll_syncs(&mut self, holder: Option<Creation>, now: Instant) -> Vec<Creation> {
        if let Some(used) = self.used
            && Some(used) != holder
        {
            self.stop_using(used);
        }
        let has_mail = !self.queues.is_empty() || !self.returned.is_empty();
        let is_over = |node| Some(node) != holder || !has_mail;
        self.syncs
            .retain(|(node, sync)| !(matches!(sync, Sync::Closed(_)) && is_over(*node)));
        let mut due = Vec::new();
        for (node, sync) in &mut self.syncs {
            let is_due = match sync {
                Sync::Due => true,
                Sync::Sent => false,
                Sync::Closed(at) => *at <= now,
            };
            if is_due {
                *sync = Sync::Sent;
                due.push(*node);
            }
        }
        due
    }

    pub(super) fn synced(&mut self, from: Creation, is_open: bool, now: Instant) {
        let Some(index) = self
            .syncs
            .iter()
            .position(|entry| *entry == (from, Sync::Sent))
        else {
            return;
        };
        if is_open {
            self.syncs.remove(index);
        } else {
            self.syncs[index] = (from, Sync::Closed(now + RETRY_DELAY));
        }
    }

    pub(super) fn session_lost(&mut self, peer: Creation) {
        if self.is_using(peer) {
            self.used = None;
        }
        self.syncs.retain(|(node, _)| *node != peer);
        self.returning.retain(|node| *node != peer);
        self.returned.extend(self.unsent.drain(..));
    }

    /// Puts the messages that have come back before the others, once no more can come back. Returns
    /// when to ask the holder again, if it is not open yet.
    pub(super) fn merge_returned(&mut self) -> Option<Instant> {
        let closed = |(_, sync): &(Creation, Sync)| match sync {
            Sync::Closed(at) => Some(*at),
            Sync::Due | Sync::Sent => None,
        };
        if self.syncs.iter().all(|entry| closed(entry).is_some()) {
            while let Some(held) = self.returned.pop() {
                self.queue(&held).push_front(held);
            }
        }
        self.syncs.iter().filter_map(closed).min()
    }

    pub(super) fn queue(&mut self, held: &Held) -> &mut Queue {
        self.queues.entry(held.to.key.clone()).or_default()
    }

    pub(super) fn take_all(&mut self) -> Vec<Held> {
        let Self {
            returned,
            unsent,
            queues,
            ..
        } = std::mem::take(self);
        let queued = queues.into_values().flat_map(|mut queue| queue.take());
        returned.into_iter().chain(unsent).chain(queued).collect()
    }

    /// Records that a message of `sender` was sent back.
    pub(super) fn begin_returning(&mut self, sender: Creation) {
        if !self.is_returning(sender) {
            self.returning.push(sender);
        }
    }

    pub(super) fn end_returning(&mut self, sender: Creation) {
        self.returning.retain(|node| *node != sender);
    }

    pub(super) fn is_returning(&self, sender: Creation) -> bool {
        self.returning.contains(&sender)
    }

    /// Returns `true` if no message that was sent before can come back after one for `holder`.
    #[inline]
    pub(super) fn is_ready(&self, holder: Creation) -> bool {
        self.is_settled() && self.used.is_none_or(|used| used == holder)
    }

    #[inline]
    pub(super) fn is_using(&self, holder: Creation) -> bool {
        self.used == Some(holder)
    }

    /// Returns `true` if a former holder has not answered its `Sync`.
    pub(super) fn is_waiting_for_other(&self, holder: Creation) -> bool {
        self.syncs
            .iter()
            .any(|(node, sync)| *node != holder && *sync == Sync::Sent)
    }

    /// Returns `true` if messages wait, or may still come back.
    pub(super) fn has_mail(&self) -> bool {
        !self.queues.is_empty() || !self.is_settled()
    }

    /// Returns `true` if messages wait, or if casts may still come back.
    pub(super) fn has_mail_to_keep(&self) -> bool {
        let is_empty = self.queues.is_empty() && self.returned.is_empty() && self.unsent.is_empty();
        let is_confirmed = self.used.is_none() && self.syncs.is_empty();
        !is_empty || (self.has_sent_casts && !is_confirmed)
    }

    #[inline]
    pub(super) fn is_unused(&self) -> bool {
        self.used.is_none() && self.heir.is_none() && self.returning.is_empty() && !self.has_mail()
    }

    #[inline]
    fn is_settled(&self) -> bool {
        self.syncs.is_empty() && self.returned.is_empty() && self.unsent.is_empty()
    }

    fn need_sync(&mut self, peer: Creation) {
        match self.syncs.iter_mut().find(|(node, _)| *node == peer) {
            Some((_, sync @ Sync::Closed(_))) => *sync = Sync::Due,
            Some(_) => {}
            None => self.syncs.push((peer, Sync::Due)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::now;

    const A: Creation = Creation::from_bits(1);
    const B: Creation = Creation::from_bits(2);

    #[test]
    fn a_new_holder_is_only_used_after_the_old_one_has_answered_or_is_lost() {
        for is_lost in [false, true] {
            let mut route = ItemRoute::default();
            route.use_node(A);
            assert_eq!(route.poll_syncs(Some(A), now()), []);
            assert!(route.is_ready(A) && !route.is_ready(B));
            assert_eq!(route.poll_syncs(Some(B), now()), [A]);
            assert_eq!(route.poll_syncs(Some(B), now()), []);
            assert!(!route.is_ready(B));
            if is_lost {
                route.session_lost(A);
            } else {
                route.synced(A, false, now());
            }
            assert_eq!(route.poll_syncs(Some(B), now()), []);
            assert!(route.is_ready(B) && route.is_unused());
        }
    }

    #[test]
    fn a_holder_that_is_not_open_is_asked_again_while_messages_wait() {
        let mut route = ItemRoute::default();
        let now = now();
        route.use_node(A);
        route.stop_using(A);
        route.queues.insert(EncodedKey::default(), Queue::default());
        assert_eq!(route.poll_syncs(Some(A), now), [A]);
        route.synced(A, false, now);
        assert_eq!(route.poll_syncs(Some(A), now), []);
        assert_eq!(route.merge_returned(), Some(now + RETRY_DELAY));
        assert_eq!(route.poll_syncs(Some(A), now + RETRY_DELAY), [A]);
        route.synced(A, true, now);
        assert!(route.is_ready(A));
    }
}
