//! `Inflow`: turns the frames of a lane into signals, and checks that the peer stays within its
//! flow control credit.

use std::sync::Arc;

use noex_core::codec::Payload;
use noex_core::flow::MessageFlow;
use noex_core::trace::BaggageBudget;
use noex_core::{ReplyAddress, Signal, Target};

use super::queue::LaneQueue;
use super::returns::ReceiverAccount;
use crate::proto::flow::{FlowError, Reassembly, cost_of};
use crate::proto::wire::{FlowFrame, frame_size_max};

/// The receiving side of a lane.
#[derive(Debug)]
pub(crate) struct Inflow {
    queue: Arc<LaneQueue>,
    reassembly: Reassembly,
    /// The credit account of the last message's receiver. It is cached because consecutive messages
    /// often have the same receiver.
    last: Option<Arc<ReceiverAccount>>,
    baggage: BaggageBudget,
}

impl Inflow {
    /// Creates the receiving side of a lane. `queue` is the sending side of the same lane.
    pub(crate) fn open(queue: Arc<LaneQueue>) -> Self {
        queue.returns.open();
        Self {
            reassembly: Reassembly::new(queue.ends, frame_size_max(queue.limits.message_size_max)),
            queue,
            last: None,
            baggage: BaggageBudget::default(),
        }
    }

    /// Handles a frame of the flow control. Returns the signal that it completes, if any.
    ///
    /// # Errors
    /// [`FlowError`] if the frame breaks a rule.
    pub(crate) fn handle(
        &mut self,
        frame: FlowFrame,
    ) -> Result<Option<(Target, Signal)>, FlowError> {
        match frame {
            FlowFrame::Window(size) => self.queue.resize_windows(size),
            FlowFrame::Credit(credit) => self.queue.release(&credit)?,
            FlowFrame::Chunk(chunk) => return self.reassembly.add(&chunk),
        }
        Ok(None)
    }

    /// Copies the payload of a large message out of the read buffer, if it did not arrive in
    /// chunks. Otherwise the message could keep a buffer alive that is much larger than the credit
    /// that it is charged.
    #[inline(always)]
    pub(crate) fn detach(&self, signal: &mut Signal) {
        if let Signal::Message(message) = signal
            && let (_, [shared]) = message.payload.parts()
        {
            message.payload = Payload::copy_from_slice(shared);
        }
    }

    /// Charges a received message against the peer's window, and attaches the credit to the message
    /// so that it is returned later. Must be called before the message is delivered.
    #[inline(always)]
    pub(crate) fn accept(&mut self, to: &Target, signal: &mut Signal) -> Result<(), FlowError> {
        match signal {
            Signal::Message(message) => {
                if message.trace.is_some() {
                    self.baggage.keep(&mut message.trace);
                }
                message.flow = self.charge(to, &message.replies, message.payload.size())?;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Charges a message against the peer's window. Returns the credit, which the message must
    /// hold until it leaves the mailbox.
    #[inline(always)]
    pub(crate) fn charge(
        &mut self,
        to: &Target,
        replies: &[ReplyAddress],
        payload_size: usize,
    ) -> Result<MessageFlow, FlowError> {
        let returns = &self.queue.returns;
        let (size, cost) = cost_of(to, replies, payload_size);
        returns.charge(size, cost, self.queue.limits.message_size_max)?;
        let account = match &mut self.last {
            Some(last) if last.to == *to && last.size == size => last,
            other => other.insert(returns.account(to.clone(), size)),
        };
        let cost = u32::try_from(cost).map_err(|_too_large| FlowError::NoCredit)?;
        Ok(MessageFlow::with_credit(Arc::clone(account) as _, cost))
    }
}

impl Drop for Inflow {
    fn drop(&mut self) {
        self.queue.interrupt();
        self.queue.returns.close();
    }
}
