//! Pure: `History`, what a running server knows about its log and its view.

use bytes::Bytes;
use noex_gen_server::versions::Storable;

use super::collected::{Added, Collected};
use crate::backend::auxiliary::{View, first_after_deletion};

/// Describes the log and the view as they are after the running handler.
#[derive(Debug, Default)]
pub(super) struct History {
    /// The numbers of the first entry that is not trimmed, and of the next entry. Both are 0 without
    /// a log.
    pub(super) first: u64,
    pub(super) next: u64,
    /// The name of the group that gets the entries.
    pub(super) group: Box<str>,
    /// The digest of the last view that was queued or loaded, if it is known.
    pub(super) digest: Option<u64>,
    /// Whether the view has been bad since the state was loaded. Then a bad view fails no commit,
    /// because the state may need several changes to get a good one.
    pub(super) is_excused: bool,
}

impl Collected {
    /// Adds an entry to the next commit, or fails that commit. Returns the number of the entry.
    pub(super) fn append(&mut self, entry: Result<Bytes, String>) -> u64 {
        let number = self.history.next;
        self.history.next += 1;
        match entry {
            Ok(data) => self.add(Added::Entry, data.len(), |rows| {
                rows.entries.push((number, data));
            }),
            Err(cause) => self.refuse(cause),
        }
        number
    }

    /// Lets the next commit trim the entries below `first`.
    pub(super) fn trim(&mut self, first: u64) {
        let first = first.min(self.history.next);
        if first <= self.history.first {
            return;
        }
        self.history.first = first;
        match &mut self.current.first {
            Some(earlier) => *earlier = first,
            None => self.add_single(Added::Trim, 0, |rows| rows.first = Some(first)),
        }
    }

    /// Lets the next commit delete the log.
    pub(super) fn delete_log(&mut self) {
        if let Some(first) = first_after_deletion(self.history.next) {
            self.history.next = first;
            self.trim(first);
        }
    }

    /// Adds what goes with the commit of `state`, or with its deletion.
    pub(super) fn complete_history(&mut self, state: Option<&dyn Storable>, is_changed: bool) {
        let Some(state) = state else {
            // A handler can commit again after its deletion.
            if is_changed || self.history.first < self.history.next {
                self.delete_log();
            }
            return;
        };
        self.store_birth();
        if !is_changed && self.history.digest.is_some() {
            return;
        }
        let view = match state.stored_view() {
            None => return,
            Some(Ok(view)) => {
                self.history.is_excused = false;
                view
            }
            Some(Err(_logged_at_the_start)) if self.history.is_excused => View::null(),
            Some(Err(cause)) => return self.refuse(cause),
        };
        if self.history.digest.replace(view.digest) != Some(view.digest) {
            self.add_single(Added::View, view.json.len(), |rows| rows.view = Some(view));
        }
    }
}
