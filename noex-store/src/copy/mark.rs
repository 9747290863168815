//! Pure: `Mark`, the row that the target of a copy has until the copy is finished.

use noex_durable::backend::{Key, Row, StoredTime, Version, is_state};

#[derive(Clone, Copy)]
pub(crate) struct Mark {
    /// The id of the source.
    pub(super) source: u64,
    /// The sum of the checksums of the target's states. The copy changes it in the same transaction
    /// as the states. The first release ignores the mark, so its changes leave a wrong sum.
    pub(super) sum: u64,
    version: Version,
}

impl Mark {
    pub(super) const fn new(source: u64) -> Self {
        Self {
            source,
            sum: 0,
            version: Version::FIRST,
        }
    }

    /// Returns `None` if the mark is deleted.
    pub(super) fn of(row: &Row) -> Option<Self> {
        let (numbers, _) = row.data.as_ref()?.as_chunks::<8>();
        let number = |index: usize| {
            numbers
                .get(index)
                .map_or(0, |bytes| u64::from_le_bytes(*bytes))
        };
        Some(Self {
            source: number(0),
            sum: number(1),
            version: row.version,
        })
    }

    pub(crate) fn key() -> Key {
        // This is not UTF-8, so it is not the name of an item.
        Key::claim(b"\xfdcopy")
    }

    /// Records a write that replaces the rows `old` with the rows `new`.
    pub(super) fn handle_write(&mut self, old: &[Row], new: &[Row]) {
        self.sum = self.sum.wrapping_sub(sum_of(old)).wrapping_add(sum_of(new));
        self.version = self.version.next();
    }

    pub(super) fn row(self) -> Row {
        let data = [self.source, self.sum].map(u64::to_le_bytes).concat();
        Row::plain(Self::key(), self.version, Some(data.into()))
    }
}

/// Adds up the checksums of the states among `rows`. Deleted states don't count.
pub(super) fn sum_of(rows: &[Row]) -> u64 {
    let checksum = |row: &Row| {
        if !is_state(&row.key.kind) {
            return None;
        }
        let data = row.data.as_ref()?;
        let mut sum = crc32fast::Hasher::new();
        for number in [
            row.version.get(),
            row.format.into(),
            row.due.map_or(u64::MAX, StoredTime::as_millis),
        ] {
            sum.update(&number.to_le_bytes());
        }
        sum.update(row.key.kind.as_bytes());
        sum.update(&row.key.key.0);
        sum.update(data);
        Some(u64::from(sum.finalize()))
    };
    rows.iter().filter_map(checksum).fold(0, u64::wrapping_add)
}
