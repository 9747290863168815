//! How a courier meets those of other nodes, and sends them control messages.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use noex_core::call::ReplyFuture;
use noex_core::codec::{encode, encode_value};
use noex_core::flow::Order;
use noex_core::id::{EncodedKey, KeyedId};
use noex_core::{CallError, Creation, Encoded, LocalNode, RouteError, Signal, Target, task};
use tokio::time::sleep;

use super::channel::{CONTROL_SIZE_MAX, Channel, Credit};
use super::queue::CREDIT_DELAY;
use super::worker::Event;
use super::{Answer, Carried, Contact, Control, Courier, Held, Key, Request, Way};

/// The maximum size of a chunk of control messages. A session writes it in one piece.
const CHUNK_SIZE_MAX: usize = 30 << 10;

impl Courier {
    /// Returns the contact with `peer`. If it is unknown, begins to find out.
    pub(crate) fn contact_or_greet(&self, node: &LocalNode, peer: Creation) -> Contact {
        let mut channels = self.channels.lock();
        let contact = channels.contact(peer);
        if contact != Contact::Unknown || node.node_of(peer).is_none() {
            return contact;
        }
        channels.peers.entry(peer).or_default().contact = Contact::Greeting;
        drop(channels);
        let this = self.to_arc();
        let own = node.clone();
        // The task ends with the answer or with the session.
        drop(task::spawn_vital(node, "courier", async move {
            if this.contact(&own, peer).await != Contact::Unknown {
                this.retry_now(&own);
            }
        }));
        Contact::Greeting
    }

    /// Returns the contact with `peer`. It is unknown if that node can't be reached, or does not
    /// use these entities.
    pub(crate) async fn contact(&self, node: &LocalNode, peer: Creation) -> Contact {
        let known = self.channels.lock().contact(peer);
        if !matches!(known, Contact::Unknown | Contact::Greeting) {
            return known;
        }

        let contact = loop {
            match self.say_hello(node, peer).await {
                Ok(true) => break Contact::Open,
                Ok(false) => break Contact::Closed,
                Err(CallError::Full) => sleep(CREDIT_DELAY).await,
                Err(_) => break Contact::Unknown,
            }
        };

        let mut channels = self.channels.lock();
        if node.node_of(peer).is_none() {
            return Contact::Unknown;
        }
        let channel = match contact {
            Contact::Open | Contact::Closed => channels.current(peer),
            _ => channels.peers.entry(peer).or_default(),
        };
        if matches!(channel.contact, Contact::Unknown | Contact::Greeting) {
            channel.contact = contact;
        }
        channel.contact
    }

    /// Returns `true` if `peer` has gone down recently.
    pub(crate) fn was_lost(&self, peer: Creation) -> bool {
        self.channels.lock().lost.contains(&peer)
    }

    /// Asks a node that has a courier. Returns `None` if the session is lost first.
    pub(crate) fn request(
        &self,
        node: &LocalNode,
        peer: Creation,
        request: Request,
    ) -> impl Future<Output = Option<Answer>> + Send + use<> {
        let (id, answer) = self.channels.lock().open_request(peer);
        self.send_control(node, peer, &Control::Request(id, request));
        async { answer.await.ok() }
    }

    /// Queues a message for a node that has a courier.
    pub(crate) fn send_control(&self, node: &LocalNode, peer: Creation, control: &Control) {
        self.push_control(node, peer, control, None);
    }

    /// Queues a call or a cast as a control message. If it is not encoded, this runs code of the
    /// user.
    pub(crate) fn send_mail(&self, node: &LocalNode, peer: Creation, held: Held, way: Way) {
        let Some(Held { to, mail, .. }) = self.encode(node, held, CONTROL_SIZE_MAX) else {
            return;
        };
        let mut message = mail.into_message();
        let without_credit = message.flow.clone();
        let flow = std::mem::replace(&mut message.flow, without_credit);
        node.pass_handles(&message.replies, peer);
        let baggage = match &mut message.trace {
            Some(trace) => self.baggage.lock().charge(trace),
            None => None,
        };
        let control = Control::Mail(Key::of(&to), Carried::new(message), way);
        let credit = Credit {
            _flow: flow,
            _baggage: baggage,
        };
        self.push_control(node, peer, &control, Some(credit));
    }

    /// Handles a greeting, or leaves a chunk of control messages to the worker.
    pub(super) fn receive_control(&self, node: &LocalNode, from: Creation, message: Encoded) {
        let Some(hello) = message.own_call() else {
            return self.add_event(node, Event::Received(from, Box::new(message)));
        };
        let mut channels = self.channels.lock();
        let is_open = !channels.is_closed;
        let channel = channels.current(from);
        if channel.contact != Contact::Closed {
            channel.contact = Contact::Open;
        }
        drop(channels);
        let body = encode_value(&is_open)
            .expect("plain data can be encoded")
            .into();
        let to = Target::Node(hello.node);
        let call = hello.call;
        if node.send(&to, Signal::Reply { call, body }).is_err() {
            node.fail_call(hello, CallError::Full);
        }
    }

    pub(super) fn session_lost(&self, node: &LocalNode, peer: Creation) {
        self.channels.lock().session_lost(peer);
        self.add_event(node, Event::SessionLost(peer));
    }

    /// Passes queued control messages to the sessions. Returns `true` if some still wait.
    pub(super) fn send_chunks(&self, node: &LocalNode) -> bool {
        let peers = self.channels.lock().sending.clone();
        for peer in peers {
            let mut channels = self.channels.lock();
            match self.send_chunks_to(node, peer, channels.current(peer)) {
                Ok(()) => {
                    channels.sending.remove(&peer);
                }
                Err(_) if node.node_of(peer).is_some() => {}
                Err(_) => {
                    drop(channels);
                    self.session_lost(node, peer);
                }
            }
        }
        !self.channels.lock().sending.is_empty()
    }

    fn send_chunks_to(
        &self,
        node: &LocalNode,
        peer: Creation,
        channel: &mut Channel,
    ) -> Result<(), RouteError> {
        let router = node.router();
        let to = self.table_on(peer);
        let size = (router.message_size_max() / 2).clamp(1, CHUNK_SIZE_MAX);
        while let Some(chunk) = channel.next_chunk(size) {
            let size = chunk.len();
            let mut message = Encoded::new(None, 0, None, Vec::new(), Bytes::from(chunk));
            message.flow.order = Order::Confirmation;
            router.route_message(&to, message)?;
            channel.chunk_sent(size);
        }
        Ok(())
    }

    fn push_control(
        &self,
        node: &LocalNode,
        peer: Creation,
        control: &Control,
        credit: Option<Credit>,
    ) {
        let bytes = encode_value(control).expect("plain data can be encoded");
        let mut channels = self.channels.lock();
        if matches!(control, Control::Mail(..) | Control::Keys(_)) {
            channels.activity += 1;
        }
        if control.has_data() {
            channels.push_data(peer, bytes, credit);
        } else {
            channels.push(peer, bytes, credit);
        }
        drop(channels);
        self.wake(node);
    }

    /// Makes `peer` remember this node. Returns `false` if `peer` is about to leave.
    async fn say_hello(&self, node: &LocalNode, peer: Creation) -> Result<bool, CallError> {
        let waker = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
        let (reply, reply_to, _guard) = ReplyFuture::<bool>::new(node, Duration::MAX, &waker);
        let (payload, replies) = encode(node, peer, &reply_to)?;
        let hello = Encoded::new(None, 0, Some(HELLO_TIMEOUT), replies, payload);
        node.send_message(&self.table_on(peer), hello)?;
        reply.await
    }

    fn table_on(&self, peer: Creation) -> Target {
        let id: Arc<KeyedId> = self.id(KeyedId::TABLE_SLOT, EncodedKey::default());
        Target::Keyed { node: peer, id }
    }
}

/// The time-out on the wire, which only marks a greeting as a call. The sender waits without one.
const HELLO_TIMEOUT: Duration = Duration::from_mins(1);
