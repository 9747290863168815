//! Pure: `Origin`, which tells installations apart, and is the same in each backup and copy.

use bytes::Bytes;

use super::interface::Row;

/// The id of the first store in a line of copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin([u8; 8]);

impl Origin {
    /// Returns the origin of the store with this `id`, and with this row for its
    /// [epoch floor](super::Key::epoch_floor).
    #[must_use]
    pub fn of(id: u64, floor: Option<&Row>) -> Self {
        let stored = floor.and_then(|row| row.data.as_ref()?.first_chunk());
        match stored {
            // Releases before 0.1.3 write zeros.
            Some(origin) if *origin != [0; 8] => Self(*origin),
            Some(_) | None => Self(id.to_be_bytes()),
        }
    }

    /// Returns the data of the epoch floor of a copy.
    #[must_use]
    pub fn to_stored(self) -> Bytes {
        Bytes::copy_from_slice(&self.0)
    }

    pub(crate) const fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}
