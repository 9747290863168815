//! `Inflow`: turns the frames of a lane into signals, and checks that they have credit.

use std::sync::Arc;

use noex_core::codec::Payload;
use noex_core::{Signal, Target};

use super::queue::LaneQueue;
use super::returns::ReceiverAccount;
use crate::proto::flow::{FlowError, Reassembly, cost_of};
use crate::proto::wire::{FlowFrame, frame_size_max};

/// The receiving side of a lane.
#[derive(Debug)]
pub(crate) struct Inflow {
    queue: Arc<LaneQueue>,
    /// Whether the peer has flow control.
    uses_credit: bool,
    reassembly: Reassembly,
    /// The account of the last message. The next one often has the same receiver.
    last: Option<Arc<ReceiverAccount>>,
}

impl Inflow {
    /// Creates the receiving side of a lane. `queue` is the sending side of the same lane.
    /// `uses_credit` is `false` if the peer has no flow control.
    pub(crate) fn open(queue: Arc<LaneQueue>, uses_credit: bool) -> Self {
        if uses_credit {
            queue.returns.open();
        } else {
            queue.disable_flow_control();
        }
        Self {
            reassembly: Reassembly::new(queue.ends, frame_size_max(queue.limits.message_size_max)),
            queue,
            uses_credit,
            last: None,
        }
    }

    /// Handles a frame of the flow control. Returns the signal that it completes, if any.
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

    /// Copies a large message that did not come in chunks. It could otherwise keep a read buffer
    /// alive that is much larger than its credit.
    #[inline(always)]
    pub(crate) fn detach(&self, mut signal: Signal) -> Signal {
        if let Signal::Message(message) = &mut signal
            && let (_, [shared]) = message.payload.parts()
            && self.uses_credit
        {
            message.payload = Payload::copy_from_slice(shared);
        }
        signal
    }

    /// Gives a message its credit, before it is delivered.
    #[inline(always)]
    pub(crate) fn accept(&mut self, to: &Target, signal: &mut Signal) -> Result<(), FlowError> {
        let Signal::Message(message) = signal else {
            return Ok(());
        };
        if self.uses_credit {
            let (returns, (size, cost)) = (&self.queue.returns, cost_of(to, message));
            returns.charge(size, cost, self.queue.limits.message_size_max)?;
            let account = match &mut self.last {
                Some(last) if last.to == *to && last.size == size => last,
                other => other.insert(returns.account(to.clone(), size)),
            };
            let cost = u32::try_from(cost).map_err(|_too_large| FlowError::NoCredit)?;
            message.flow.hold_credit(Arc::clone(account) as _, cost);
        }
        Ok(())
    }
}

impl Drop for Inflow {
    fn drop(&mut self) {
        self.queue.end();
        self.queue.returns.close();
    }
}
