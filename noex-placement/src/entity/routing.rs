//! How a table delivers, sends and holds encoded messages.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use noex_core::flow::Waiting;
use noex_core::id::EntityId;
use noex_core::node::EntityTable;
use noex_core::signal::Calls;
use noex_core::{CallError, Creation, Encoded, LocalNode, Signal, Target, task};
use noex_gen_server::durable::is_durable;
use noex_gen_server::store::Store;
use noex_gen_server::unencoded::Unencoded;
use tokio::time::sleep;

use super::Entity;
use super::held::{Content, HELD_BYTES_MAX, Held};
use super::held_requests::Taken;
use super::key::SLOTS;
use super::problems::Problem;
use super::slot::Route;
use super::table::{Shard, Table};
use crate::clock::now;

/// The interval at which held messages are retried and checked for expiry.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

impl<E: Entity> Table<E> {
    /// Delivers a message locally, sends it to the node of its slot, or holds it until there is a
    /// route.
    pub(super) fn accept(
        &self,
        node: &LocalNode,
        from: Creation,
        to: &Arc<EntityId>,
        message: Encoded,
    ) -> Result<Option<Waiting>, CallError> {
        if to.slot >= SLOTS {
            return Err(CallError::NoProcess);
        }
        self.locked(to.slot, |shard| match shard.route(node, from) {
            route if route.must_wait(!shard.held.is_empty()) => {
                self.hold(node, shard, from, to, message)
            }
            Route::Node(_) => match self.pass_on(node, shard, from, to, message.clone()) {
                // Hold the message and retry it from here. If the caller had to retry, later
                // messages could overtake this one.
                Err(CallError::NoConnection { .. }) => self.hold(node, shard, from, to, message),
                sent => sent,
            },
            Route::Here | Route::Hold | Route::Refuse => {
                self.pass_on(node, shard, from, to, message)
            }
        })
    }

    /// Delivers a message to a process of this node, or sends it to another node.
    fn pass_on(
        &self,
        node: &LocalNode,
        shard: &mut Shard<E>,
        from: Creation,
        to: &Arc<EntityId>,
        message: Encoded,
    ) -> Result<Option<Waiting>, CallError> {
        match shard.route(node, from) {
            Route::Here => {
                let pid = self.find_or_add(node, shard, &to.key)?.pid();
                node.deliver(from, &Target::Process(pid), Signal::Message(message));
                Ok(None)
            }
            Route::Node(holder) => {
                if is_durable::<E>() {
                    self.check_store(node, holder)?;
                }
                let target = Target::Entity {
                    node: holder,
                    id: Arc::clone(to),
                };
                Ok(node.redirect_message(&target, message)?)
            }
            Route::Hold | Route::Refuse => Err(CallError::NoProcess),
        }
    }

    /// Fails if this node has a store for these entities, and `holder` is not known to have the
    /// same one. After [`CallError::NoConnection`], the message is held until that is known, or
    /// until the slot has another holder.
    fn check_store(&self, node: &LocalNode, holder: Creation) -> Result<(), CallError> {
        let Some(store) = node.extension::<Store>() else {
            return Ok(());
        };
        if store.refuses_entities(E::protocol()) {
            return Err(CallError::NoHost);
        }
        let is_for_entities = self.hosting.read().is_some() || store.had_states_of(E::protocol());
        let has_none =
            || store.is_silent(holder) && self.old_hosts.has_no_store(node, &store, holder);
        if is_for_entities && !store.is_used_by(node, holder) && !has_none() {
            return Err(CallError::NoConnection { sent: false });
        }
        Ok(())
    }

    fn hold(
        &self,
        node: &LocalNode,
        shard: &mut Shard<E>,
        from: Creation,
        to: &Arc<EntityId>,
        message: Encoded,
    ) -> Result<Option<Waiting>, CallError> {
        // Messages from other nodes are exempt from the limit: flow control already limits them,
        // and their senders were already told that sending succeeded.
        if self.held_bytes() >= HELD_BYTES_MAX && message.flow.account().is_none() {
            return Err(CallError::Full);
        }
        let held = Held::new(from, Arc::clone(to), message, now());
        self.count_held(node, &held);
        shard.held.push_back(held);
        Ok(None)
    }

    /// Counts a message that is about to be held, and makes sure that `check_held` is running.
    pub(crate) fn count_held(&self, node: &LocalNode, held: &Held<Unencoded<E>>) {
        self.held_bytes.fetch_add(held.size, Ordering::SeqCst);
        if !self.is_checking.swap(true, Ordering::SeqCst) {
            // The task ends by itself when no more messages are held.
            drop(task::spawn(node, self.to_arc().check_held(node.clone())));
        }
    }

    /// Counts a message that is no longer held.
    pub(crate) fn count_released(&self, held: &Held<Unencoded<E>>) {
        self.held_bytes.fetch_sub(held.size, Ordering::SeqCst);
    }

    async fn check_held(self: Arc<Self>, node: LocalNode) {
        loop {
            sleep(CHECK_INTERVAL).await;
            for slot in 0..SLOTS {
                self.locked(slot, |shard| self.flush(&node, shard));
            }
            self.is_checking.store(false, Ordering::SeqCst);
            if self.held_bytes() == 0 || self.is_checking.swap(true, Ordering::SeqCst) {
                return;
            }
        }
    }

    /// Passes on the held messages that have a route now, and fails those that have expired.
    pub(crate) fn flush(&self, node: &LocalNode, shard: &mut Shard<E>) {
        if shard.held.is_empty() {
            return;
        }
        let (now, mut taken) = (now(), Taken::new());
        for mut held in std::mem::take(&mut shard.held) {
            let stays = match held.content {
                Content::Encoded => self.flush_encoded(node, shard, &held, now),
                Content::Request(_) | Content::Encoding => {
                    self.flush_request(node, shard, &mut held, &mut taken, now)
                }
            };
            if stays {
                shard.held.push_back(held);
            } else {
                self.count_released(&held);
            }
        }
        self.finish_requests(node, shard, taken);
    }

    /// Passes on an encoded message or fails it, unless it has to wait. Returns `true` if it stays
    /// in the queue.
    fn flush_encoded(
        &self,
        node: &LocalNode,
        shard: &mut Shard<E>,
        held: &Held<Unencoded<E>>,
        now: Instant,
    ) -> bool {
        let route = shard.route(node, held.from);
        let result = if node.is_cancelled(&held.message) {
            Ok(None)
        } else if route.must_wait(!shard.held.is_empty()) {
            Err(CallError::NoHost)
        } else {
            self.pass_on(node, shard, held.from, &held.to, held.message_at(now))
        };
        match result {
            Ok(waiting) => waiting.into_iter().for_each(Waiting::detach),
            Err(error) if held.stays_after(&error, now) => return true,
            Err(error) => self.fail(node, held.message.calls(), &error),
        }
        false
    }

    /// Fails the calls in a message that is being dropped. If the message is a cast, counts it for
    /// the log.
    pub(super) fn fail(&self, node: &LocalNode, calls: Calls, error: &CallError) {
        if matches!(calls, Calls::Forwarded(_)) {
            self.count_dropped_cast(node, error);
        }
        node.fail_calls(calls, error);
    }

    pub(crate) fn count_dropped_cast(&self, node: &LocalNode, error: &CallError) {
        self.problems.count(node, Problem::dropped_cast(error));
    }
}
