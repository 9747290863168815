//! `Rows`, the reads of a store that need no lease, and `Pages`, which goes through the states of a
//! kind in bounded memory. This is not part of the public API.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;

use super::auxiliary_tables::AuxiliaryTables;
use super::interface::{Backend, Key, Row, Scan, StateInfo, StoredRow, is_state};
use super::{StoreError, Usage};

/// A page ends at this number of rows, or when it has reached this size.
const PAGE_ROWS: usize = 256;
pub(crate) const PAGE_BYTES: usize = 2 << 20;

/// The answer to a read.
pub type Reading<'a, T> = Pin<Box<dyn Future<Output = Result<T, StoreError>> + Send + 'a>>;

/// A store that is only read. The methods are those of [`Backend`].
pub trait Rows: Send + Sync {
    /// See [`Backend::read`].
    fn read<'a>(&'a self, keys: &'a [Key]) -> Reading<'a, Vec<Option<StoredRow>>>;

    /// See [`Backend::scan`].
    fn scan<'a>(&'a self, scan: &'a Scan) -> Reading<'a, Vec<StateInfo>>;

    /// See [`Backend::kinds`].
    fn kinds(&self) -> Reading<'_, Vec<String>>;

    /// See [`Backend::auxiliary`]. Only its reads may be used, with
    /// [`NO_LEASE`](super::NO_LEASE).
    fn auxiliary(&self) -> &dyn AuxiliaryTables;

    /// Measures all rows. Only the reader of a tool does this, because it can take long.
    fn usage(&self) -> Reading<'_, Usage> {
        Box::pin(async { Err(StoreError::Invalid("a node can't measure its store".into())) })
    }

    /// Returns the rows of the keys that have data.
    fn read_existing<'a>(&'a self, keys: &'a [Key]) -> Reading<'a, Vec<Row>> {
        Box::pin(async {
            let mut rows = Vec::new();
            for stored in self.read(keys).await? {
                if let Some(stored) = stored
                    && stored.row.data.is_some()
                {
                    rows.push(stored.row);
                }
            }
            Ok(rows)
        })
    }

    /// Returns the kinds that have a state, sorted. A database also has rows of deleted states.
    fn kinds_with_states(&self) -> Reading<'_, Vec<String>> {
        Box::pin(async {
            let mut kinds = Vec::new();
            for kind in self.kinds().await? {
                let first = Scan::first_states(kind.as_str().into(), 1);
                if is_state(&kind) && !self.scan(&first).await?.is_empty() {
                    kinds.push(kind);
                }
            }
            Ok(kinds)
        })
    }
}

/// Reads through the backend of a node.
#[derive(Debug)]
#[expect(clippy::exhaustive_structs, reason = "a transparent wrapper")]
pub struct BackendRows(pub Arc<dyn Backend>);

impl Rows for BackendRows {
    fn read<'a>(&'a self, keys: &'a [Key]) -> Reading<'a, Vec<Option<StoredRow>>> {
        Box::pin(async { Ok(self.0.read(keys).await?) })
    }

    fn scan<'a>(&'a self, scan: &'a Scan) -> Reading<'a, Vec<StateInfo>> {
        Box::pin(async { Ok(self.0.scan(scan).await?) })
    }

    fn kinds(&self) -> Reading<'_, Vec<String>> {
        Box::pin(async { Ok(self.0.kinds().await?) })
    }

    fn auxiliary(&self) -> &dyn AuxiliaryTables {
        self.0.auxiliary()
    }
}

/// A position in the states of one kind, which are ordered by key. A state that exists from the
/// first page to the last one is returned exactly once.
#[derive(Debug)]
pub struct Pages {
    scan: Scan,
    /// The states that were listed, but not returned yet.
    listed: VecDeque<StateInfo>,
}

impl Pages {
    /// Returns the position before the first state.
    #[must_use]
    pub fn new(kind: &str) -> Self {
        Self {
            scan: Scan::first_states(kind.into(), PAGE_ROWS),
            listed: VecDeque::new(),
        }
    }

    /// Returns the next rows, or `None` after the last one. A page can be empty.
    ///
    /// # Errors
    /// Those of `rows`.
    pub async fn next(&mut self, rows: &dyn Rows) -> Result<Option<Vec<Row>>, StoreError> {
        let Some(listed) = self.next_listed(rows).await? else {
            return Ok(None);
        };
        let mut keys = Vec::new();
        let mut bytes = 0;
        self.listed = listed.into();
        while bytes < PAGE_BYTES
            && let Some(StateInfo { key, size, .. }) = self.listed.pop_front()
        {
            let kind = Arc::clone(&self.scan.kind);
            bytes += size;
            keys.push(Key { kind, key });
        }
        rows.read_existing(&keys).await.map(Some)
    }

    /// Like [`next`](Self::next), without the data of the states.
    ///
    /// # Errors
    /// Those of `rows`.
    pub async fn next_listed(
        &mut self,
        rows: &dyn Rows,
    ) -> Result<Option<Vec<StateInfo>>, StoreError> {
        if !self.listed.is_empty() {
            return Ok(Some(std::mem::take(&mut self.listed).into()));
        }
        let listed = rows.scan(&self.scan).await?;
        let Some(last) = listed.last() else {
            return Ok(None);
        };
        self.scan.after = Some(last.clone());
        Ok(Some(listed))
    }
}
