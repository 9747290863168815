//! Pure: encodes signals.

use bytes::{BufMut, Bytes, BytesMut};
use noex_core::{Encoded, Signal, Target, TraceContext};

use super::address::{SessionEnds, put_creation, put_sender, put_target};
use super::error::EncodeError;
use super::header::{TRACE, TRACE_REST, put_frame, put_frame_head};
use super::limits::{REPLIES_MAX, message_size};
use super::msgpack::{put_call_error, put_reason};
use super::varint::put_varint;

/// The kinds of frames that carry a signal.
pub(super) mod kind {
    pub(in super::super) const MESSAGE: u8 = 16;
    pub(in super::super) const LINK: u8 = 17;
    pub(in super::super) const UNLINK: u8 = 18;
    pub(in super::super) const EXIT: u8 = 19;
    pub(in super::super) const MONITOR: u8 = 20;
    pub(in super::super) const DEMONITOR: u8 = 21;
    pub(in super::super) const DOWN: u8 = 22;
    pub(in super::super) const STOP: u8 = 23;
    pub(in super::super) const REPLY: u8 = 24;
    pub(in super::super) const CALL_FAILED: u8 = 25;
    pub(in super::super) const CALL_MOVED: u8 = 26;
    pub(in super::super) const CALL_CANCELLED: u8 = 27;
    pub(in super::super) const FLOOD: u8 = 28;
}

/// Flag of a message with a sender.
pub(super) const HAS_SENDER: u8 = 1;
/// Flag of a call. If set, the message includes the caller's remaining time-out, in microseconds.
pub(super) const IS_CALL: u8 = 2;

/// Appends the frame of a signal from this node.
///
/// # Errors
/// [`EncodeError`]; nothing was appended.
pub(crate) fn encode_signal(
    to: &Target,
    signal: &Signal,
    ends: SessionEnds,
    out: &mut BytesMut,
) -> Result<(), EncodeError> {
    encode_head(to, signal, ends, out)?;
    let (copied, shared) = payload_of(signal);
    out.extend_from_slice(copied);
    for part in shared {
        out.extend_from_slice(part);
    }
    Ok(())
}

/// Returns the user's payload, which goes at the end of the signal's frame. It is either a plain
/// slice or a list of shared buffers; the other one is empty.
#[inline]
pub(crate) fn payload_of(signal: &Signal) -> (&[u8], &[Bytes]) {
    match signal {
        Signal::Message(message) => message.payload.parts(),
        Signal::Reply { body, .. } => body.parts(),
        Signal::Flood { payload, .. } => (&[], std::slice::from_ref(payload)),
        _ => (&[], &[]),
    }
}

/// Like [`encode_signal`], but leaves out the [payload](payload_of), which has to follow.
pub(crate) fn encode_head(
    to: &Target,
    signal: &Signal,
    ends: SessionEnds,
    out: &mut BytesMut,
) -> Result<(), EncodeError> {
    let kind = kind_of(signal).ok_or(EncodeError::Unsupported)?;
    let start = out.len();
    if let Signal::Message(message) = signal
        && let Some(trace) = &message.trace
    {
        put_trace(trace, out).inspect_err(|_| out.truncate(start))?;
    }
    put_frame_head(kind, message_size(signal), out, |out| {
        put_target(out, to, ends)?;
        put_signal(signal, ends, out)
    })
    .inspect_err(|_| out.truncate(start))
}

#[inline(never)]
fn put_trace(trace: &TraceContext, out: &mut BytesMut) -> Result<(), EncodeError> {
    let rest = trace.rest().map(|rest| format!("{TRACE_REST}{rest}"));
    let parent = trace.parent().map(|parent| parent.to_string());
    rest.into_iter().chain(parent).try_for_each(|text| {
        put_frame(TRACE, out, |out| {
            out.put_slice(text.as_bytes());
            Ok(())
        })
    })
}

fn kind_of(signal: &Signal) -> Option<u8> {
    match signal {
        Signal::Message(_) => Some(kind::MESSAGE),
        Signal::Link { .. } => Some(kind::LINK),
        Signal::Unlink { .. } => Some(kind::UNLINK),
        Signal::Exit { .. } => Some(kind::EXIT),
        Signal::Monitor { .. } => Some(kind::MONITOR),
        Signal::Demonitor { .. } => Some(kind::DEMONITOR),
        Signal::Down { .. } => Some(kind::DOWN),
        Signal::Stop { .. } => Some(kind::STOP),
        Signal::Reply { .. } => Some(kind::REPLY),
        Signal::CallFailed { .. } => Some(kind::CALL_FAILED),
        Signal::CallMoved { .. } => Some(kind::CALL_MOVED),
        Signal::CallCancelled { .. } => Some(kind::CALL_CANCELLED),
        Signal::Flood { .. } => Some(kind::FLOOD),
        _ => None,
    }
}

fn put_signal(signal: &Signal, ends: SessionEnds, out: &mut BytesMut) -> Result<(), EncodeError> {
    match signal {
        Signal::Message(message) => put_message(message, ends, out)?,
        Signal::Link { from } | Signal::Unlink { from } => put_sender(out, *from, ends)?,
        Signal::Exit {
            from,
            reason,
            linked,
        } => {
            put_sender(out, *from, ends)?;
            out.put_u8(u8::from(*linked));
            put_reason(out, reason);
        }
        Signal::Monitor { from, monitor } | Signal::Demonitor { from, monitor } => {
            put_sender(out, *from, ends)?;
            put_varint(out, monitor.bits());
        }
        Signal::Down {
            pid,
            monitor,
            reason,
        } => {
            put_sender(out, *pid, ends)?;
            put_varint(out, monitor.bits());
            put_reason(out, reason);
        }
        Signal::Stop { reason } => put_reason(out, reason),
        Signal::Reply { call, .. } => put_varint(out, call.bits()),
        Signal::CallFailed { call, error } => {
            put_varint(out, call.bits());
            put_call_error(out, error);
        }
        Signal::CallMoved { call, to } => {
            put_varint(out, call.bits());
            put_creation(out, *to, ends);
        }
        Signal::CallCancelled { call } if call.node == ends.local => {
            put_varint(out, call.call.bits());
        }
        Signal::CallCancelled { .. } => return Err(EncodeError::ForeignSender),
        Signal::Flood { from, .. } if *from == ends.local => {}
        Signal::Flood { .. } => return Err(EncodeError::ForeignSender),
        _ => return Err(EncodeError::Unsupported),
    }
    Ok(())
}

/// Appends `flags, protocol, [sender], [remaining], count of replies, (creation, call) of each`.
fn put_message(
    message: &Encoded,
    ends: SessionEnds,
    out: &mut BytesMut,
) -> Result<(), EncodeError> {
    let count = message.replies.len();
    let limit = REPLIES_MAX;
    if count > limit {
        return Err(EncodeError::TooManyReplies { count, limit });
    }

    let sender = if message.from.is_some() {
        HAS_SENDER
    } else {
        0
    };
    let call = if message.remaining.is_some() {
        IS_CALL
    } else {
        0
    };
    out.put_u8(sender | call);
    out.put_u64(message.protocol);

    if let Some(from) = message.from {
        put_sender(out, from, ends)?;
    }
    if let Some(remaining) = message.remaining {
        // Saturate at `u64::MAX` microseconds.
        put_varint(
            out,
            u64::try_from(remaining.as_micros()).unwrap_or(u64::MAX),
        );
    }

    put_varint(
        out,
        u64::try_from(count).expect("the count is at most its limit"),
    );
    for reply in &message.replies {
        put_creation(out, reply.node, ends);
        put_varint(out, reply.call.bits());
    }
    Ok(())
}
