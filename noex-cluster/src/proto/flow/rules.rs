//! Pure: the limits and costs of flow control, which must be the same at both ends of a session.

use noex_core::id::KeyedId;
use noex_core::{ReplyAddress, Target};
use thiserror::Error;

use crate::proto::wire::{Size, WireError};

/// The smallest and the largest size of a window, in bytes. Each window has the smallest size until
/// the receiving node announces another size.
pub(crate) const WINDOW_MIN: usize = 4 << 20;
pub(crate) const WINDOW_MAX: usize = 120 << 20;

/// The bytes of credit that each [`Control`] may hold, however full the window is.
pub(super) const RESERVE: usize = 256 << 10;

/// A signal with a larger payload is sent in chunks of this size.
pub(crate) const CHUNK_SIZE: usize = 32 << 10;

/// The limit for the total size of the signals that are being sent in chunks. Once it is reached,
/// no further transfer may begin.
pub(super) const UNFINISHED_MAX: usize = 48 << 20;

/// The largest payload that uses the window for small messages.
const SMALL_SIZE_MAX: usize = 64 << 10;

/// The credit in bytes that is charged for each message and for each reply handle in it, in
/// addition to the payload.
const OVERHEAD: usize = 128;

/// The peer has broken a rule of the flow control. The session must be closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub(crate) enum FlowError {
    #[error("the peer sent a message without credit")]
    NoCredit,
    #[error("the peer returned credit that was not in use")]
    UnusedCredit,
    #[error("the peer sent a chunk that exceeds a limit, or does not continue its signal")]
    Chunk,
    #[error("{0}")]
    Wire(#[from] WireError),
}

/// The receivers of noex's own control messages, which other messages must not block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Control {
    Registry = 0,
    /// The tables of all entity types. Their messages are addressed to `KeyedId::TABLE_SLOT`.
    EntityTables = 1,
}

impl Control {
    #[inline]
    pub(super) fn of(to: &Target) -> Option<Self> {
        match to {
            Target::Keyed { id, .. } if id.slot == KeyedId::TABLE_SLOT => Some(Self::EntityTables),
            _ if is_registry(to) => Some(Self::Registry),
            _ => None,
        }
    }
}

/// Returns which window a message uses (small or large), and how many bytes of credit it costs.
/// `replies` are its reply handles, and `payload` is the size of its payload.
#[inline]
pub(crate) fn cost_of(to: &Target, replies: &[ReplyAddress], payload: usize) -> (Size, usize) {
    let address = match to {
        Target::Named { name, .. } => name.len(),
        Target::Keyed { id, .. } => id.key.0.len(),
        _ => 0,
    };
    let size = if payload > SMALL_SIZE_MAX {
        Size::Large
    } else {
        Size::Small
    };
    (size, payload + address + OVERHEAD * (1 + replies.len()))
}

/// Returns the number of bytes by which a peer that follows the rules can exceed a window. Messages
/// can be reordered, so the one that overdraws the window may arrive before others.
pub(crate) const fn excess_max(size: Size, message_size_max: usize) -> usize {
    let payload = match size {
        Size::Small => SMALL_SIZE_MAX,
        Size::Large => message_size_max,
    };
    // There is a `RESERVE` for each `Control`. The cost of a message beyond its payload is covered
    // by the part of the window that must be free when it is sent. Older releases check this limit
    // too, so it can't be raised.
    payload.saturating_add(2 * RESERVE)
}

pub(crate) fn is_registry(to: &Target) -> bool {
    matches!(to, Target::Named { name, .. } if &**name == "noex.registry")
}

/// Returns the size of each of the two windows of a session that may use `memory` bytes. Room for
/// one message is subtracted first, because the last message can exceed a window.
pub(crate) fn window_size(memory: usize, message_size_max: usize) -> usize {
    (memory.saturating_sub(message_size_max) / 2).clamp(WINDOW_MIN, WINDOW_MAX)
}
