//! `StartRead`: the auxiliary rows that a starting server reads together with its state.
//!
//! They are read in one statement, because parallel reads could return older data than the state.
//! If that statement fails, only the states are read, so that a locked log keeps no server from
//! starting.
#![expect(clippy::exhaustive_structs, reason = "only noex-store uses them")]

use std::collections::BTreeSet;

use super::auxiliary::{Receipt, RequestHash};
use super::auxiliary_tables::LogPage;
use super::interface::Key;

/// Selects the auxiliary rows that a server needs before its first handler.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StartRead {
    /// The server.
    pub key: Key,
    /// Whether it needs the bounds of its log.
    pub has_log: bool,
    /// Whether it needs the digest of its view.
    pub has_view: bool,
    /// The calls whose receipts it needs.
    pub calls: BTreeSet<RequestHash>,
}

impl StartRead {
    pub(crate) fn is_empty(&self) -> bool {
        !self.has_log && !self.has_view && self.calls.is_empty()
    }
}

/// The answer to a [`StartRead`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StartRows {
    /// A page without entries, if the log was selected.
    pub log: Option<LogPage>,
    /// The digest of the view, if it was selected and exists.
    pub view_digest: Option<u64>,
    /// The receipts of all selected calls.
    pub receipts: Vec<Receipt>,
}
