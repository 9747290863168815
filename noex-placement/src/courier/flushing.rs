//! How the worker empties the queues of a route.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::time::Instant;

use noex_core::id::EncodedKey;
use noex_core::{CallError, Creation, Encoded, LocalNode};

use super::item_route::ItemRoute;
use super::sending::needs_confirmation;
use super::{
    Contact, Control, Courier, Failed, Held, Key, Problem, Queue, RETRY_DELAY, Refused, Sent, Way,
};
use crate::clock::{earliest, now};

/// What is left to do after the lock of a route is released.
#[derive(Default)]
struct Flush {
    failed: Failed,
    unencoded: Vec<(EncodedKey, VecDeque<Held>)>,
    /// The messages that this stopping node passes to another one.
    passed: Vec<(Creation, EncodedKey, VecDeque<Held>)>,
    next: Option<Instant>,
}

impl Flush {
    fn retry_at(&mut self, at: Option<Instant>) {
        self.next = earliest(self.next, at);
    }
}

impl Courier {
    /// Does the work that is due for an item. Returns when to visit it again.
    pub(super) fn visit(&self, node: &LocalNode, item: &Key) -> Option<Instant> {
        let mut flush = Flush {
            next: self.seats.visit(self, node, item.slot),
            ..Flush::default()
        };
        // Not `is_clear`, which is only updated after a sender has asked for this visit.
        if self.shards[usize::from(item.slot)].routes.lock().is_empty() {
            return flush.next;
        }

        let slot = item.slot;
        let name = &*item.key.0;
        self.with_route(slot, name, |route| {
            self.flush(node, item, route, &mut flush);
            route.queues.retain(|_, queue| !queue.is_empty());
        });

        for (held, error) in flush.failed {
            self.fail(node, held, &error);
        }
        for (peer, key, items) in flush.passed {
            for held in items {
                self.send_mail(node, peer, held, Way::Pass);
            }
            flush.unencoded.push((key, VecDeque::new()));
        }
        for (key, items) in flush.unencoded {
            let items = self.encode_all(node, items, node.borrow_router().message_size_max());
            self.with_route(slot, name, |route| {
                route.queues.entry(key).or_default().give_back(items);
            });
            self.visit_soon(node, item.clone());
        }
        flush.next
    }

    /// Encodes a request. If that fails, fails the request. This runs code of the user.
    pub(crate) fn encode(&self, node: &LocalNode, held: Held, limit: usize) -> Option<Held> {
        let is_call = held.mail.is_call();
        match held.encode(node, limit) {
            Ok(held) => return Some(held),
            Err(_told_to_the_caller) if is_call => {}
            Err(error) => self.count(node, Problem::dropped_cast(&error)),
        }
        None
    }

    pub(crate) fn encode_all(
        &self,
        node: &LocalNode,
        items: VecDeque<Held>,
        limit: usize,
    ) -> VecDeque<Held> {
        items
            .into_iter()
            .filter_map(|held| self.encode(node, held, limit))
            .collect()
    }

    fn flush(&self, node: &LocalNode, item: &Key, route: &mut ItemRoute, flush: &mut Flush) {
        let now = now();
        let me = node.creation();
        let holder = self.seats.holder(item.slot, &item.key.0);
        let passes = self.is_closing.load(Ordering::SeqCst);
        let destination = if passes { None } else { holder };

        for peer in route.poll_syncs(destination, now) {
            if self.channels.lock().is_current(peer) {
                self.send_control(node, peer, &Control::Sync(item.clone()));
            } else {
                route.synced(peer, true, now);
            }
        }

        flush.retry_at(route.merge_returned());
        if passes {
            route.queues.values_mut().for_each(Queue::drop_wake_ups);
            route.queues.retain(|_, queue| !queue.is_empty());
        }

        let lacks_connection = self.lacks_connection(node, item, route, holder);
        let is_sending = holder.is_some_and(|holder| route.is_using(holder));
        for queue in route.queues.values_mut() {
            let cause = if lacks_connection {
                CallError::NoConnection { sent: false }
            } else if is_sending && queue.is_out_of_credit() {
                CallError::Full
            } else {
                self.expiry_error()
            };
            let sweep_at = queue.sweep(node, now, &cause, &mut flush.failed);
            flush.retry_at(sweep_at);
        }

        if route.queues.is_empty() || !route.is_ready(holder.unwrap_or(me)) {
            return;
        }
        match holder {
            Some(holder) if holder == me => {
                for queue in route.queues.values_mut() {
                    self.deliver_queue(node, queue, flush);
                }
            }
            _ if passes => self.pass_queues(node, route, holder, flush),
            Some(holder) if self.can_send(node, route, holder) => {
                self.send_queues(node, route, holder, flush);
            }
            Some(_) => flush.retry_at(Some(now + RETRY_DELAY)),
            None => {
                if self.seats.refuses_calls(&item.key.0) {
                    for queue in route.queues.values_mut() {
                        queue.refuse_calls(&mut flush.failed);
                    }
                }
                if let Err(error) = self.seats.await_holder(self, node, item) {
                    let all = route.queues.values_mut().flat_map(Queue::take);
                    flush.failed.extend(all.map(|held| (held, error.clone())));
                }
            }
        }
    }

    /// Returns `true` if the messages of a route wait because another node does not answer.
    fn lacks_connection(
        &self,
        node: &LocalNode,
        item: &Key,
        route: &ItemRoute,
        holder: Option<Creation>,
    ) -> bool {
        match holder {
            _ if route.queues.is_empty() => false,
            None => self.seats.has_lost_holder(node, item),
            Some(holder) if !route.is_ready(holder) => route.is_waiting_for_other(holder),
            Some(holder) => {
                let contact = self.channels.lock().contact(holder);
                holder != node.creation() && matches!(contact, Contact::Unknown | Contact::Greeting)
            }
        }
    }

    fn deliver_queue(&self, node: &LocalNode, queue: &mut Queue, flush: &mut Flush) {
        while let Some(held) = queue.pop() {
            if held.mail.is_cancelled(node) {
                flush.failed.push((held, CallError::Timeout));
                continue;
            }
            match self
                .seats
                .accept(self, node, held)
                .map_err(|refused| *refused)
            {
                Ok(()) => {}
                Err(Refused::Failed(held, error)) => flush.failed.push((held, error)),
                Err(Refused::NotHere(held)) => {
                    queue.push_front(held);
                    return flush.retry_at(Some(now() + RETRY_DELAY));
                }
            }
        }
    }

    fn send_queues(
        &self,
        node: &LocalNode,
        route: &mut ItemRoute,
        holder: Creation,
        flush: &mut Flush,
    ) {
        for (key, queue) in &mut route.queues {
            let send = |held: &Held, message: Encoded| {
                route.has_sent_casts |= needs_confirmation(node, &message);
                self.pass_on(node, &held.to, holder, message).map(drop)
            };
            match queue.send(node, now(), &mut flush.failed, send) {
                Sent::All => {}
                Sent::UpToUnencoded => flush.unencoded.push((key.clone(), queue.lend())),
                Sent::Blocked(delay) => flush.retry_at(Some(now() + delay)),
            }
        }
    }

    /// Passes the messages of this stopping node to their holder, or else to a caretaker.
    fn pass_queues(
        &self,
        node: &LocalNode,
        route: &mut ItemRoute,
        holder: Option<Creation>,
        flush: &mut Flush,
    ) {
        // Messages must follow the earlier ones, which can also be with a caretaker.
        let is_open = |peer: &Creation| self.contact_or_greet(node, *peer) == Contact::Open;
        if !route.heir.as_ref().is_some_and(is_open) {
            route.heir = self.caretaker(node).or(holder).filter(is_open);
        }

        for (key, queue) in &mut route.queues {
            let has_same_store = |held: &Held| {
                holder.is_none_or(|holder| self.seats.may_send(node, &held.to, holder).is_ok())
            };
            if queue.first().is_some_and(has_same_store)
                && let Some(heir) = route.heir
            {
                flush.passed.push((heir, key.clone(), queue.lend()));
            } else {
                flush.retry_at(Some(now() + RETRY_DELAY));
            }
        }
    }
}
