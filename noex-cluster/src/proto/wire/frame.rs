//! Pure: `Frame`, and how frames are read from the plaintext and written to it.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use noex_core::{Pid, Signal, Target, TraceContext};

use super::address::{SessionEnds, take_pid_target};
use super::body::Body;
use super::decode::{decode_signal, is_signal, take_message_head};
use super::encode::encode_signal;
use super::encode::kind::MESSAGE;
use super::error::{EncodeError, WireError};
use super::flow::{FlowFrame, put_flow, take_flow};
use super::header::{TRACE, TRACE_REST, put_frame};
use super::limits::LENGTH_SIZE;
use super::message_head::MessageHead;
use super::verdict::{AcceptVerdict, put_verdict, take_verdict};

/// The kinds of frames that do not carry a signal.
const VERDICT: u8 = 1;
const CONTROL: u8 = 2;
const LANE_END: u8 = 3;
const GOODBYE: u8 = 4;
const KEEP_ALIVE: u8 = 129;
/// Frames of this kind or a higher one are optional: a reader skips those that it does not know.
const OPTIONAL: u8 = 128;

/// The payloads of frames up to this size are copied, because a slice would keep the whole read
/// buffer alive.
const COPIED_SIZE_MAX: usize = 32 << 10;

/// One frame of a connection.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Frame {
    /// A signal to a process or to the node.
    Signal {
        /// The receiver of the signal.
        to: Target,
        signal: Signal,
    },
    /// A frame of the flow control.
    Flow(FlowFrame),
    /// An encoded message of the membership protocol.
    Control(Bytes),
    /// The sender ends the lane. No more signals follow.
    LaneEnd,
    /// The sender ends the session on purpose.
    Goodbye,
    /// Shows that the connection still delivers.
    KeepAlive {
        /// Whether the sender's runtime is too busy to write the lane.
        is_lane_late: bool,
    },
    /// The acceptor's decision about the session or lane.
    Verdict(AcceptVerdict),
    /// An optional frame that this version does not know. It is never written.
    Unknown {
        /// The kind of the frame, which is 128 or higher.
        kind: u8,
    },
}

/// Reads frames from the plaintext of one connection.
#[derive(Debug)]
pub(crate) struct FrameReader {
    limit: usize,
    ends: SessionEnds,
    /// The trace context from a `TRACE` frame, which applies to the frame that follows it.
    trace: Option<TraceContext>,
    /// The rest of a context, for the `TRACE` frame that follows it.
    trace_rest: Option<Box<str>>,
}

impl FrameReader {
    /// Creates a reader that refuses frames of more than `limit` bytes.
    pub(crate) const fn new(limit: usize, ends: SessionEnds) -> Self {
        Self {
            limit,
            ends,
            trace: None,
            trace_rest: None,
        }
    }

    /// Removes the next frame from `plain` and returns it, or `None` if it is incomplete. A large
    /// payload is not copied.
    ///
    /// # Errors
    /// [`WireError`] if the frame is invalid. A length over the limit is refused before any memory
    /// is reserved for it.
    #[inline(always)]
    pub(crate) fn next(&mut self, plain: &mut BytesMut) -> Result<Option<Frame>, WireError> {
        while let Some(size) = self.next_size(plain)? {
            let kind = plain[LENGTH_SIZE];
            let start = LENGTH_SIZE + 1;
            let end = LENGTH_SIZE + size;
            if kind == TRACE {
                self.read_trace(&plain[start..end]);
                plain.advance(end);
                continue;
            }

            let shared = if size > COPIED_SIZE_MAX {
                Some(plain.split_to(end).freeze().slice(start..))
            } else {
                None
            };
            let (body, end) = match &shared {
                Some(shared) => (Body::shared(shared), 0),
                None => (Body::new(&plain[start..end]), end),
            };

            let frame = self.decode(kind, body)?;
            plain.advance(end);
            return Ok(Some(frame));
        }
        Ok(None)
    }

    /// If the next frame is a small message to a pid without a trace, removes it from `plain` and
    /// passes it to `deliver`. This is faster than [`next`](Self::next), because the payload is
    /// passed as a slice.
    ///
    /// Returns `None` for any other frame, and for an invalid one, for which `next` has the error.
    #[inline(always)]
    pub(crate) fn next_small_message<T>(
        &self,
        plain: &mut BytesMut,
        deliver: impl FnOnce(Pid, MessageHead, &[u8]) -> T,
    ) -> Option<T> {
        let size = self.next_size(plain).ok()??;
        if plain[LENGTH_SIZE] != MESSAGE || size > COPIED_SIZE_MAX || self.trace.is_some() {
            return None;
        }
        let end = LENGTH_SIZE + size;
        let mut body = Body::new(&plain[LENGTH_SIZE + 1..end]);
        let to = take_pid_target(&mut body, self.ends)?;
        let head = take_message_head(&mut body, self.ends).ok()?;
        let delivered = deliver(to, head, &plain[end - body.len()..end]);
        plain.advance(end);
        Some(delivered)
    }

    /// Reads a `TRACE` frame. An invalid one is ignored, as W3C Trace Context demands.
    #[inline(never)]
    fn read_trace(&mut self, body: &[u8]) {
        let text = str::from_utf8(body).unwrap_or_default();
        self.trace = TraceContext::from_parts(text, self.trace_rest.as_deref());
        self.trace_rest = text.strip_prefix(TRACE_REST).map(Box::from);
    }

    /// Returns the size of the next frame if it is complete.
    #[inline]
    fn next_size(&self, plain: &[u8]) -> Result<Option<usize>, WireError> {
        let Some(length) = plain.first_chunk::<LENGTH_SIZE>() else {
            return Ok(None);
        };
        let size = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
        let limit = self.limit;
        match size {
            0 => Err(WireError::Empty),
            _ if size > limit => Err(WireError::TooLarge { size, limit }),
            _ if plain.len() - LENGTH_SIZE < size => Ok(None),
            _ => Ok(Some(size)),
        }
    }

    #[inline(always)]
    fn decode(&mut self, kind: u8, mut body: Body<'_>) -> Result<Frame, WireError> {
        let trace = self.trace.take();
        match kind {
            VERDICT => take_verdict(body).map(Frame::Verdict),
            CONTROL => Ok(Frame::Control(body.into_rest())),
            LANE_END => body.finish().map(|()| Frame::LaneEnd),
            GOODBYE => body.finish().map(|()| Frame::Goodbye),
            _ if is_signal(kind) => {
                let (to, mut signal) = decode_signal(kind, body, self.ends)?;
                if let Signal::Message(message) = &mut signal {
                    message.trace = trace;
                }
                Ok(Frame::Signal { to, signal })
            }
            KEEP_ALIVE => Ok(Frame::KeepAlive {
                is_lane_late: body.take_u8()? == 1,
            }),
            OPTIONAL.. => Ok(Frame::Unknown { kind }),
            _ => take_flow(kind, body, self.ends).map(Frame::Flow),
        }
    }
}

/// Appends `frame` to the plaintext.
///
/// # Errors
/// [`EncodeError`]; nothing was appended.
pub(crate) fn encode_frame(
    frame: &Frame,
    ends: SessionEnds,
    out: &mut BytesMut,
) -> Result<(), EncodeError> {
    match frame {
        Frame::Signal { to, signal } => encode_signal(to, signal, ends, out),
        Frame::Flow(frame) => put_flow(frame, ends, out),
        Frame::Control(body) => put_frame(CONTROL, out, |out| {
            out.put_slice(body);
            Ok(())
        }),
        Frame::LaneEnd => put_frame(LANE_END, out, |_out| Ok(())),
        Frame::Goodbye => put_frame(GOODBYE, out, |_out| Ok(())),
        Frame::KeepAlive { is_lane_late } => put_frame(KEEP_ALIVE, out, |out| {
            out.put_u8(u8::from(*is_lane_late));
            Ok(())
        }),
        Frame::Verdict(verdict) => put_frame(VERDICT, out, |out| {
            put_verdict(out, verdict);
            Ok(())
        }),
        Frame::Unknown { .. } => Err(EncodeError::Unsupported),
    }
}
