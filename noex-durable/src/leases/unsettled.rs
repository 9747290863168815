//! Keys for which a delayed copy of a refused commit may still be stored.
//!
//! If such a copy arrived after the next server had loaded, the store would take the first commit of
//! this server for a repeat of it: it would confirm that commit, and not write it. So the version is
//! used up first, usually by the server that has ended. This module does it if that was refused too.

use std::sync::Arc;

use super::claim::StoredState;
use super::lease::Lease;
use crate::backend::{BackendError, Commit, Key, Row, Version};

impl Lease {
    /// Records that the write which was to use up the next version of `key` is refused.
    pub(crate) fn set_unsettled(&self, key: &Key) {
        self.with(|state| state.unsettled.insert(key.clone()));
    }

    /// Takes what was read for an open key. Returns what a server can start with.
    pub(crate) async fn settle(
        &self,
        key: &Key,
        read: StoredState,
    ) -> Result<StoredState, BackendError> {
        if self.with(|state| state.unsettled.contains(key)) != Some(true) {
            return Ok(read);
        }

        // This takes the version of the refused commit, so that no delayed copy of it succeeds.
        let mut row = read
            .row
            .unwrap_or_else(|| Row::deleted(key.clone(), Version::NONE));
        row.version = row.version.next();
        let auxiliary = Some(Arc::default());
        let is_stored = self.write_and_wait(Commit { row, auxiliary }).await;
        if !is_stored.ok_or(BackendError::LeaseLost)? {
            let cause = "the store has refused a commit, and now also refuses the state before it";
            return Err(BackendError::BadData(cause.into()));
        }
        self.with(|state| state.unsettled.remove(key));

        // The delayed copy may have come first, with its auxiliary rows.
        let row = self.read(key.clone()).await?.map(|stored| stored.row);
        Ok(StoredState {
            row,
            auxiliary: None,
        })
    }
}
