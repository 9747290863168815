//! Pure: the frames of the flow control.

use bytes::{BufMut, Bytes, BytesMut};
use noex_core::Target;

use super::address::{SessionEnds, put_target, take_target};
use super::body::Body;
use super::error::{EncodeError, WireError};
use super::header::{put_frame, put_frame_head};
use super::varint::put_varint;

const WINDOW: u8 = 5;
const CREDIT: u8 = 6;
const CHUNK: u8 = 7;

/// A frame of the flow control.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum FlowFrame {
    /// The new size of each of the reader's windows, in bytes.
    Window(usize),
    Credit(Returned),
    Chunk(Chunk),
}

/// Which of the two credit windows a message uses, depending on the size of its payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Size {
    Small = 0,
    Large = 1,
}

/// Credit that is returned to the sender, for messages that have left one receiver's mailbox.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Returned {
    /// The target that the messages were sent to, such as a pid or a name.
    pub(crate) to: Target,
    pub(crate) size: Size,
    pub(crate) bytes: usize,
    pub(crate) messages: usize,
    /// The capacity of the mailbox, or 0 if it is the default or not known.
    pub(crate) capacity: usize,
}

/// One piece of a large signal, whose encoded frames are split up for sending.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Chunk {
    /// The id of the transfer, which is the same for all chunks of the signal.
    pub(crate) transfer: u64,
    /// How many bytes follow in later chunks.
    pub(crate) rest: usize,
    pub(crate) bytes: Bytes,
}

/// Appends a frame.
///
/// # Errors
/// [`EncodeError`]; nothing was appended.
pub(crate) fn put_flow(
    frame: &FlowFrame,
    ends: SessionEnds,
    out: &mut BytesMut,
) -> Result<(), EncodeError> {
    match frame {
        FlowFrame::Window(size) => put_frame(WINDOW, out, |out| {
            put_varint(out, *size as u64);
            Ok(())
        }),
        FlowFrame::Credit(credit) => put_frame(CREDIT, out, |out| {
            put_target(out, &credit.to, ends)?;
            for number in [
                credit.size as usize,
                credit.bytes,
                credit.messages,
                credit.capacity,
            ] {
                put_varint(out, number as u64);
            }
            Ok(())
        }),
        FlowFrame::Chunk(chunk) => {
            put_chunk_head(chunk, out)?;
            out.put_slice(&chunk.bytes);
            Ok(())
        }
    }
}

/// Appends the frame of a chunk without its bytes, which have to follow.
pub(crate) fn put_chunk_head(chunk: &Chunk, out: &mut BytesMut) -> Result<(), EncodeError> {
    put_frame_head(CHUNK, chunk.bytes.len(), out, |out| {
        put_varint(out, chunk.transfer);
        put_varint(out, chunk.rest as u64);
        Ok(())
    })
}

pub(super) fn take_flow(
    kind: u8,
    mut body: Body<'_>,
    ends: SessionEnds,
) -> Result<FlowFrame, WireError> {
    let take_number = |body: &mut Body<'_>| body.take_count(u32::MAX as usize, "number");
    let frame = match kind {
        WINDOW => FlowFrame::Window(take_number(&mut body)?),
        CREDIT => FlowFrame::Credit(Returned {
            to: take_target(&mut body, ends)?,
            size: [Size::Small, Size::Large][body.take_count(1, "window")?],
            bytes: take_number(&mut body)?,
            messages: take_number(&mut body)?,
            capacity: take_number(&mut body)?,
        }),
        CHUNK => {
            return Ok(FlowFrame::Chunk(Chunk {
                transfer: body.take_varint()?,
                rest: take_number(&mut body)?,
                bytes: body.into_rest(),
            }));
        }
        _ => return Err(WireError::UnknownKind(kind)),
    };

    body.finish()?;
    Ok(frame)
}
