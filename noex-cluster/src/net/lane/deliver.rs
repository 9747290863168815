//! `deliver`: passes the frames that a lane has read to the processes of this node.

use noex_core::call::Inbound;
use noex_core::codec::Payload;
use noex_core::node::Delivery;
use noex_core::{Creation, LocalNode, Target};
use parking_lot::Mutex;

use super::inflow::Inflow;
use crate::net::stream::{FrameSource, StreamError};
use crate::proto::flow::FlowError;
use crate::proto::wire::Frame;

/// Whether received signals are delivered. The reader holds the lock while it delivers.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    is_shut: Mutex<bool>,
}

impl Gate {
    /// Stops the delivery of signals. Waits for a delivery that is in progress.
    pub(crate) fn shut(&self) {
        *self.is_shut.lock() = true;
    }
}

/// Delivers what has been read. Returns the number of signals, or `None` at the end of the lane.
#[inline(never)]
pub(crate) fn deliver(
    reader: &mut impl FrameSource,
    inflow: &mut Inflow,
    gate: &Gate,
    node: &LocalNode,
    peer: Creation,
) -> Result<Option<usize>, StreamError> {
    let mut signals = 0;
    let is_shut = gate.is_shut.lock();
    let mut delivery = Delivery::new(node, peer);

    loop {
        // Most frames are small messages, which have a faster path.
        let small = deliver_small_messages(reader, inflow, &mut delivery, *is_shut);
        delivery.flush();
        signals += small?;

        let (to, mut signal) = match reader.take()? {
            None => return Ok(Some(signals)),
            Some(Frame::Signal { to, mut signal }) => {
                inflow.detach(&mut signal);
                (to, signal)
            }
            Some(Frame::Flow(frame)) => match inflow.handle(frame)? {
                Some(completed) => completed,
                None => continue,
            },
            Some(Frame::LaneEnd) => return Ok(None),
            Some(Frame::KeepAlive { .. } | Frame::Unknown { .. }) => continue,
            Some(Frame::Control(_) | Frame::Goodbye | Frame::Verdict(_)) => {
                return Err(StreamError::Unexpected);
            }
        };

        inflow.accept(&to, &mut signal)?;
        signals += 1;
        if !*is_shut {
            node.deliver(peer, &to, signal);
        }
    }
}

/// Passes small messages to `delivery` until another frame is next. Returns their number.
#[inline(always)]
fn deliver_small_messages(
    reader: &mut impl FrameSource,
    inflow: &mut Inflow,
    delivery: &mut Delivery<'_>,
    is_shut: bool,
) -> Result<usize, FlowError> {
    let mut count = 0;
    loop {
        let delivered = reader.take_small_message(|to, head, payload| {
            let flow = inflow.charge(&Target::Process(to), &head.replies, payload.len())?;
            if is_shut {
                return Ok(());
            }
            if head.is_plain_cast() {
                delivery.add_cast(to, Inbound::cast(head.from, head.protocol, flow, payload));
            } else {
                let mut message = head.into_message(Payload::EMPTY);
                message.flow = flow;
                delivery.deliver(to, message, payload);
            }
            Ok(())
        });
        match delivered {
            Some(Ok(())) => count += 1,
            Some(Err(error)) => return Err(error),
            None => return Ok(count),
        }
    }
}
