//! `Reader`: the reads of a copy, and `Batches`, which goes through a store in bounded memory.

use noex_durable::backend::pages::{Pages, Rows};
use noex_durable::backend::{Key, Row, StoreError, shape_keys};

use super::error::CopyError;

#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub(super) rows: &'a dyn Rows,
    /// Says whether the source or the target has failed.
    pub(super) error: fn(StoreError) -> CopyError,
}

impl<'a> Reader<'a> {
    /// Lists the states that are not deleted.
    pub(super) async fn states(self) -> Result<Batches<'a>, CopyError> {
        let kinds = self.rows.kinds_with_states().await.map_err(self.error)?;
        Ok(Batches {
            reader: self,
            kinds: kinds.iter().rev().map(|kind| Pages::new(kind)).collect(),
        })
    }

    /// Lists the claims, and the other rows of their kind.
    pub(super) fn claims(self) -> Batches<'a> {
        Batches {
            reader: self,
            kinds: vec![Pages::new(&Key::epoch_floor().kind)],
        }
    }

    /// Returns the keys of the rows with recorded shapes.
    pub(super) async fn shape_keys(self) -> Result<Vec<Key>, CopyError> {
        shape_keys(self.rows).await.map_err(self.error)
    }

    pub(super) async fn count_states(self) -> Result<u64, CopyError> {
        let mut count = 0;
        for mut pages in self.states().await?.kinds {
            while let Some(page) = pages.next_listed(self.rows).await.map_err(self.error)? {
                count += page.len() as u64;
            }
        }
        Ok(count)
    }

    /// Returns the row of each key. A deleted state can be `None`, or a row without data.
    pub(super) async fn read(self, keys: &[Key]) -> Result<Vec<Option<Row>>, CopyError> {
        let rows = self.rows.read(keys).await.map_err(self.error)?;
        Ok(rows.into_iter().map(|stored| Some(stored?.row)).collect())
    }

    /// Returns the rows of the keys that have data.
    pub(super) async fn read_existing(self, keys: &[Key]) -> Result<Vec<Row>, CopyError> {
        self.rows.read_existing(keys).await.map_err(self.error)
    }
}

pub(super) struct Batches<'a> {
    reader: Reader<'a>,
    /// The kinds that are left. The current one is the last.
    kinds: Vec<Pages>,
}

impl Batches<'_> {
    /// Returns the next rows. They have the same kind, and are sorted by key.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<Row>>, CopyError> {
        while let Some(pages) = self.kinds.last_mut() {
            let page = pages.next(self.reader.rows).await;
            if let Some(rows) = page.map_err(self.reader.error)? {
                return Ok(Some(rows));
            }
            self.kinds.pop();
        }
        Ok(None)
    }
}

pub(super) fn keys_of(rows: &[Row]) -> Vec<Key> {
    rows.iter().map(|row| row.key.clone()).collect()
}
