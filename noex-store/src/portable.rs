//! `Portable`: how a copy takes all auxiliary rows out of one backend, and puts them into another.

use std::sync::Arc;

use bytes::Bytes;
use noex_durable::backend::auxiliary::{Message, Receipt, Receiver, View};
use noex_durable::backend::{Answer, Backend, Key, LeaseId, StoredTime};

use crate::retirement::Retire;

/// A store that can list its auxiliary rows.
pub(crate) trait Export: Sync {
    /// Returns the rows of `table` that follow `after`, which is a row of the same table. The limits
    /// of a page hold, and only the last page is empty. Missing tables read as empty.
    ///
    /// The rows are ordered by the bytes of the kind and of the key, and then as [`AuxiliaryRow`] says.
    /// Entries below the `first` of their log are left out, even if they are not purged yet.
    fn export<'a>(
        &'a self,
        table: AuxiliaryTable,
        after: Option<&'a AuxiliaryRow>,
    ) -> Answer<'a, Vec<AuxiliaryRow>>;
}

/// A backend that can be the source and the target of a copy. No node uses it meanwhile.
///
/// The methods that take a `lease` fail with `LeaseLost` unless it exists for their whole duration.
pub(crate) trait Portable: Backend + Export + Retire {
    /// Stores a page of `export` in one transaction. The store has none of its rows yet. Messages keep
    /// their numbers, and those that are sent later get higher ones.
    fn import(&self, lease: LeaseId, rows: Arc<[AuxiliaryRow]>) -> Answer<'_, ()>;

    /// Removes some auxiliary rows of any table, including trimmed entries. Returns `true` if more may be
    /// left. Missing tables count as empty.
    fn clear(&self, lease: LeaseId) -> Answer<'_, bool>;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AuxiliaryTable {
    Receipts,
    Messages,
    Trims,
    Entries,
    Views,
}

impl AuxiliaryTable {
    pub(crate) const ALL: [Self; 5] = [
        Self::Receipts,
        Self::Messages,
        Self::Trims,
        Self::Entries,
        Self::Views,
    ];
}

/// A stored row of one of the auxiliary tables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AuxiliaryRow {
    /// Ordered by id and part.
    Receipt(Key, Receipt),
    /// A message or a timer. Ordered by lane and number; the slot does not count.
    Message(Receiver, Message),
    /// The `first` of a log, or the [remnant](Key::remnant) of a deleted one.
    Trim(Key, u64),
    /// With the time at which it was stored, if that is known. Ordered by number.
    Entry(Key, u64, Bytes, Option<StoredTime>),
    View(Key, View),
}

impl AuxiliaryRow {
    /// Returns the size of the value, which counts for the limits of a page.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Receipt(_, receipt) => receipt.size(),
            Self::Message(_, message) => message.data.len(),
            Self::Trim(..) => 0,
            Self::Entry(_, _, data, _) => data.len(),
            Self::View(_, view) => view.json.len(),
        }
    }
}
