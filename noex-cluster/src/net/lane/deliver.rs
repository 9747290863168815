//! `deliver`: passes the frames that a lane has read to the processes of this node.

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
        let delivered = reader.take_small_message(|to, mut message, payload| {
            inflow.accept_message(&Target::Process(to), &mut message, payload.len())?;
            if !*is_shut {
                delivery.deliver(to, message, payload);
            }
            Ok::<(), FlowError>(())
        });
        if let Some(result) = delivered {
            result?;
            signals += 1;
            continue;
        }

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
