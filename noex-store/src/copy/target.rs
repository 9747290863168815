//! `Target`: the store that receives a copy, and the mark that it has until the copy is finished.

use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use noex_gen_server::StoreError;
use noex_gen_server::store::backend::{Backend, Key, Row};

use super::error::CopyError;
use super::reader::{Reader, keys_of};
use super::sole_lease::SoleLease;
use crate::file::FileStore;
use crate::open::{IfMissing, file_of, open_database};

pub(super) struct Target {
    lease: SoleLease,
    path: Option<PathBuf>,
    /// Its data is the id of the source.
    mark: Row,
}

impl Target {
    pub(super) async fn open(url: &str, source_id: u64) -> Result<Self, CopyError> {
        let (path, mark) = (file_of(url), row(mark_key(), 1, source_id));
        let backend = match path.clone() {
            Some(path) => {
                let file = FileStore::open_target(path, mark.clone()).await;
                file.map(|it| Arc::new(it) as Arc<dyn Backend>)
            }
            None => open_database(url, IfMissing::Create).await,
        };
        let backend = backend.map_err(CopyError::Target)?;
        if backend.id() == source_id {
            return Err(CopyError::SameStore);
        }
        let lease = SoleLease::begin(backend).await;
        let lease = lease.map_err(CopyError::of_target)?;
        Ok(Self {
            lease: lease.ok_or(CopyError::TargetInUse)?,
            path,
            mark,
        })
    }

    pub(super) fn reader(&self) -> Reader<'_> {
        Reader::Target(&*self.lease.backend)
    }

    /// Returns `true` if the target is an unfinished copy of the source.
    pub(super) async fn is_marked(&self) -> Result<bool, CopyError> {
        match self.reader().read_existing(&[mark_key()]).await?.pop() {
            Some(mark) if mark.data != self.mark.data => Err(CopyError::OtherSource),
            mark => Ok(mark.is_some()),
        }
    }

    /// Prepares the target for the first state.
    pub(super) async fn mark(&self) -> Result<(), CopyError> {
        if let Some(path) = &self.path {
            FileStore::make_private(path).map_err(CopyError::Target)?;
        }
        self.put(vec![self.mark.clone()]).await
    }

    pub(super) async fn unmark(&self) -> Result<(), CopyError> {
        self.put(vec![deleted(self.mark.clone())]).await
    }

    /// Makes all later epochs higher than `highest`.
    pub(super) async fn raise_epochs(&self, highest: u64) -> Result<(), CopyError> {
        let mut claims = self.reader().claims();
        while let Some(mut rows) = claims.next().await? {
            // The keys of the other rows of this kind are not UTF-8.
            rows.retain(|row| row.version < highest && str::from_utf8(&row.key.key.0).is_ok());
            rows.iter_mut().for_each(|row| row.version = highest);
            self.put(rows).await?;
        }
        let floor = row(Key::epoch_floor(), highest.max(1), 0);
        self.put(vec![floor]).await
    }

    /// Writes the rows that the target does not have yet. A version can't go down, so a row gets a
    /// higher one than its own if the target has had another state with this key.
    pub(super) async fn put(&self, rows: Vec<Row>) -> Result<(), CopyError> {
        self.check_is_unused().await?;
        let stored = self.reader().read(&keys_of(&rows)).await?;
        let (mut first, mut second) = (Vec::new(), Vec::new());
        for (row, stored) in rows.into_iter().zip(stored) {
            match stored {
                None => first.push(row),
                Some(stored) if is_copy(&stored, &row) => {}
                // A row of another lease can only be replaced by the next version.
                Some(stored) => {
                    let version = stored.version + 1;
                    second.extend((row.version > version).then(|| row.clone()));
                    first.push(Row { version, ..row });
                }
            }
        }
        for rows in [first, second].into_iter().filter(|it| !it.is_empty()) {
            let refused = self.lease.backend.write(self.lease.number, rows.into());
            if !refused.await.map_err(CopyError::of_target)?.is_empty() {
                return Err(CopyError::TargetInUse);
            }
        }
        Ok(())
    }

    pub(super) async fn check_is_unused(&self) -> Result<(), CopyError> {
        let is_unused = self.lease.renew().await.map_err(CopyError::of_target)?;
        is_unused.then_some(()).ok_or(CopyError::TargetInUse)
    }

    pub(super) async fn close(self) {
        if !self.lease.backend.is_shared() {
            // A release that does not know the floor of the epochs continues from the last lease.
            let _the_floor_is_stored = self.lease.backend.begin_lease().await;
        }
        self.lease.end().await;
    }
}

/// Fails if `store` is the target of a copy that was not finished.
pub(crate) async fn check_is_whole(store: &dyn Backend) -> Result<(), StoreError> {
    let mark = store.read(&[mark_key()]).await?.pop().flatten();
    mark.and_then(|it| it.row.data)
        .map_or(Ok(()), |_| Err(unfinished()))
}

pub(super) fn unfinished() -> StoreError {
    let reason = "it is an unfinished copy; run the same `noex store` command again to finish it";
    StoreError::Invalid(reason.into())
}

pub(super) fn mark_key() -> Key {
    // This is not UTF-8, so it is not the name of an item.
    Key::claim(b"\xfdcopy")
}

pub(super) fn is_copy(copy: &Row, original: &Row) -> bool {
    copy.version >= original.version
        && (copy.format, copy.due, &copy.data) == (original.format, original.due, &original.data)
}

pub(super) fn deleted(row: Row) -> Row {
    Row {
        due: None,
        data: None,
        ..row
    }
}

fn row(key: Key, version: u64, data: u64) -> Row {
    Row {
        key,
        version,
        format: 0,
        due: None,
        data: Some(Bytes::copy_from_slice(&data.to_le_bytes())),
    }
}
