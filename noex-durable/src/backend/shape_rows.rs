//! Where a store keeps the shapes that each protocol has had. The rows have the kind of claims, so no
//! release lists them as states.
//!
//! Each protocol has its own row, so that one damaged byte can't lose all shapes. The shape is not
//! in each state, because each write would pay for it, and a changed key never finds the row that
//! would show it.

use super::pages::Rows;
use super::{CLAIMS, Key, Scan, StateInfo, StoreError};

/// This is not UTF-8, so it does not begin the name of an item.
const PREFIX: &[u8] = b"\xfdshapes/";

const PAGE_SIZE: usize = 256;

impl Key {
    /// Returns the key of the row with the recorded shapes of a `protocol`.
    #[must_use]
    pub fn shapes(protocol: &str) -> Self {
        Self::claim(&[PREFIX, protocol.as_bytes()].concat())
    }

    /// The reverse of [`shapes`](Self::shapes). Returns `None` for other keys.
    pub(crate) fn protocol_of_shapes(&self) -> Option<&str> {
        str::from_utf8(self.key.0.strip_prefix(PREFIX)?).ok()
    }
}

/// Lists the keys of all rows with recorded shapes, sorted by protocol.
///
/// # Errors
/// Those of `rows`.
pub async fn shape_keys(rows: &dyn Rows) -> Result<Vec<Key>, StoreError> {
    let mut keys = Vec::new();
    let mut scan = Scan::first_states(CLAIMS.into(), PAGE_SIZE);
    scan.after = Some(StateInfo {
        // The protocol name can be empty.
        key: PREFIX[..PREFIX.len() - 1].into(),
        ..StateInfo::default()
    });
    loop {
        let mut page = rows.scan(&scan).await?;
        page.retain(|row| row.key.0.starts_with(PREFIX));
        keys.extend(page.iter().map(|row| Key::claim(&row.key.0)));
        if page.len() < PAGE_SIZE {
            return Ok(keys);
        }
        scan.after = page.pop();
    }
}
