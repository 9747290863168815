//! `Inbound`: an encoded message from another node, with its reply handles.

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use dashmap::DashMap;
use smallvec::SmallVec;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::deadline::WAIT_MAX;
use super::reply_to::answer_encoded;
use super::{CallError, CallTime, ReplyAddress, ReplyWatch, SkipReason, deadline_after};
use crate::codec::{self, Payload, Wire};
use crate::flow::{Account, MessageFlow};
use crate::id::{Creation, Pid};
use crate::node::LocalNode;
use crate::process::{AnyProcess, Process, Unanswered, fail_unanswered};
use crate::router::RouteError;
use crate::signal::{Encoded, Signal, Target};
use crate::sorted::SortedSet;
use crate::{TraceContext, report};

/// An encoded message from another node, with the reply handles that it contains. Dropping the
/// message fails the calls that these handles answer.
#[derive(Debug)]
pub struct Inbound {
    from: Option<Pid>,
    protocol: u64,
    /// 54 inline bytes keep `Inbound` within 120 bytes, the limit of the allocator's fast path.
    payload: Payload<54>,
    flow: MessageFlow,
    /// The parts that only calls need. `None` for a cast without reply handles or a trace. Boxed to
    /// keep `Inbound` small, which makes it faster to allocate.
    call: Option<Box<InboundCall>>,
}

#[derive(Debug)]
struct InboundCall {
    deadline: Option<Instant>,
    /// The time that a call had left when it arrived.
    timeout: Duration,
    /// The trace, and when the message arrived.
    trace: Option<Box<(TraceContext, Instant)>>,
    replies: SmallVec<[Option<RemoteReplier>; 1]>,
}

#[inline]
fn replies_of(call: &mut Option<Box<InboundCall>>) -> &mut [Option<RemoteReplier>] {
    match call {
        Some(call) => &mut call.replies,
        None => &mut [],
    }
}

impl InboundCall {
    /// Whether the message is a call, and has no handle of a call that a server has passed on.
    fn is_own(&self) -> bool {
        self.deadline.is_some() && self.replies.len() == 1
    }

    /// Fails the calls of the handles that the decoded message has not taken.
    #[cold]
    fn fail_unclaimed(&mut self, error: Option<&CallError>) {
        let error = match error {
            Some(CallError::Codec(cause)) if self.is_own() => {
                CallError::NotUnderstood(Arc::clone(cause))
            }
            Some(error) => error.clone(),
            None => CallError::ReplyDropped,
        };
        for remote in self.take_replies() {
            remote.fail(error.clone());
        }
    }

    fn take_replies(&mut self) -> impl Iterator<Item = RemoteReplier> {
        self.replies.iter_mut().filter_map(Option::take)
    }
}

impl Drop for InboundCall {
    fn drop(&mut self) {
        for remote in self.take_replies() {
            fail_unanswered(Unanswered::Remote(remote));
        }
    }
}

impl Inbound {
    /// Receives a message from the node `from`. If `payload` is set, it is used instead of the
    /// payload of `message`.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn new(
        node: &LocalNode,
        from: Creation,
        to: Option<&dyn AnyProcess>,
        message: Encoded,
        payload: Option<&[u8]>,
        now: impl FnOnce() -> Instant,
    ) -> Box<Self> {
        let to = to.map(<dyn AnyProcess>::addr);
        let open = |address: &ReplyAddress| Some(RemoteReplier::open(node, *address, to));
        let is_plain = message.remaining.is_none() && message.trace.is_none();
        let call = if is_plain && message.replies.is_empty() {
            None
        } else {
            Some(Box::new(InboundCall {
                deadline: message
                    .remaining
                    .map(|remaining| deadline_after(now(), remaining)),
                timeout: message.remaining.unwrap_or_default(),
                trace: message.trace.map(|trace| Box::new((trace, Instant::now()))),
                replies: match &*message.replies {
                    [only] => SmallVec::from_buf([open(only)]),
                    all => all.iter().map(open).collect(),
                },
            }))
        };
        node.confirm_handles(from, &message.replies);

        let mut inbound = Box::new(Self {
            from: message.from,
            protocol: message.protocol,
            payload: Payload::EMPTY,
            flow: message.flow,
            call,
        });
        match payload {
            Some(bytes) => inbound.payload.set(bytes),
            None => inbound.payload = message.payload.resize(),
        }
        inbound
    }

    /// Receives a cast without reply handles or a trace.
    #[doc(hidden)]
    #[must_use]
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub fn cast(from: Option<Pid>, protocol: u64, flow: MessageFlow, payload: &[u8]) -> Box<Self> {
        let mut inbound = Box::new(Self {
            from,
            protocol,
            payload: Payload::EMPTY,
            flow,
            call: None,
        });
        inbound.payload.set(payload);
        inbound
    }

    /// Returns `true` if the message is a call.
    #[must_use]
    #[inline]
    pub fn is_call(&self) -> bool {
        self.deadline().is_some()
    }

    /// Returns the sender, if it was a process.
    #[must_use]
    pub const fn from(&self) -> Option<Pid> {
        self.from
    }

    /// Returns the hash that identifies the type of the message.
    #[must_use]
    pub const fn protocol(&self) -> u64 {
        self.protocol
    }

    /// Returns the trace to which the message belongs, and when the message arrived.
    #[must_use]
    pub fn trace(&self) -> Option<(TraceContext, Instant)> {
        self.call.as_ref()?.trace.as_deref().cloned()
    }

    /// Returns the time at which the caller stops waiting, or `None` for a cast.
    #[must_use]
    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        self.call.as_ref()?.deadline
    }

    /// Returns the time that a call had left when it arrived, or zero for a cast.
    #[doc(hidden)]
    #[must_use]
    pub fn timeout(&self) -> Duration {
        match &self.call {
            Some(call) => call.timeout,
            None => Duration::ZERO,
        }
    }

    /// Returns the time of a call that has arrived at `node`, or `None` for a cast.
    #[doc(hidden)]
    #[must_use]
    pub fn time(&self, node: &LocalNode) -> Option<CallTime> {
        let call = self.call.as_ref()?;
        let mut repliers = call.replies.iter().flatten();
        let is_remote = repliers.any(|remote| remote.address.node != node.creation());
        let left = call.deadline?.saturating_duration_since(Instant::now());
        Some(CallTime::new(call.timeout.min(WAIT_MAX), left, is_remote))
    }

    /// Returns why the caller no longer waits at `now`, or `None` if it still waits. A cast is
    /// never skipped.
    #[must_use]
    pub fn skip_reason(&self, now: Instant) -> Option<SkipReason> {
        let call = self.call.as_ref()?;
        let deadline = call.deadline?;
        let first = call.replies.first().and_then(Option::as_ref);
        if now >= deadline {
            Some(SkipReason::Expired)
        } else if first.is_some_and(RemoteReplier::is_wanted) {
            None
        } else {
            Some(SkipReason::Cancelled)
        }
    }

    /// Decodes the message as a `T`, which takes over the reply handles.
    ///
    /// # Errors
    /// Returns [`CallError::Codec`] if the message is not a `T`. The calls that are answered by its
    /// reply handles fail with that variant too, and a call without further handles with
    /// [`CallError::NotUnderstood`].
    pub fn decode<T: Wire>(mut self) -> Result<T, CallError> {
        let decoded = codec::decode(&self.payload, replies_of(&mut self.call));
        match &decoded {
            Ok(_) => self.fail_unclaimed(None),
            Err(error) => self.fail_unclaimed(Some(error)),
        }
        decoded
    }

    /// Fails each call that still has its reply handle after the message was decoded.
    #[inline]
    fn fail_unclaimed(&mut self, error: Option<&CallError>) {
        if let Some(call) = &mut self.call
            && call.replies.iter().any(Option::is_some)
        {
            call.fail_unclaimed(error);
        }
    }

    /// Fails the calls that are answered by the reply handles in the message.
    pub fn fail(self, error: &CallError) {
        let Some(mut call) = self.call else {
            return;
        };
        let error = if call.is_own() {
            error.clone()
        } else {
            error.clone().forwarded()
        };
        for remote in call.take_replies() {
            remote.fail(error.clone());
        }
    }

    /// Answers a call without decoding it. If effects are held, so is the answer.
    #[doc(hidden)]
    pub fn answer(self, answer: Result<Bytes, CallError>) {
        if let Some(remote) = self.call.and_then(|mut call| call.take_replies().next()) {
            answer_encoded(remote, answer);
        }
    }

    /// Returns the message of `protocol` that follows the first `size` bytes of the payload.
    #[doc(hidden)]
    #[must_use]
    pub fn unwrapped(mut self, protocol: u64, size: usize) -> Self {
        let wrapped = std::mem::replace(&mut self.payload, Payload::EMPTY);
        match wrapped.parts() {
            (small, []) => self.payload.set(&small[size..]),
            _ => self.payload = Payload::from(wrapped.into_bytes().slice(size..)).resize(),
        }
        self.protocol = protocol;
        self
    }

    /// Returns the reply address if the message is a call and contains no other reply handles.
    #[doc(hidden)]
    #[must_use]
    pub fn own_call(&self) -> Option<ReplyAddress> {
        let call = self.call.as_ref()?;
        if !call.is_own() {
            return None;
        }
        Some(call.replies.first()?.as_ref()?.address)
    }

    /// Records for deadlock detection that the call is passed on to `process`.
    #[doc(hidden)]
    pub fn note_receiver<M: Send + 'static>(&self, process: &Process<M>) {
        self.note_any_receiver(process);
    }

    pub(crate) fn note_any_receiver(&self, process: &dyn AnyProcess) {
        if let Some(call) = self.own_call()
            && let Some(mut receiver) = process.node().inbound_calls().open.get_mut(&call)
        {
            *receiver = Some(process.addr());
        }
    }

    /// Records that the receiver does not owe the reply, because the caller only watches it.
    #[doc(hidden)]
    pub fn forget_receiver(&self, node: &LocalNode) {
        if let Some(call) = self.own_call()
            && let Some(mut receiver) = node.inbound_calls().open.get_mut(&call)
        {
            *receiver = None;
        }
    }

    /// Turns the message back into one that can be delivered or sent. Its calls stay unanswered.
    #[doc(hidden)]
    #[must_use]
    pub fn into_encoded(self) -> Encoded {
        let remaining = self
            .deadline()
            .map(|at| at.saturating_duration_since(Instant::now()));
        let mut replies = Vec::new();
        let mut trace = None;
        if let Some(mut call) = self.call {
            replies.extend(call.take_replies().map(RemoteReplier::into_address));
            trace = call.trace.take().map(|traced| {
                let (trace, _arrived) = *traced;
                trace
            });
        }
        let payload: Payload = self.payload.resize();
        let mut message = Encoded::new(self.from, self.protocol, remaining, replies, payload);
        message.trace = trace;
        message.flow = self.flow;
        message
    }

    /// Begins to observe the reply handle of a call.
    pub(crate) fn watch_reply(&mut self) -> ReplyWatch {
        if let Some(call) = &mut self.call
            && let Some(Some(remote)) = call.replies.first_mut()
        {
            let token = remote.watch_token.get_or_insert_default();
            return ReplyWatch::Encoded(Arc::downgrade(token));
        }
        ReplyWatch::Encoded(Weak::new())
    }

    pub(crate) const fn is_accepted(&self) -> bool {
        self.flow.is_accepted || self.flow.account().is_some()
    }

    pub(crate) const fn account(&self) -> Option<&Arc<dyn Account>> {
        self.flow.account()
    }

    /// Returns the first part of the payload.
    #[doc(hidden)]
    #[must_use]
    pub fn payload(&self) -> &[u8] {
        let (copied, shared) = self.payload.parts();
        shared.first().map_or(copied, |part| part)
    }

    pub(crate) fn size(&self) -> usize {
        self.payload.size()
    }
}

/// Answers one call from another node. Must be consumed by a reply, an error or
/// [`pass_on`](Self::pass_on).
pub(crate) struct RemoteReplier {
    node: LocalNode,
    address: ReplyAddress,
    /// The value of `InboundCalls::cancellations` when the call arrived.
    cancellations: u64,
    /// Dropping it tells a [`ReplyWatch`] that the call is answered.
    watch_token: Option<Arc<()>>,
}

impl RemoteReplier {
    fn open(node: &LocalNode, address: ReplyAddress, receiver: Option<usize>) -> Self {
        let cancellations = node.inbound_calls().open(address, receiver);
        Self {
            node: node.clone_for_thread(),
            address,
            cancellations,
            watch_token: None,
        }
    }

    pub(super) fn note_receiver(&self, pid: Pid) {
        if let Some(process) = self.node.process(pid)
            && let Some(mut receiver) = self.node.inbound_calls().open.get_mut(&self.address)
        {
            *receiver = Some(process.addr());
        }
    }

    pub(crate) fn is_wanted(&self) -> bool {
        let calls = self.node.inbound_calls();
        calls.cancellations.load(Ordering::Acquire) == self.cancellations
            || calls.open.contains_key(&self.address)
    }

    pub(crate) fn reply<R: Wire>(self, reply: &R) {
        let encoded = codec::encode(&self.node, self.address.node, reply);
        self.send_reply(encoded);
    }

    #[inline]
    fn send_reply(self, encoded: Result<(Payload, Vec<ReplyAddress>), CallError>) {
        let call = self.address.call;
        match encoded {
            Ok((body, handles)) if handles.is_empty() => self.answer(Signal::Reply { call, body }),
            Ok((_, handles)) => {
                let error = CallError::Codec("a reply can't contain a reply handle".into());
                for handle in handles {
                    self.node.fail_call(handle, error.clone());
                }
                self.fail(error);
            }
            Err(CallError::TooLarge { size, limit }) => {
                let error = self.report_too_large(size, limit);
                self.fail(error);
            }
            Err(error) => {
                report!(
                    warn, EventKind::BadMessage, %error, "reply can't be encoded: failing the call"
                );
                self.answer(Signal::CallFailed { call, error });
            }
        }
    }

    pub(super) fn reply_encoded(self, body: &[u8]) {
        let call = self.address.call;
        let body = Payload::copy_from_slice(body);
        self.answer(Signal::Reply { call, body });
    }

    pub(crate) const fn address(&self) -> ReplyAddress {
        self.address
    }

    pub(crate) fn fail(self, error: CallError) {
        let call = self.address.call;
        self.answer(Signal::CallFailed { call, error });
    }

    fn answer(self, signal: Signal) {
        self.node.inbound_calls().close(self.address);
        let node = self.address.node;
        match self.node.send(&Target::Node(node), signal) {
            Ok(()) => {}
            Err(RouteError::TooLarge { size, limit }) => {
                let error = self.report_too_large(size, limit);
                self.node.fail_call(self.address, error);
            }
            Err(RouteError::Full) => {
                crate::debug!(%node, "too many replies queued: failing the call");
                self.node.fail_call(self.address, CallError::ReplyQueueFull);
            }
            Err(error @ RouteError::NoConnection) => {
                crate::debug!(%node, %error, "reply dropped: it can't be sent");
            }
        }
    }

    /// Logs a reply that is over the limit, and returns the error of its call.
    #[cold]
    fn report_too_large(&self, size: usize, limit: usize) -> CallError {
        let node = self.address.node;
        report!(
            warn, EventKind::LimitReached,
            %node, size, limit, "reply too large: failing the call"
        );
        CallError::reply_too_large(size, limit)
    }

    fn into_address(self) -> ReplyAddress {
        self.node.inbound_calls().close(self.address);
        self.address
    }

    /// Gives up the handle because it is being forwarded to the node `to`, and returns the address
    /// of the call. Notifies the caller's node, so that the call fails if `to` is lost.
    pub(crate) fn pass_on(self, to: Creation) -> ReplyAddress {
        self.node.inbound_calls().close(self.address);
        self.node.watch_handle(self.address, to);
        let moved = Signal::CallMoved {
            call: self.address.call,
            to,
        };
        if let Err(error) = self.node.send(&Target::Node(self.address.node), moved) {
            let node = self.address.node;
            crate::debug!(
                %node, %error,
                "failed to notify the caller's node that a reply handle moved: the call fails when \
                 that node notices that the connection is lost"
            );
        }
        self.address
    }
}

impl fmt::Debug for RemoteReplier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RemoteReplier").field(&self.address).finish()
    }
}

/// The calls from other nodes that this node has not answered yet.
#[derive(Debug, Default)]
pub(crate) struct InboundCalls {
    /// Each call has the address of the process that has received it, for deadlock detection.
    open: DashMap<ReplyAddress, Option<usize>, foldhash::fast::RandomState>,
    /// Counts cancellations. If the count has not changed since a call arrived, the call is still
    /// open, which saves a lookup in `open`.
    cancellations: AtomicU64,
    closed: Notify,
    /// Whether `closed` was ever awaited. If not, `close` skips the notification, which would take
    /// a lock.
    is_awaited: AtomicBool,
}

impl InboundCalls {
    /// Adds a call, and returns the number of cancellations so far.
    fn open(&self, address: ReplyAddress, receiver: Option<usize>) -> u64 {
        let cancellations = self.cancellations.load(Ordering::Acquire);
        self.open.insert(address, receiver);
        cancellations
    }

    fn close(&self, address: ReplyAddress) {
        self.open.remove(&address);
        // `Relaxed` is enough. `drained` sets `is_awaited` before it looks at `open`. If it saw
        // this call there, the locks inside `open` make that write visible here.
        if self.is_awaited.load(Ordering::Relaxed) {
            self.closed.notify_waiters();
        }
    }

    /// Removes a call, because its caller no longer waits. A process may still have the reply
    /// handle.
    pub(crate) fn cancel(&self, address: ReplyAddress) {
        if self.open.remove(&address).is_some() {
            self.cancellations.fetch_add(1, Ordering::Release);
            self.closed.notify_waiters();
        }
    }

    /// Removes all calls from the node `lost`: they failed when the connection broke.
    pub(crate) fn disconnect(&self, lost: Creation) {
        self.open.retain(|address, _| address.node != lost);
        self.cancellations.fetch_add(1, Ordering::Release);
        self.closed.notify_waiters();
    }

    /// Adds the nodes of the callers to `nodes`.
    pub(crate) fn callers(&self, nodes: &mut SortedSet<Creation>) {
        nodes.extend(self.open.iter().map(|open| open.key().node));
    }

    /// Returns the address of the process that has an open call.
    pub(super) fn receiver(&self, call: ReplyAddress) -> Option<usize> {
        *self.open.get(&call)?
    }

    /// Returns the open calls, each with the address of the process that has it.
    pub(super) fn receivers(&self) -> Vec<(ReplyAddress, usize)> {
        let mut receivers = Vec::new();
        for open in &self.open {
            if let Some(receiver) = *open.value() {
                receivers.push((*open.key(), receiver));
            }
        }
        receivers
    }

    /// Returns the addresses of the processes that have calls from other nodes than `own`.
    pub(super) fn receivers_of_others(&self, own: Creation) -> SortedSet<usize> {
        self.open
            .iter()
            .filter(|open| open.key().node != own)
            .filter_map(|open| *open.value())
            .collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    /// Waits until no call is open.
    pub(crate) async fn drained(&self) {
        self.is_awaited.store(true, Ordering::Relaxed);
        loop {
            let closed = self.closed.notified();
            if self.open.is_empty() {
                return;
            }
            closed.await;
        }
    }
}
