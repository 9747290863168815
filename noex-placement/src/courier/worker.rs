//! The worker of a courier: a task that handles control messages and empties the queues. It only
//! exists while there is work.

use std::collections::VecDeque;
use std::mem;
use std::sync::Arc;
use std::time::Instant;

use noex_core::codec::decode_value;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::yielding::Slices;
use noex_core::{Creation, Encoded, LocalNode, report, task};
use noex_gen_server::mail::Mail;
use tokio::task::coop::consume_budget;
use tokio::time::timeout_at;

use super::item_route::ItemRoute;
use super::queue::CREDIT_DELAY;
use super::{Answer, Contact, Control, Courier, Held, Key, Request, Way};
use crate::clock::{earliest, now};

/// What the worker has to do.
#[derive(Default)]
pub(super) struct Work {
    events: VecDeque<Event>,
    /// The items to visit.
    due: SortedSet<Key>,
    /// Whether the items that wait for a time are visited now.
    retries_now: bool,
    is_running: bool,
    /// Whether work was added since the worker last looked.
    is_woken: bool,
}

pub(super) enum Event {
    /// A chunk of control messages. Its flow control credit limits the number of such events.
    Received(Creation, Box<Encoded>),
    SessionLost(Creation),
}

impl Courier {
    /// Makes the worker look at the route and the keys of an item.
    pub(crate) fn visit_soon(&self, node: &LocalNode, item: Key) {
        self.add_work(node, |work| work.due.extend([item]));
    }

    /// Called after the holder of a slot has changed. Waits for the messages that are being sent to
    /// the previous one.
    pub(crate) fn holder_changed(&self, node: &LocalNode, slot: u16) {
        if !self.shards[usize::from(slot)].routes.lock().is_empty() {
            self.visit_soon(node, Key::slot(slot));
        }
    }

    pub(super) fn retry_now(&self, node: &LocalNode) {
        self.add_work(node, |work| work.retries_now = true);
    }

    pub(super) fn add_event(&self, node: &LocalNode, event: Event) {
        self.add_work(node, |work| work.events.push_back(event));
    }

    pub(super) fn wake(&self, node: &LocalNode) {
        self.add_work(node, |_| {});
    }

    /// Calls `change` with each route, and visits those for which it returns `true`.
    pub(super) fn change_routes(&self, node: &LocalNode, change: impl Fn(&mut ItemRoute) -> bool) {
        for (slot, shard) in (0..).zip(&self.shards) {
            let mut routes = shard.routes.lock();
            for (name, route) in routes.iter_mut() {
                if change(route) {
                    self.visit_soon(node, Key::new(slot, &name.0));
                }
            }
        }
    }

    fn add_work(&self, node: &LocalNode, add: impl FnOnce(&mut Work)) {
        if self.is_abandoned() {
            return;
        }
        let mut work = self.work.lock();
        add(&mut work);
        let was_woken = mem::replace(&mut work.is_woken, true);
        let was_running = mem::replace(&mut work.is_running, true);
        drop(work);
        if !was_running {
            drop(task::spawn_vital(
                node,
                "courier",
                self.to_arc().run(node.clone()),
            ));
        } else if !was_woken {
            self.has_work.notify_one();
        }
    }

    async fn run(self: Arc<Self>, node: LocalNode) {
        let mut later = SortedMap::<Key, Instant>::new();
        let mut next: Option<Instant> = None;
        while !self.is_abandoned() {
            let (events, retries_now) = {
                let mut work = self.work.lock();
                work.is_woken = false;
                (
                    mem::take(&mut work.events),
                    mem::take(&mut work.retries_now),
                )
            };
            for event in events {
                self.handle_event(&node, event);
                consume_budget().await;
            }

            let mut due = mem::take(&mut self.work.lock().due);
            let began = now();
            if retries_now || next.is_some_and(|at| at <= began) {
                let expired = later.extract_if(.., |_, at| retries_now || *at <= began);
                due.extend(expired.map(|(item, _)| item));
                next = later.values().copied().min();
            }

            let mut slices = Slices::new(began.into());
            for item in due {
                match self.visit(&node, &item) {
                    Some(at) => {
                        next = earliest(next, Some(at));
                        later.insert(item, at);
                    }
                    None => {
                        later.remove(&item);
                    }
                }
                self.send_chunks(&node);
                consume_budget().await;
                // A visit can wake all entities of a slot. A stopping node has no time to spare.
                if !node.is_draining() {
                    slices.yield_if_over().await;
                }
            }
            if later.is_empty() {
                next = None;
            }

            let mut until = next;
            if self.send_chunks(&node) {
                until = earliest(next, Some(now() + CREDIT_DELAY));
            }
            if !self.wait(until).await {
                return;
            }
        }
    }

    /// Waits for more work. Returns `false` if the worker has to end, because there is none.
    async fn wait(&self, until: Option<Instant>) -> bool {
        consume_budget().await;
        let until = {
            let mut work = self.work.lock();
            work.is_running = work.is_woken || until.is_some();
            match until {
                Some(until) if !work.is_woken => until,
                _ => return work.is_running,
            }
        };
        let _is_due = timeout_at(until.into(), self.has_work.notified()).await;
        true
    }

    fn handle_event(&self, node: &LocalNode, event: Event) {
        let (from, chunk) = match event {
            Event::Received(from, chunk) => (from, chunk),
            Event::SessionLost(peer) => return self.forget(node, peer),
        };
        let bytes = chunk.payload.clone().into_bytes();
        let messages = self.channels.lock().current(from).receive(&bytes);
        for message in messages {
            match decode_value(&message) {
                Ok(control) => self.handle_control(node, from, control),
                Err(error) => report!(
                    warn, EventKind::IncompatibleNode,
                    entity = self.name, node = %from, %error,
                    "message about entities dropped: it can't be decoded; check that both nodes use \
                     compatible versions of noex"
                ),
            }
        }
    }

    fn forget(&self, node: &LocalNode, peer: Creation) {
        if node.node_of(peer).is_none() {
            self.channels.lock().remove(peer);
        }
        self.change_routes(node, |route| {
            let had_mail = route.has_mail();
            route.session_lost(peer);
            had_mail || route.is_unused()
        });
        self.seats.session_lost(self, node, peer);
    }

    fn handle_control(&self, node: &LocalNode, from: Creation, control: Control) {
        match control {
            Control::Mail(Key { slot, key }, carried, way) => {
                node.confirm_handles(from, &carried.replies);
                let mut message = carried.into_message(node.creation());
                self.baggage.lock().keep(&mut message.trace);
                let mail = Mail::new(message, now().into());
                self.handle_mail(node, from, Held::new(self.id(slot, key), mail), way);
            }
            Control::Sync(item) => {
                self.with_route(item.slot, &item.key.0, |route| route.end_returning(from));
                let is_open = self.seats.is_open(node, item.slot, &item.key.0);
                self.send_control(node, from, &Control::Synced { item, is_open });
            }
            Control::Synced { item, is_open } => {
                self.with_route(item.slot, &item.key.0, |route| {
                    route.synced(from, is_open, now());
                });
                self.visit_soon(node, item);
            }
            Control::Request(id, request) => {
                let answer = self.answer(node, from, request);
                self.send_control(node, from, &Control::Answer(id, answer));
            }
            Control::Answer(id, answer) => {
                let asker = self.channels.lock().current(from).requests.remove(&id);
                if let Some(asker) = asker {
                    let _asker_may_have_ended = asker.send(answer);
                }
            }
            Control::Keys(message) => self.seats.handle(self, node, from, message),
        }
    }

    fn handle_mail(&self, node: &LocalNode, from: Creation, mut held: Held, way: Way) {
        match way {
            Way::Forward => return self.seats.accept_forwarded(self, node, held),
            Way::Mailbox => return self.seats.accept_earlier(self, node, from, held),
            Way::Pass => return self.adopt_next(node, held),
            Way::Return => held.charge(&self.held_bytes),
        }
        let item = self.item_of(&held.to);
        self.with_route(item.slot, &item.key.0, |route| route.returned(from, held));
        self.visit_soon(node, item);
    }

    fn answer(&self, node: &LocalNode, from: Creation, request: Request) -> Answer {
        match request {
            Request::Flush => Answer::Yes,
            Request::Close => {
                self.channels.lock().current(from).contact = Contact::Closed;
                self.change_routes(node, |route| {
                    let is_using = route.is_using(from);
                    route.stop_using(from);
                    is_using
                });
                Answer::Yes
            }
            Request::TakeCare if node.is_draining() || self.is_overloaded() => Answer::No,
            Request::TakeCare => {
                self.expect_mail();
                Answer::Yes
            }
            Request::Take(key) => match self.seats.take(&key) {
                Some(parcel) => Answer::Taken(parcel),
                None => Answer::No,
            },
            Request::Residents(slots) => {
                let deposits = self.closing.lock().confirmed_deposits();
                if let Some(keys) = self.seats.residents(&slots, from)
                    && let Some(deposits) = deposits
                {
                    Answer::Residents { keys, deposits }
                } else {
                    Answer::No
                }
            }
        }
    }
}
