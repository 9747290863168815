//! Pure: the numbers on which both ends of a session agree.

use noex_core::{Encoded, Target};
use thiserror::Error;

use crate::proto::wire::{Size, WireError};

/// The size of each window until the receiver has told another one, and its largest size.
pub(crate) const WINDOW_MIN: usize = 4 << 20;
pub(crate) const WINDOW_MAX: usize = 120 << 20;

/// The registry may exceed a window by this much, so that other messages can't lock it out.
pub(super) const RESERVE: usize = 256 << 10;

/// A signal with a larger payload is sent in chunks of this size.
pub(crate) const CHUNK_SIZE: usize = 32 << 10;

/// No transfer of chunks may begin while the unfinished ones have this size.
pub(super) const UNFINISHED_MAX: usize = 48 << 20;

/// The largest payload that uses the window for small messages.
const SMALL_SIZE_MAX: usize = 64 << 10;

/// What a message, and each reply handle in it, costs besides its bytes.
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

/// Returns the window that a message uses, and how many bytes of it.
#[inline]
pub(crate) fn cost_of(to: &Target, message: &Encoded) -> (Size, usize) {
    let address = match to {
        Target::Named { name, .. } => name.len(),
        Target::Entity { id, .. } => id.key.0.len(),
        _ => 0,
    };
    let payload = message.payload.size();
    let size = if payload > SMALL_SIZE_MAX {
        Size::Large
    } else {
        Size::Small
    };
    (
        size,
        payload + address + OVERHEAD * (1 + message.replies.len()),
    )
}

/// Returns by how much the messages of a correct peer can exceed a window. The message that has
/// exceeded it need not be the last one to arrive.
pub(crate) const fn excess_max(size: Size, message_size_max: usize) -> usize {
    let payload = match size {
        Size::Small => SMALL_SIZE_MAX,
        Size::Large => message_size_max,
    };
    // The second reserve covers what the message costs besides its payload.
    payload.saturating_add(2 * RESERVE)
}

pub(crate) fn is_registry(to: &Target) -> bool {
    matches!(to, Target::Named { name, .. } if &**name == "noex.registry")
}

/// Returns the size of the windows of a session that may use `memory` bytes. The last message can
/// exceed a window.
pub(crate) fn window_size(memory: usize, message_size_max: usize) -> usize {
    (memory.saturating_sub(message_size_max) / 2).clamp(WINDOW_MIN, WINDOW_MAX)
}
