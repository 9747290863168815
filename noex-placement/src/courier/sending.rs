//! What a courier does with a message at once, in the thread that sends or receives it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use noex_core::flow::Waiting;
use noex_core::id::KeyedId;
use noex_core::node::EntityCall;
use noex_core::{CallError, Creation, Encoded, LocalNode, Pid, Target};
use noex_gen_server::mail::Mail;
use tokio::time::Instant;

use super::item_route::ItemRoute;
use super::{Contact, Courier, Held, Key, Refused, SLOTS, Way};

/// The bit in the slot of a message that says that the slot's holder has forwarded it.
pub(crate) const FORWARDED: u16 = 1 << 14;

impl Courier {
    /// Sends an encoded message of this node, or holds it.
    pub(super) fn send(
        &self,
        node: &LocalNode,
        to: &Arc<KeyedId>,
        mut message: Encoded,
    ) -> Result<Option<Waiting>, CallError> {
        if to.slot >= SLOTS {
            return Err(CallError::NoProcess);
        }
        if message.remaining.is_some() {
            self.seats.before_call(self, node, to)?;
        }

        let name = self.name_of(to);
        let is_accepted = message.flow.is_accepted;
        message.flow.can_wait &= !is_accepted;
        self.with_route(to.slot, name, |route| {
            let holder = self.seats.holder(to.slot, name);
            if let Some(holder) = holder
                && holder != node.creation()
                && !route.queues.contains_key(&to.key)
                && self.can_send(node, route, holder)
            {
                route.has_sent_casts |= needs_confirmation(node, &message);
                match self.pass_on(node, to, holder, message.clone()) {
                    // If the caller had to retry, later messages could overtake this one.
                    Err(CallError::NoConnection { .. }) => {}
                    Err(CallError::Full | CallError::NoHost) if is_accepted => {}
                    sent => return sent,
                }
            }

            let mut held = Held::own(Arc::clone(to), Mail::new(message, Instant::now()));
            let waiting = match route.queues.get(&to.key) {
                Some(queue) if queue.is_out_of_credit() => held.watch_failure(),
                Some(_) | None => None,
            };
            match self.hold_in(node, route, held) {
                Ok(()) => Ok(waiting),
                Err((_, error)) => Err(error),
            }
        })
    }

    /// Delivers a message of this node if its item is here, and holds it otherwise.
    #[expect(clippy::result_large_err, reason = "the error contains the message")]
    pub(super) fn hold(
        &self,
        node: &LocalNode,
        to: &Arc<KeyedId>,
        mail: Mail,
    ) -> Result<(), (Mail, CallError)> {
        if mail.is_call()
            && let Err(error) = self.seats.before_call(self, node, to)
        {
            return Err((mail, error));
        }
        let held = Held::own(Arc::clone(to), mail);
        let hold = |route: &mut ItemRoute| self.hold_in(node, route, held);
        self.with_route(to.slot, self.name_of(to), hold)
    }

    /// Makes messages of one key that were accepted elsewhere the next messages of this node.
    pub(crate) fn adopt(&self, node: &LocalNode, earlier: impl Iterator<Item = Held>) {
        let mut earlier: Vec<Held> = earlier.collect();
        for held in &mut earlier {
            held.charge(&self.held_bytes);
        }
        let Some(to) = earlier.first().map(|held| Arc::clone(&held.to)) else {
            return;
        };
        self.with_route(to.slot, self.name_of(&to), |route| {
            route.queue(&earlier[0]).prepend(earlier.into_iter());
        });
        self.visit_soon(node, self.item_of(&to));
    }

    /// Like [`adopt`](Self::adopt), for messages that arrive one by one.
    pub(crate) fn adopt_next(&self, node: &LocalNode, mut held: Held) {
        held.charge(&self.held_bytes);
        let item = self.item_of(&held.to);
        self.with_route(item.slot, &item.key.0, |route| {
            route.queue(&held).push_passed(held);
        });
        self.visit_soon(node, item);
    }

    /// Takes out those of the messages that wait for `to` which are `wanted`.
    pub(crate) fn withdraw(
        &self,
        to: &KeyedId,
        wanted: &mut dyn FnMut(&Mail) -> bool,
    ) -> Vec<Mail> {
        self.with_route(to.slot, self.name_of(to), |route| {
            match route.queues.get_mut(&to.key) {
                Some(queue) => queue.withdraw(wanted),
                None => Vec::new(),
            }
        })
    }

    pub(super) fn take_back(&self, node: &LocalNode, call: EntityCall) {
        let to = self.id(call.to.slot & !FORWARDED, call.to.key.clone());
        if to.slot >= SLOTS {
            return node.fail_calls(
                call.message.calls(),
                &CallError::NoConnection { sent: false },
            );
        }
        let mut held = Held::new(Arc::clone(&to), Mail::new(call.message, call.since.into()));
        held.charge(&self.held_bytes);
        self.with_route(to.slot, self.name_of(&to), |route| route.take_back(held));
    }

    /// Delivers a message from the node `from`, or sends it back.
    pub(super) fn receive(
        &self,
        node: &LocalNode,
        from: Creation,
        to: &Arc<KeyedId>,
        message: Encoded,
    ) {
        if to.slot == KeyedId::TABLE_SLOT {
            return self.receive_control(node, from, message);
        }
        if to.slot & !FORWARDED >= SLOTS {
            return node.fail_calls(message.calls(), &CallError::NoProcess);
        }

        node.confirm_handles(from, &message.replies);
        let mail = Mail::new(message, Instant::now());
        if to.slot & FORWARDED != 0 {
            let to = self.id(to.slot & !FORWARDED, to.key.clone());
            return self.seats.accept_forwarded(self, node, Held::new(to, mail));
        }

        let mut held = Held::new(Arc::clone(to), mail);
        if self.is_clear(to.slot) && !node.is_draining() {
            match self
                .seats
                .accept(self, node, held)
                .map_err(|refused| *refused)
            {
                Ok(()) => return,
                Err(Refused::Failed(held, error)) => return self.fail(node, held, &error),
                Err(Refused::NotHere(refused)) => held = refused,
            }
        }

        let receive = |route: &mut ItemRoute| self.receive_in(node, route, from, held);
        if let Err(refused) = self.with_route(to.slot, self.name_of(to), receive) {
            let (held, error) = refused.into_failure();
            self.fail(node, held, &error);
        }
    }

    /// Returns `true` if the messages of a route can go to `holder`, another node.
    pub(super) fn can_send(
        &self,
        node: &LocalNode,
        route: &mut ItemRoute,
        holder: Creation,
    ) -> bool {
        if route.is_ready(holder)
            && !route.is_using(holder)
            && self.contact_or_greet(node, holder) == Contact::Open
            && !self.is_closing.load(Ordering::SeqCst)
        {
            route.use_node(holder);
        }
        route.is_ready(holder) && route.is_using(holder)
    }

    pub(super) fn pass_on(
        &self,
        node: &LocalNode,
        to: &Arc<KeyedId>,
        holder: Creation,
        mut message: Encoded,
    ) -> Result<Option<Waiting>, CallError> {
        // A session only sends messages of its own processes.
        message
            .from
            .take_if(|sender| sender.creation() != node.creation());
        self.seats.may_send(node, to, holder)?;
        let id = Arc::clone(to);
        Ok(node.redirect_message(&Target::Keyed { node: holder, id }, message)?)
    }

    /// Returns the process of `to`, if it owns children and the running process is below it.
    pub(crate) fn owner_of_sender(&self, node: &LocalNode, to: &KeyedId) -> Option<Pid> {
        node.owner_of_current_process(&|pid| self.seats.is_process_of(node, to, pid))
    }

    pub(super) fn item_of(&self, to: &KeyedId) -> Key {
        Key::new(to.slot, self.name_of(to))
    }

    #[expect(clippy::result_large_err, reason = "the error contains the message")]
    fn hold_in(
        &self,
        node: &LocalNode,
        route: &mut ItemRoute,
        mut held: Held,
    ) -> Result<(), (Mail, CallError)> {
        // The next process only starts after the caller has stopped. Only a cast can wait for that.
        if held.mail.is_call()
            && let Some(owner) = self.owner_of_sender(node, &held.to)
            && node.is_stopping_current_process(owner)
        {
            return Err((held.mail, CallError::Deadlock));
        }

        let me = node.creation();
        let to = Arc::clone(&held.to);
        match route.queues.get(&to.key) {
            Some(queue) if queue.refuses(&held) => return Err((held.mail, CallError::Full)),
            None if route.is_ready(me) && self.is_held_by(me, &to) => {
                held = match self
                    .seats
                    .accept(self, node, held)
                    .map_err(|refused| *refused)
                {
                    Ok(()) => return Ok(()),
                    Err(Refused::Failed(held, error)) => return Err((held.mail, error)),
                    Err(Refused::NotHere(held)) => held,
                };
            }
            Some(_) | None => {}
        }

        if let Err(error) = self.admit(&mut held, route.queues.get(&to.key)) {
            return Err((held.mail, error));
        }
        route.queue(&held).push(held);
        self.visit_soon(node, self.item_of(&to));
        Ok(())
    }

    fn receive_in(
        &self,
        node: &LocalNode,
        route: &mut ItemRoute,
        from: Creation,
        held: Held,
    ) -> Result<(), Box<Refused>> {
        let is_open = |to: &KeyedId| self.seats.is_open(node, to.slot, self.name_of(to));
        let held = if route.is_returning(from) {
            held
        } else if held.mail.is_call() && node.is_draining() && is_open(&held.to) {
            return Err(Box::new(Refused::Failed(held, CallError::Draining)));
        } else {
            let Err(refused) = self.seats.accept(self, node, held) else {
                return Ok(());
            };
            match *refused {
                Refused::NotHere(held) => held,
                Refused::Failed(..) => return Err(refused),
            }
        };

        route.begin_returning(from);
        self.send_mail(node, from, held, Way::Return);
        Ok(())
    }

    fn is_held_by(&self, node: Creation, to: &KeyedId) -> bool {
        self.seats.holder(to.slot, self.name_of(to)) == Some(node)
    }
}

/// Returns `true` if the message would be lost without an error, if it came back after this node
/// has left. That is not so for a wake-up, or for a call whose caller is on this node.
#[inline]
pub(super) fn needs_confirmation(node: &LocalNode, message: &Encoded) -> bool {
    match message.own_call() {
        Some(call) => call.node != node.creation(),
        None => message.protocol != Encoded::WAKE_UP_PROTOCOL,
    }
}
