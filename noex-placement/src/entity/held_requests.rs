//! The held messages of a table that are not encoded, because they may stay on this node.
//!
//! Encoding or dropping such a request runs code of the user, which must not happen under the lock
//! of a slot. A task does it. Meanwhile, the entry of the request keeps its place in the queue.

use std::mem;
use std::sync::Arc;
use std::time::Instant;

use noex_core::id::EntityId;
use noex_core::mailbox::Incoming;
use noex_core::node::EntityTable;
use noex_core::{CallError, Encoded, LocalNode, task};
use noex_gen_server::unencoded::{HoldRequests, Unencoded};

use super::Entity;
use super::held::{Content, HELD_BYTES_MAX, Held};
use super::slot::Route;
use super::table::{Shard, Table};
use crate::clock::now;

/// The requests that one pass over the queue of a slot has taken out of it.
pub(crate) struct Taken<E: Entity> {
    /// The requests that have to leave this node, with the messages to encode them into.
    leaving: Vec<(Unencoded<E>, Encoded)>,
    failed: Vec<(Unencoded<E>, CallError)>,
}

impl<E: Entity> Taken<E> {
    pub(crate) const fn new() -> Self {
        Self {
            leaving: Vec::new(),
            failed: Vec::new(),
        }
    }
}

impl<E: Entity> HoldRequests<E> for Table<E> {
    fn hold_request(
        &self,
        node: &LocalNode,
        to: &Arc<EntityId>,
        message: Encoded,
        request: Unencoded<E>,
    ) -> Result<(), Unencoded<E>> {
        if self.held_bytes() >= HELD_BYTES_MAX {
            return Err(request);
        }
        let mut held = Held::new(node.creation(), Arc::clone(to), message, now());
        held.size += request.size();
        held.content = Content::Request(request);
        self.locked(to.slot, |shard| {
            self.count_held(node, &held);
            shard.held.push_back(held);
            // The slot may have got a node since the sender has looked.
            if shard.route(node, node.creation()) != Route::Hold {
                self.flush(node, shard);
            }
        });
        Ok(())
    }
}

impl<E: Entity> Table<E> {
    /// Delivers the request of `held`, or moves it to `taken`, unless it has to wait. Returns
    /// `true` if `held` stays in the queue.
    pub(crate) fn flush_request(
        &self,
        node: &LocalNode,
        shard: &mut Shard<E>,
        held: &mut Held<Unencoded<E>>,
        taken: &mut Taken<E>,
        now: Instant,
    ) -> bool {
        let Content::Request(request) = mem::replace(&mut held.content, Content::Encoding) else {
            return true;
        };
        let error = match shard.route(node, held.from) {
            _ if request.is_cancelled(node) => CallError::Timeout,
            Route::Here => match self.find_or_add(node, shard, &held.to.key) {
                Ok(process) => {
                    let message = Incoming::Message(request.into_request());
                    process.mailbox().force_push(message);
                    return false;
                }
                Err(error) => error,
            },
            Route::Node(_) if !shard.is_encoding => {
                taken.leaving.push((request, held.message.clone()));
                return true;
            }
            Route::Node(_) | Route::Hold | Route::Refuse if held.is_expired(now) => {
                CallError::NoHost
            }
            Route::Node(_) | Route::Hold | Route::Refuse => {
                held.content = Content::Request(request);
                return true;
            }
        };
        taken.failed.push((request, error));
        false
    }

    /// Starts a task that fails and encodes the requests in `taken`.
    pub(crate) fn finish_requests(&self, node: &LocalNode, shard: &mut Shard<E>, taken: Taken<E>) {
        let Taken { leaving, failed } = taken;
        if leaving.is_empty() && failed.is_empty() {
            return;
        }
        shard.is_encoding |= !leaving.is_empty();
        let (this, own, slot) = (self.to_arc(), node.clone(), shard.number);
        // The task can be detached, because it never waits.
        drop(task::spawn(node, async move {
            for (request, error) in failed {
                if !request.is_call() {
                    this.count_dropped_cast(&own, &error);
                }
                request.fail(&error);
            }
            if !leaving.is_empty() {
                this.encode(&own, slot, leaving);
            }
        }));
    }

    /// Encodes requests, puts them into the entries that have kept their places, and sends them.
    fn encode(&self, node: &LocalNode, slot: u16, leaving: Vec<(Unencoded<E>, Encoded)>) {
        let encode = |(request, mut message): (Unencoded<E>, Encoded)| {
            let is_call = request.is_call();
            match request.encode(node, &mut message) {
                Ok(()) => return Some(message),
                Err(_told_to_the_caller) if is_call => {}
                Err(error) => self.count_dropped_cast(node, &error),
            }
            None
        };
        let messages: Vec<_> = leaving.into_iter().map(encode).collect();
        let mut messages = messages.into_iter();
        self.locked(slot, |shard| {
            for held in mem::take(&mut shard.held) {
                if !matches!(held.content, Content::Encoding) {
                    shard.held.push_back(held);
                    continue;
                }
                if let Some(message) = messages.next().expect("each request has kept its entry") {
                    let encoded = Held::new(held.from, Arc::clone(&held.to), message, held.since);
                    self.count_held(node, &encoded);
                    shard.held.push_back(encoded);
                }
                self.count_released(&held);
            }
            shard.is_encoding = false;
            self.flush(node, shard);
        });
    }
}
