//! `Reader`: the reads of a copy, and `Batches`, which goes through a store in bounded memory.

use std::sync::Arc;

use noex_gen_server::StoreError;
use noex_gen_server::store::backend::{Backend, Key, Row, Scan, StateInfo, is_state};

use super::error::CopyError;
use crate::file::Snapshot;

/// A batch ends at this number of rows, or when it has reached this size.
const BATCH_ROWS: usize = 256;
const BATCH_BYTES: usize = 2 << 20;

#[derive(Clone, Copy)]
pub(super) enum Reader<'a> {
    SourceFile(&'a Snapshot),
    Source(&'a dyn Backend),
    Target(&'a dyn Backend),
}

impl<'a> Reader<'a> {
    /// Lists the states that are not deleted.
    pub(super) async fn states(self) -> Result<Batches<'a>, CopyError> {
        let kinds = match self {
            Self::SourceFile(file) => file.read(|view| view.kinds()),
            Self::Source(store) | Self::Target(store) => store.kinds().await.map_err(Into::into),
        };
        let mut kinds = kinds.map_err(|it| self.error(it))?;
        kinds.retain(|kind| is_state(kind));
        Ok(Batches::new(self, kinds.into_iter().rev().map(Arc::from)))
    }

    /// Lists the claims, and the other rows of their kind.
    pub(super) fn claims(self) -> Batches<'a> {
        Batches::new(self, [Key::epoch_floor().kind])
    }

    pub(super) async fn count_states(self) -> Result<u64, CopyError> {
        let (mut states, mut count) = (self.states().await?, 0);
        while let Some(page) = states.next_page(usize::MAX).await? {
            count += page.len() as u64;
        }
        Ok(count)
    }

    /// Returns the row of each key. A deleted state can be `None`, or a row without data.
    pub(super) async fn read(self, keys: &[Key]) -> Result<Vec<Option<Row>>, CopyError> {
        let rows = match self {
            Self::SourceFile(file) => file.read(|view| view.read(keys.to_vec())),
            Self::Source(store) | Self::Target(store) => store.read(keys).await.map_err(Into::into),
        };
        let rows = rows.map_err(|it| self.error(it))?;
        Ok(rows.into_iter().map(|it| Some(it?.row)).collect())
    }

    /// Returns the rows of the keys that have data.
    pub(super) async fn read_existing(self, keys: &[Key]) -> Result<Vec<Row>, CopyError> {
        let rows = self.read(keys).await?.into_iter().flatten();
        Ok(rows.filter(|row| row.data.is_some()).collect())
    }

    async fn scan(self, scan: &Scan) -> Result<Vec<StateInfo>, CopyError> {
        let page = match self {
            Self::SourceFile(file) => file.read(|view| view.scan(scan)),
            Self::Source(store) | Self::Target(store) => store.scan(scan).await.map_err(Into::into),
        };
        page.map_err(|it| self.error(it))
    }

    const fn error(self, error: StoreError) -> CopyError {
        match self {
            Self::SourceFile(_) | Self::Source(_) => CopyError::Source(error),
            Self::Target(_) => CopyError::Target(error),
        }
    }
}

pub(super) struct Batches<'a> {
    reader: Reader<'a>,
    /// The kinds that are left. The current one is the last.
    kinds: Vec<Arc<str>>,
    after: Option<StateInfo>,
}

impl<'a> Batches<'a> {
    fn new(reader: Reader<'a>, kinds: impl IntoIterator<Item = Arc<str>>) -> Self {
        Self {
            reader,
            kinds: kinds.into_iter().collect(),
            after: None,
        }
    }

    /// Returns the next rows. They have the same kind, and are sorted by key.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<Row>>, CopyError> {
        match self.next_page(BATCH_BYTES).await? {
            Some(keys) => self.reader.read_existing(&keys).await.map(Some),
            None => Ok(None),
        }
    }

    async fn next_page(&mut self, bytes_max: usize) -> Result<Option<Vec<Key>>, CopyError> {
        while let Some(kind) = self.kinds.last() {
            let scan = Scan {
                kind: Arc::clone(kind),
                due_by: None,
                after: self.after.take(),
                limit: BATCH_ROWS,
            };
            let (mut keys, mut bytes) = (Vec::new(), 0);
            for state in self.reader.scan(&scan).await? {
                bytes += state.size;
                keys.push(Key {
                    kind: Arc::clone(kind),
                    key: state.key.clone(),
                });
                self.after = Some(state);
                if bytes >= bytes_max {
                    break;
                }
            }
            if !keys.is_empty() {
                return Ok(Some(keys));
            }
            self.kinds.pop();
        }
        Ok(None)
    }
}

pub(super) fn keys_of(rows: &[Row]) -> Vec<Key> {
    rows.iter().map(|row| row.key.clone()).collect()
}
