//! Calls between nodes.
//!
//! If a node forwards a reply handle and then leaves gracefully, the handle is *adrift*. Usually
//! its confirmation is on the way. But a node that has run out of its shutdown time leaves without
//! sending the rest of its queues, and the caller's node can't tell the two cases apart. It
//! therefore probes the receiver three times, each after a pause of a second, and then fails the
//! calls that are still unconfirmed. A receiver reads from a node that has left for at most 1.5 s.
//!
//! A probe is a monitor on a pid that does not exist, so it needs no message type of its own. The
//! answer uses the same stream of the lane as the confirmations, so a slow lane or a paused
//! receiver delays the decision instead of failing the call.
//!
//! The probe does not wait for the receiver's courier or host, which confirm the handles. A node
//! that stops in time waits for them itself. If it has run out of time, and they are still 3 s
//! behind after it has left, its calls fail although they have arrived.

use std::time::Duration;

use tokio::time::sleep;

use crate::TraceContext;
use crate::call::{
    Answer, CallError, LocalReplier, ReplyAddress, ReplyHandleOwner, Step, StepOutcome,
};
use crate::flow::Waiting;
use crate::id::{CallRef, Creation, Pid};
use crate::node::{LocalNode, WeakNode};
use crate::router::RouteError;
use crate::signal::{Calls, Encoded, Signal, Target};

/// How often the receiver of a forwarded reply handle is probed after the forwarding node has left.
/// If the receiver has not confirmed the handle by then, the call fails. The pauses add up to more
/// than the time for which a node reads from a peer that has left.
const ARRIVAL_PROBES: usize = 3;
const ARRIVAL_PROBE_PAUSE: Duration = Duration::from_secs(1);

impl LocalNode {
    /// Sends a call or cast to a process, usually one of another node.
    ///
    /// # Errors
    /// [`CallError::NoProcess`] if the node of the process has restarted, otherwise the error that
    /// corresponds to the [`RouteError`]. The calls that are answered by the
    /// reply handles in the message fail with the same error.
    #[doc(hidden)]
    #[inline]
    pub fn send_message(&self, target: &Target, message: Encoded) -> Result<(), CallError> {
        self.send_or_wait(target, message).map(drop)
    }

    /// Like [`send_message`](Self::send_message). If there is no room and the message [can
    /// wait](Encoded::flow), it is sent later. See [`Waiting`] for how it is withdrawn.
    ///
    /// # Errors
    /// The same as [`send_message`](Self::send_message).
    #[doc(hidden)]
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub fn send_or_wait(
        &self,
        target: &Target,
        mut message: Encoded,
    ) -> Result<Option<Waiting>, CallError> {
        if message.remaining.is_some() {
            message.trace = TraceContext::current();
        }

        let calls = message.calls();
        let sent = match self.keyed_table_of(target) {
            Some((table, id)) => table.send(self, id, message),
            None => match self.route_message(target, message) {
                Err(_) if self.is_superseded(target.creation()) => Err(CallError::NoProcess),
                Err(error) => Err(error.into()),
                Ok(waiting) => {
                    if let Calls::Forwarded(calls) = &calls
                        && !calls.is_empty()
                    {
                        self.cancel_given_up(calls, target.creation());
                    }
                    return Ok(waiting);
                }
            },
        };
        if let Err(error) = &sent {
            self.fail_calls(calls, error);
        }
        sent
    }

    /// Sends the node `to` a cancellation for each of these calls that a caller on this node has
    /// already given up. Call it after the reply handles were sent: `to` ignores a cancellation
    /// that arrives before its handle.
    #[cold]
    fn cancel_given_up(&self, calls: &[ReplyAddress], to: Creation) {
        for &ReplyAddress { node, call } in calls {
            if node == self.creation() && !self.inner().pending.is_open(call) {
                self.cancel_at(call, to);
            }
        }
    }

    /// Fails the calls in a message that is not delivered.
    #[doc(hidden)]
    pub fn fail_calls(&self, calls: Calls, error: &CallError) {
        match calls {
            Calls::Own(address) => self.fail_call(address, error.clone()),
            Calls::Forwarded(addresses) => {
                for address in addresses {
                    self.fail_call(address, error.clone().forwarded());
                }
            }
        }
    }

    /// Forwards a message that was [encoded](crate::codec::encode) for this node to another node.
    /// From then on, the calls in the message fail if that node is lost.
    ///
    /// # Errors
    /// [`RouteError`] if the message was not sent. Its calls are still open.
    #[doc(hidden)]
    pub fn redirect_message(
        &self,
        target: &Target,
        message: Encoded,
    ) -> Result<Option<Waiting>, RouteError> {
        let me = self.creation();
        let to = target.creation();
        let pending = &self.inner().pending;
        let own = match message.replies.first() {
            Some(&first)
                if message.remaining.is_some()
                    && first.node == me
                    && pending.redirect(first.call, me, to) =>
            {
                Some(first)
            }
            Some(_) | None => None,
        };

        let others = message.replies[usize::from(own.is_some())..].to_vec();
        for call in &others {
            self.watch_handle(*call, to);
        }

        let waiting = match self.route_message(target, message) {
            Ok(waiting) => waiting,
            Err(error) => {
                for call in &others {
                    self.inner().forwarded.lock().remove(*call);
                }
                if let Some(own) = own {
                    pending.redirect(own.call, to, me);
                }
                return Err(error);
            }
        };

        // The callers' nodes must know where the handles are, to fail the calls if `to` is lost.
        for ReplyAddress { node, call } in others {
            self.notify(Target::Node(node), Signal::CallMoved { call, to });
        }
        Ok(waiting)
    }

    /// Returns `true` if `message` is a call that was made on this node, and its caller no longer
    /// waits.
    #[doc(hidden)]
    #[must_use]
    pub fn is_cancelled(&self, message: &Encoded) -> bool {
        let is_over = |address: ReplyAddress| {
            address.node == self.creation() && !self.inner().pending.is_open(address.call)
        };
        matches!(message.calls(), Calls::Own(call) if is_over(call))
    }

    /// Registers a call, because its reply handle is sent to the node `to`. Returns the address for
    /// the reply.
    pub(crate) fn open_call(&self, replier: LocalReplier, to: Creation) -> ReplyAddress {
        let handle_owner = ReplyHandleOwner::new(self.creation(), to);
        let call = self.inner().pending.open(self, replier, handle_owner);
        ReplyAddress::new(self.creation(), call)
    }

    /// Cancels a call that has its reply handle on another node. Returns that node, unless the call
    /// is over.
    pub(crate) fn cancel_call(&self, call: CallRef) -> Option<Creation> {
        let owner = self.inner().pending.close(call)?;
        for node in owner.forwarders().chain([owner.holder()]) {
            self.cancel_at(call, node);
        }
        Some(owner.holder())
    }

    /// Tracks a reply handle that this node forwards to `to`, so that its call fails if the handle
    /// is lost on the way. Only applies to calls from other nodes.
    pub(crate) fn watch_handle(&self, call: ReplyAddress, to: Creation) {
        if call.node != self.creation() && to != self.creation() {
            self.inner().forwarded.lock().insert(call, to);
        }
    }

    /// Tells the callers' nodes that these reply handles are being sent to the node `to`.
    #[doc(hidden)]
    pub fn pass_handles(&self, replies: &[ReplyAddress], to: Creation) {
        for &address @ ReplyAddress { node, call } in replies {
            self.watch_handle(address, to);
            self.notify(Target::Node(node), Signal::CallMoved { call, to });
        }

        // If `to` went down before the handles were tracked, no lost session reports them.
        if !replies.is_empty() && self.node_of(to).is_none() {
            for &address in replies {
                self.fail_call(address, CallError::NoConnection { sent: true });
            }
        }
    }

    /// For each of these reply handles that the node `from` has forwarded, tells the caller's node
    /// that the handle has arrived here. The calls must already be open here, because the answer
    /// can be a cancellation.
    #[doc(hidden)]
    #[inline]
    pub fn confirm_handles(&self, from: Creation, replies: &[ReplyAddress]) {
        let to = self.creation();
        for &ReplyAddress { node, call } in replies {
            if from != node && from != to {
                self.notify(Target::Node(node), Signal::CallMoved { call, to });
            }
        }
    }

    /// Fails the calls whose reply handle is on the node `lost`, or in transit to or from that
    /// node.
    pub(in crate::node) fn fail_calls_via(&self, lost: Creation) {
        let calls = self.inner().forwarded.lock().disconnect(lost);
        let own = self.inner().pending.depending_on(lost).into_iter();
        for call in own
            .map(|call| ReplyAddress::new(self.creation(), call))
            .chain(calls)
        {
            self.fail_call(call, CallError::NoConnection { sent: true });
        }
    }

    /// Fails these calls of this node unless their reply handles arrive at `holder`. The node
    /// `sender` has forwarded the handles and is gone, so it can't report their loss.
    pub(in crate::node) fn await_arrival(
        &self,
        calls: Vec<CallRef>,
        sender: Creation,
        holder: Creation,
    ) {
        let check = fail_unless_arrived(self.downgrade(), calls, sender, holder);
        // The task ends with the last of its calls, or after its probes. After a panic, the calls
        // wait for their timeouts.
        drop(self.spawn_task(Box::pin(check)));
    }

    /// Fails the call at `address`. The caller may be on this node or another one.
    #[doc(hidden)]
    pub fn fail_call(&self, address: ReplyAddress, error: CallError) {
        let failed = Signal::CallFailed {
            call: address.call,
            error,
        };
        if let Err(error) = self.send(&Target::Node(address.node), failed) {
            crate::debug!(
                node = %address.node, %error,
                "call error not sent: the caller's node fails the call when it notices that the \
                 connection is lost"
            );
        }
    }

    pub(in crate::node) fn deliver_answer(&self, from: Creation, answer: Signal) {
        match answer {
            Signal::Reply { call, body } => {
                self.handle_step(from, call, Step::Answered(Answer::Reply(body)));
            }
            Signal::CallFailed { call, error } => {
                self.handle_step(from, call, Step::Answered(Answer::Failed(error)));
            }
            Signal::CallMoved { call, to } => {
                if !self.handle_step(from, call, Step::Moved(to)) {
                    self.cancel_at(call, from);
                    self.cancel_at(call, to);
                }
            }
            Signal::CallCancelled { call } if call.node == from => {
                self.inbound_calls().cancel(call);
                self.inner().forwarded.lock().remove(call);
            }
            other => {
                crate::debug!(node = %from, ?other, "unexpected signal: ignoring it");
            }
        }
    }

    /// Handles a report from the node `from` about the reply handle of a call. Returns `false` if
    /// the caller no longer waits.
    fn handle_step(&self, from: Creation, call: CallRef, step: Step) -> bool {
        match self.inner().pending.handle_step(call, from, step) {
            StepOutcome::Ended => return false,
            StepOutcome::Open { holder, sender } => {
                self.await_holder(holder);
                // Reports can arrive in any order, so the sender may have gone before this node
                // knew that it had the handle.
                if let Some(sender) = sender
                    && self.node_of(sender).is_none()
                    && self.inner().pending.sender_left(call, sender)
                {
                    self.await_arrival(vec![call], sender, holder);
                }
            }
            StepOutcome::Answered(replier, owner, answer) => {
                // Tell the nodes that forwarded the handle that the call is over. Tell the holder
                // too, because the handle may have reached it even if another node failed the call.
                let mut forwarders = owner.forwarders().peekable();
                if forwarders.peek().is_some() {
                    for node in forwarders {
                        self.cancel_at(call, node);
                    }
                    if owner.holder() != from {
                        self.cancel_at(call, owner.holder());
                    }
                }
                match answer {
                    Answer::Reply(body) => replier.reply_encoded(body),
                    Answer::Failed(error) => replier.fail_on(error, Some(owner.holder())),
                }
            }
        }
        true
    }

    /// Makes sure that a call fails if the node `holder`, which has its reply handle, is lost.
    /// `holder` may already be down, or have no connection to this node yet.
    fn await_holder(&self, holder: Creation) {
        let is_here = holder == self.creation();
        let is_up = is_here || self.node_of(holder).is_some();
        if !is_up || !is_here && self.router().connect(holder).is_err() {
            self.fail_calls_via(holder);
        }
    }

    fn cancel_at(&self, call: CallRef, holder: Creation) {
        let call = ReplyAddress::new(self.creation(), call);
        let to = Target::Node(holder);
        if let Err(error) = self.send(&to, Signal::CallCancelled { call }) {
            crate::debug!(
                node = %holder, %error,
                "cancellation of a call not sent: the server may still handle the call"
            );
        }
    }
}

/// See [`LocalNode::await_arrival`].
///
/// A timer alone would fail the calls whenever one of the two nodes or their session is slow. The
/// answer to a probe follows the confirmations that `holder` has sent, so it is delayed with them.
async fn fail_unless_arrived(
    node: WeakNode,
    mut calls: Vec<CallRef>,
    sender: Creation,
    holder: Creation,
) {
    for _ in 0..ARRIVAL_PROBES {
        sleep(ARRIVAL_PROBE_PAUSE).await;
        let Some(node) = node.upgrade() else { return };
        node.inner().pending.retain_adrift(&mut calls, sender);
        if calls.is_empty() {
            return;
        }
        // No process has this pid, so `holder` answers the monitor as soon as it reads it.
        node.ended(Pid::new(holder, u64::MAX)).await;
    }

    let Some(node) = node.upgrade() else { return };
    node.inner().pending.retain_adrift(&mut calls, sender);
    for &call in &calls {
        let address = ReplyAddress::new(node.creation(), call);
        node.fail_call(address, CallError::NoConnection { sent: true });
    }
    if !calls.is_empty() {
        crate::info!(
            node = %sender, to = %holder, calls = calls.len(),
            "calls that a stopping node has forwarded did not arrive: failing them"
        );
    }
}
