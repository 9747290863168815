//! Pure: `Mark`, the row that the target of a copy has until the copy is finished.

use noex_durable::backend::{Key, Row, Version};

#[derive(Clone, Copy)]
pub(crate) struct Mark {
    /// The id of the source.
    pub(super) source: u64,
}

impl Mark {
    /// Returns `None` if the mark is deleted. Any bytes after the id are ignored.
    pub(super) fn of(row: &Row) -> Option<Self> {
        let id = row.data.as_ref()?.first_chunk();
        let source = id.map_or(0, |bytes| u64::from_le_bytes(*bytes));
        Some(Self { source })
    }

    pub(crate) fn key() -> Key {
        // This is not UTF-8, so it is not the name of an item.
        Key::claim(b"\xfdcopy")
    }

    pub(super) fn row(self) -> Row {
        let data = self.source.to_le_bytes().to_vec();
        Row::plain(Self::key(), Version::FIRST, Some(data.into()))
    }
}
