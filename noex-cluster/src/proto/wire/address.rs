//! Pure: encodes creations and targets. The creations of the two connected nodes take one byte.

use std::sync::Arc;

use bytes::BufMut;
use noex_core::id::{EncodedKey, KeyedId};
use noex_core::{Creation, Pid, Target};

use super::body::Body;
use super::error::{EncodeError, WireError};
use super::limits::NAME_SIZE_MAX;
use super::varint::put_varint;

/// The creations of the two nodes that a session connects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SessionEnds {
    /// The creation of this node.
    pub(crate) local: Creation,
    /// The creation of the peer.
    pub(crate) remote: Creation,
}

/// The tags of a creation. For the two connected nodes, only the tag is written. For any other
/// node, the tag is followed by the full creation.
const OF_READER: u8 = 0;
const OF_WRITER: u8 = 1;
const IN_FULL: u8 = 2;

/// The tags of a target. The lowest two bits are the tag of its creation.
const PROCESS: u8 = 0 << 2;
const NAMED: u8 = 1 << 2;
const NODE: u8 = 2 << 2;
const ENTITY: u8 = 3 << 2;
const CREATION_BITS: u8 = 0b11;

/// Appends a creation, with `flags` added to its tag.
#[inline(always)]
fn put_creation_with(out: &mut impl BufMut, flags: u8, creation: Creation, ends: SessionEnds) {
    if creation == ends.remote {
        out.put_u8(flags | OF_READER);
    } else if creation == ends.local {
        out.put_u8(flags | OF_WRITER);
    } else {
        out.put_u8(flags | IN_FULL);
        out.put_u64(creation.bits());
    }
}

fn take_creation_with(
    tag: u8,
    body: &mut Body<'_>,
    ends: SessionEnds,
) -> Result<Creation, WireError> {
    match tag & CREATION_BITS {
        OF_READER => Ok(ends.local),
        OF_WRITER => Ok(ends.remote),
        IN_FULL => body.take_u64().map(Creation::from_bits),
        _ => Err(WireError::Field("tag of a creation")),
    }
}

/// Appends a creation.
pub(super) fn put_creation(out: &mut impl BufMut, creation: Creation, ends: SessionEnds) {
    put_creation_with(out, 0, creation, ends);
}

/// Reads a creation.
pub(super) fn take_creation(body: &mut Body<'_>, ends: SessionEnds) -> Result<Creation, WireError> {
    match body.take_u8()? {
        tag if tag <= CREATION_BITS => take_creation_with(tag, body, ends),
        _ => Err(WireError::Field("tag of a creation")),
    }
}

/// Appends the target of a signal.
#[inline(always)]
pub(super) fn put_target(
    out: &mut impl BufMut,
    to: &Target,
    ends: SessionEnds,
) -> Result<(), EncodeError> {
    match to {
        Target::Process(pid) => {
            put_creation_with(out, PROCESS, pid.creation(), ends);
            put_varint(out, pid.serial());
        }
        Target::Named { node, name } => {
            let size = name.len();
            let limit = NAME_SIZE_MAX;
            if size > limit {
                return Err(EncodeError::NameTooLong { size, limit });
            }

            put_creation_with(out, NAMED, *node, ends);
            put_varint(out, u64::try_from(size).expect("names are limited"));
            out.put_slice(name.as_bytes());
        }
        Target::Node(node) => put_creation_with(out, NODE, *node, ends),
        Target::Keyed { node, id } => {
            let size = id.key.0.len();
            let limit = EncodedKey::SIZE_MAX;
            if size > limit {
                return Err(EncodeError::NameTooLong { size, limit });
            }

            put_creation_with(out, ENTITY, *node, ends);
            out.put_u64(id.protocol);
            put_varint(out, id.slot.into());
            put_varint(out, u64::try_from(size).expect("keys are limited"));
            out.put_slice(&id.key.0);
        }
        _ => return Err(EncodeError::Unsupported),
    }
    Ok(())
}

/// Reads the target of a signal.
#[inline(always)]
pub(super) fn take_target(body: &mut Body<'_>, ends: SessionEnds) -> Result<Target, WireError> {
    let tag = body.take_u8()?;
    let kind = tag & !CREATION_BITS;
    if ![PROCESS, NAMED, NODE, ENTITY].contains(&kind) {
        return Err(WireError::Field("kind of target"));
    }

    let node = take_creation_with(tag, body, ends)?;
    match kind {
        PROCESS => Ok(Target::Process(Pid::new(node, body.take_varint()?))),
        NAMED => {
            let size = body.take_count(NAME_SIZE_MAX, "name")?;
            let bytes = body.take_bytes(size)?;
            let name = std::str::from_utf8(bytes).map_err(|_bytes| WireError::Field("name"))?;
            Ok(Target::Named {
                node,
                name: Arc::from(name),
            })
        }
        ENTITY => {
            let protocol = body.take_u64()?;
            let slot = u16::try_from(body.take_varint()?)
                .map_err(|_too_large| WireError::Field("slot"))?;
            let size = body.take_count(EncodedKey::SIZE_MAX, "key")?;
            let key = EncodedKey::from(body.take_bytes(size)?);
            let id = Arc::new(KeyedId {
                protocol,
                slot,
                key,
            });
            Ok(Target::Keyed { node, id })
        }
        _ => Ok(Target::Node(node)),
    }
}

/// Reads the target of a signal if it is a process of this node.
#[inline(always)]
pub(super) fn take_pid_target(body: &mut Body<'_>, ends: SessionEnds) -> Option<Pid> {
    if body.take_u8().ok()? != PROCESS | OF_READER {
        return None;
    }
    Some(Pid::new(ends.local, body.take_varint().ok()?))
}

/// Appends the pid of a local process. Only its serial number is written, because the reader knows
/// this node's creation.
pub(super) fn put_sender(
    out: &mut impl BufMut,
    pid: Pid,
    ends: SessionEnds,
) -> Result<(), EncodeError> {
    if pid.creation() != ends.local {
        return Err(EncodeError::ForeignSender);
    }
    put_varint(out, pid.serial());
    Ok(())
}

/// Reads the pid of a process on the peer. Only its serial number is encoded, so the peer can't
/// name a process of another node as the sender.
pub(super) fn take_sender(body: &mut Body<'_>, ends: SessionEnds) -> Result<Pid, WireError> {
    Ok(Pid::new(ends.remote, body.take_varint()?))
}
