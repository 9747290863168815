//! Pure: `ReadAhead`, the receipts that were read for calls that are still in the mailbox.
//!
//! IDs with an unconfirmed receipt are skipped, and a new receipt invalidates what was read for its
//! ID. So a retry never relies on a read from before the original call committed.

use std::collections::VecDeque;

use crate::backend::auxiliary::{Receipt, RequestHash};

/// Only the running server adds receipts for its key. So what it has read for an id stays true until
/// it adds a receipt with that id.
#[derive(Debug, Default)]
pub(crate) struct ReadAhead {
    /// The id of each call, in the order of the mailbox.
    calls: VecDeque<RequestHash>,
    /// All receipts that the store has for these ids.
    receipts: Vec<Receipt>,
}

impl ReadAhead {
    /// None of the `calls` may have had an unconfirmed receipt when the read began.
    pub(crate) fn new(calls: Vec<RequestHash>, receipts: Vec<Receipt>) -> Self {
        let calls = calls.into();
        Self { calls, receipts }
    }

    /// Records that the server has taken the next call with this `id`, and so all calls before it.
    pub(crate) fn handle_taken(&mut self, id: &RequestHash) {
        if let Some(index) = self.calls.iter().position(|call| call == id) {
            self.calls.drain(..=index);
        }
        self.free_if_empty();
    }

    /// Records that the server has added a receipt with this `id`.
    pub(crate) fn handle_receipt(&mut self, id: &RequestHash) {
        self.calls.retain(|call| call != id);
        self.free_if_empty();
    }

    /// Returns the stored receipts of `id`, or `None` if they are not known.
    pub(crate) fn receipts(&self, id: &RequestHash) -> Option<Vec<Receipt>> {
        if !self.calls.contains(id) {
            return None;
        }
        let own = self.receipts.iter().filter(|receipt| receipt.id == *id);
        Some(own.cloned().collect())
    }

    fn free_if_empty(&mut self) {
        if self.calls.is_empty() {
            *self = Self::default();
        }
    }
}
