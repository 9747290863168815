//! Pure: `Limits`, the sizes that follow from the settings of a node.

use super::message::BATCH_SIZE_MAX;

/// The lowest value of [`Limits::unread`].
pub(super) const UNREAD_MIN: usize = 16 << 20;

#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    /// The bytes of one value.
    pub(super) value: usize,
    /// The bytes in the outbox for one node.
    pub(super) outbox: usize,
    /// The unread bytes of all listeners.
    pub(super) unread: usize,
    /// The batches on their way to one node. They need no credit, so this is their only limit.
    pub(super) batches: usize,
}

impl Limits {
    pub(super) fn new(message_size_max: usize, memory_budget: usize) -> Self {
        let unread = (memory_budget / 4).clamp(UNREAD_MIN, 64 << 20);
        Self {
            value: message_size_max,
            outbox: unread / 2,
            unread,
            // The queue of a session has room for the largest message. Half is for other floods.
            batches: (message_size_max / 2 / BATCH_SIZE_MAX).clamp(1, 16),
        }
    }
}
