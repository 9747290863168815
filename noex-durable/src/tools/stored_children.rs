//! The stored lists of dynamic children, for tools that work without a node. This is not part of the
//! public API. `noex-placement/src/dynamic/page.rs` explains the fields.

use std::collections::BTreeMap;

use bytes::Bytes;
use noex_core::codec::{decode_value, encode_value};
use serde::{Deserialize, Serialize};

use super::operator::Operator;
use crate::backend::pages::{BackendRows, Pages, Rows};
use crate::backend::{DYNAMIC_CHILDREN, Replacement, Row, StoreError};

/// One row of the list of a supervisor.
#[derive(Debug)]
pub struct StoredChildren(Row);

/// Unknown fields are refused, because writing the page would drop them.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Page {
    children: BTreeMap<String, Vec<Entry>>,
    runs: BTreeMap<u64, Run>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    tag: Tag,
    args: Bytes,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Tag {
    run: u64,
    count: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Run {
    count: u64,
    removed_at: u64,
}

impl StoredChildren {
    /// Reads the rows of one supervisor, or of all.
    ///
    /// # Errors
    /// Those of `rows`.
    pub async fn read(rows: &dyn Rows, supervisor: Option<&str>) -> Result<Vec<Self>, StoreError> {
        let mut found = Vec::new();
        let mut pages = Pages::new(DYNAMIC_CHILDREN);
        while let Some(page) = pages.next(rows).await? {
            for row in page {
                if supervisor.is_none_or(|name| belongs_to(&row, name)) {
                    found.push(Self(row));
                }
            }
        }
        Ok(found)
    }

    /// Returns the ids of the children in this row.
    ///
    /// # Errors
    /// [`StoreError::Codec`] if the row is damaged, or is from a newer release.
    pub fn ids(&self) -> Result<Vec<String>, StoreError> {
        Ok(self.decode()?.children.into_keys().collect())
    }

    /// Removes a child. Returns `false` if this row does not have it.
    ///
    /// # Errors
    /// Those of [`ids`](Self::ids) and of the store, and [`StoreError::Refused`] if a node has
    /// written the row since it was read.
    pub async fn remove(
        self,
        id: &str,
        rows: &BackendRows,
        operator: &mut Operator<'_>,
    ) -> Result<bool, StoreError> {
        let mut page = self.decode()?;
        let Some(entries) = page.children.remove(id) else {
            return Ok(false);
        };
        let now = operator.now.to_duration().as_secs();
        for entry in entries {
            if let Some(run) = page.runs.get_mut(&entry.tag.run) {
                run.removed_at = run.removed_at.max(now);
            }
        }

        let data = encode_value(&page).map_err(|error| StoreError::Codec(error.to_string()))?;
        let new = Row::plain(self.0.key.clone(), self.0.version.next(), Some(data));
        let lease = operator.lease().await?;
        if Replacement::new(self.0, new, None)
            .apply(&*rows.0, lease)
            .await?
        {
            Ok(true)
        } else {
            Err(StoreError::Refused(
                "a running node has just changed the list".into(),
            ))
        }
    }

    fn decode(&self) -> Result<Page, StoreError> {
        let Row {
            key, format, data, ..
        } = &self.0;
        let decoded = if *format > 0 {
            Err("a newer release of noex has written it".to_owned())
        } else {
            decode_value(data.as_deref().unwrap_or_default()).map_err(|error| error.to_string())
        };
        decoded.map_err(|cause| {
            let cause = cause.escape_debug();
            StoreError::Codec(format!("the list {:?} can't be loaded: {cause}", key.key))
        })
    }
}

/// The key of a row is `SUPERVISOR/NUMBER`.
fn belongs_to(row: &Row, supervisor: &str) -> bool {
    let key: String = decode_value(&row.key.key.0).unwrap_or_default();
    key.rsplit_once('/')
        .is_some_and(|(name, _)| name == supervisor)
}
