//! Pure: `Picked`, the rows that a change has selected by their status. They no longer match its
//! filter once they are parked.

use noex_core::sorted::SortedSet;
use noex_gen_server::durable::JobId;

use crate::backend::auxiliary::MessageId;
use crate::backend::{Key, MessageRef};

#[derive(Default)]
pub(super) struct Picked {
    pub(super) rows: SortedSet<Identity>,
    /// Whether the rows that get the status from now on are left out.
    pub(super) is_complete: bool,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Identity {
    /// A job gets another row when it begins or fails.
    Job(JobId),
    Message(MessageRef),
}

impl Identity {
    pub(super) fn of(receiver: &Key, row: &MessageId) -> Self {
        match row.job_id() {
            Some(id) => Self::Job(id),
            None => Self::Message(MessageRef(receiver.key.clone(), row.clone())),
        }
    }
}
