//! Pure: decodes signals. Invalid input causes an error, never a panic.

use std::time::Duration;

use noex_core::{CallRef, MonitorRef, ReplyAddress, Signal, Target};

use super::address::{SessionEnds, take_creation, take_sender, take_target};
use super::body::Body;
use super::encode::{HAS_SENDER, IS_CALL, kind};
use super::error::WireError;
use super::limits::REPLIES_MAX;
use super::message_head::MessageHead;
use super::msgpack::{take_call_error, take_reason};

/// The minimum size of a reply handle, in bytes: the tag of its creation, and the number of its
/// call.
const REPLY_SIZE_MIN: usize = 2;

/// Whether frames of this kind carry a signal.
pub(super) fn is_signal(kind: u8) -> bool {
    (kind::MESSAGE..=kind::FLOOD).contains(&kind)
}

/// Reads the body of a frame that carries a signal to this node.
#[inline(always)]
pub(super) fn decode_signal(
    kind: u8,
    mut body: Body<'_>,
    ends: SessionEnds,
) -> Result<(Target, Signal), WireError> {
    let to = take_target(&mut body, ends)?;
    let signal = match kind {
        kind::MESSAGE => {
            let head = take_message_head(&mut body, ends)?;
            Signal::Message(head.into_message(body.into_payload()))
        }
        kind::EXIT => {
            let from = take_sender(&mut body, ends)?;
            let linked = take_bool(&mut body)?;
            Signal::Exit {
                from,
                reason: take_reason(body)?,
                linked,
            }
        }
        kind::DOWN => {
            let pid = take_sender(&mut body, ends)?;
            let monitor = take_monitor(&mut body)?;
            Signal::Down {
                pid,
                monitor,
                reason: take_reason(body)?,
            }
        }
        kind::STOP => Signal::Stop {
            reason: take_reason(body)?,
        },
        kind::REPLY => {
            let call = take_call(&mut body)?;
            Signal::Reply {
                call,
                body: body.into_payload(),
            }
        }
        kind::CALL_FAILED => {
            let call = take_call(&mut body)?;
            Signal::CallFailed {
                call,
                error: take_call_error(body)?,
            }
        }
        kind::FLOOD => Signal::Flood {
            from: ends.remote,
            payload: body.into_rest(),
        },
        _ => take_short_signal(kind, body, ends)?,
    };
    Ok((to, signal))
}

/// Reads a signal that has no payload, exit reason or error, and checks that no bytes are left.
fn take_short_signal(kind: u8, mut body: Body<'_>, ends: SessionEnds) -> Result<Signal, WireError> {
    let signal = match kind {
        kind::LINK => Signal::Link {
            from: take_sender(&mut body, ends)?,
        },
        kind::UNLINK => Signal::Unlink {
            from: take_sender(&mut body, ends)?,
        },
        kind::MONITOR => {
            let from = take_sender(&mut body, ends)?;
            Signal::Monitor {
                from,
                monitor: take_monitor(&mut body)?,
            }
        }
        kind::DEMONITOR => {
            let from = take_sender(&mut body, ends)?;
            Signal::Demonitor {
                from,
                monitor: take_monitor(&mut body)?,
            }
        }
        kind::CALL_MOVED => {
            let call = take_call(&mut body)?;
            Signal::CallMoved {
                call,
                to: take_creation(&mut body, ends)?,
            }
        }
        kind::CALL_CANCELLED => {
            let call = ReplyAddress::new(ends.remote, take_call(&mut body)?);
            Signal::CallCancelled { call }
        }
        unknown => return Err(WireError::UnknownKind(unknown)),
    };

    body.finish()?;
    Ok(signal)
}

/// Reads a message up to its payload, which is the rest of the body.
#[inline(always)]
pub(super) fn take_message_head(
    body: &mut Body<'_>,
    ends: SessionEnds,
) -> Result<MessageHead, WireError> {
    let flags = body.take_u8()?;
    if flags & !(HAS_SENDER | IS_CALL) != 0 {
        return Err(WireError::Field("flag of a message"));
    }

    let protocol = body.take_u64()?;
    let from = match flags & HAS_SENDER {
        0 => None,
        _ => Some(take_sender(body, ends)?),
    };
    let remaining = match flags & IS_CALL {
        0 => None,
        _ => Some(Duration::from_micros(body.take_varint()?)),
    };

    let count = body.take_count(REPLIES_MAX, "list of replies")?;
    if count > body.len() / REPLY_SIZE_MIN {
        return Err(WireError::Truncated);
    }
    let mut replies = Vec::with_capacity(count);
    for _ in 0..count {
        let node = take_creation(body, ends)?;
        replies.push(ReplyAddress::new(node, take_call(body)?));
    }

    Ok(MessageHead {
        from,
        protocol,
        remaining,
        replies,
    })
}

fn take_call(body: &mut Body<'_>) -> Result<CallRef, WireError> {
    body.take_varint().map(CallRef::from_bits)
}

fn take_monitor(body: &mut Body<'_>) -> Result<MonitorRef, WireError> {
    body.take_varint().map(MonitorRef::from_bits)
}

fn take_bool(body: &mut Body<'_>) -> Result<bool, WireError> {
    match body.take_u8()? {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(WireError::Field("boolean")),
    }
}
