//! `Target`: the store that receives a copy.

use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;

use noex_durable::backend::pages::Rows;
use noex_durable::backend::{Key, Origin, Row, StoreError, Version};

use super::auxiliary_rows::AuxiliaryPages;
use super::error::CopyError;
use super::mark::Mark;
use super::reader::{Reader, keys_of};
use super::sole_lease::SoleLease;
use crate::file::{FileStore, disk};
use crate::open::{IfMissing, file_of, open_database};
use crate::portable::{AuxiliaryRow, Portable};

pub(super) struct Target {
    lease: SoleLease,
    path: Option<PathBuf>,
    mark: Mark,
}

impl Target {
    pub(super) async fn open(url: &str, source_id: u64) -> Result<Self, CopyError> {
        let path = file_of(url);
        let mark = Mark { source: source_id };
        let backend = match path.clone() {
            Some(path) => FileStore::open_target(path, mark.row())
                .await
                .map(|store| Arc::new(store) as Arc<dyn Portable>),
            None => open_database(url, IfMissing::CreateWith(&mark.row())).await,
        };
        let backend = backend.map_err(CopyError::Target)?;
        if backend.id() == source_id {
            return Err(CopyError::SameStore);
        }
        let lease = SoleLease::begin(backend)
            .await
            .map_err(CopyError::of_target)?;
        Ok(Self {
            lease: lease.ok_or(CopyError::TargetInUse)?,
            path,
            mark,
        })
    }

    pub(super) fn reader(&self) -> Reader<'_> {
        Reader {
            rows: &self.lease.rows,
            error: CopyError::Target,
        }
    }

    pub(super) fn auxiliary_rows(&self) -> AuxiliaryPages<'_> {
        AuxiliaryPages::new(&*self.lease.backend, CopyError::Target)
    }

    /// Marks the target, or checks the mark of an earlier run. Returns `false`, and changes nothing,
    /// if the target has auxiliary rows, or other states than the controls of jobs, but no mark.
    pub(super) async fn mark(&self) -> Result<bool, CopyError> {
        match self.stored_mark().await? {
            None if self.auxiliary_rows().next().await?.is_some() => return Ok(false),
            None => {
                // A node stores these at its start, so they don't show that the store was used.
                let mut states = self.reader().states().await?;
                while let Some(rows) = states.next().await? {
                    if !rows.iter().all(|row| row.key.is_job_controls()) {
                        return Ok(false);
                    }
                }
                self.put(vec![self.mark.row()]).await?;
            }
            Some(mark) if mark.source != self.mark.source => return Err(CopyError::OtherSource),
            Some(_) => {}
        }
        if let Some(path) = &self.path {
            FileStore::make_private(path).map_err(CopyError::Target)?;
        }
        Ok(true)
    }

    pub(super) async fn unmark(&self) -> Result<(), CopyError> {
        self.put(vec![deleted(self.mark.row())]).await
    }

    /// Makes all later epochs higher than `highest`, and records the `origin` of the source.
    pub(super) async fn raise_epochs(
        &self,
        highest: Version,
        origin: Origin,
    ) -> Result<(), CopyError> {
        let mut claims = self.reader().claims();
        while let Some(mut rows) = claims.next().await? {
            // The keys of the other rows of this kind are not UTF-8.
            rows.retain(|row| row.version < highest && str::from_utf8(&row.key.key.0).is_ok());
            for row in &mut rows {
                row.version = highest;
            }
            self.put(rows).await?;
        }
        let version = highest.max(Version::FIRST);
        let floor = Row::plain(Key::epoch_floor(), version, Some(origin.to_stored()));
        self.put(vec![floor]).await
    }

    /// Writes the rows that the target does not have yet. A version can't go down, so a row gets a
    /// higher one than its own if the target has had another state with this key.
    pub(super) async fn put(&self, rows: Vec<Row>) -> Result<(), CopyError> {
        self.check_is_unused().await?;
        let stored = self.reader().read(&keys_of(&rows)).await?;

        let mut first = Vec::new();
        let mut second = Vec::new();
        for (row, stored) in rows.into_iter().zip(stored) {
            match stored {
                None => first.push(row),
                Some(stored) if is_copy(&stored, &row) => {}
                // A row of another lease can only be replaced by the next version.
                Some(stored) => {
                    let version = stored.version.next();
                    let next = Row {
                        version,
                        ..row.clone()
                    };
                    if row.version > version {
                        second.push(row);
                    }
                    first.push(next);
                }
            }
        }

        self.write(first).await?;
        self.write(second).await
    }

    /// Removes the auxiliary rows that an earlier run has copied.
    pub(super) async fn clear_auxiliary(&self) -> Result<(), CopyError> {
        let SoleLease {
            backend, number, ..
        } = &self.lease;
        while backend.clear(*number).await.map_err(CopyError::of_target)? {
            self.check_is_unused().await?;
        }
        Ok(())
    }

    pub(super) async fn put_auxiliary(&self, rows: Vec<AuxiliaryRow>) -> Result<(), CopyError> {
        self.check_is_unused().await?;
        self.check_has_room(rows.iter().map(AuxiliaryRow::size).sum())?;
        self.lease
            .backend
            .import(self.lease.number, rows.into())
            .await
            .map_err(CopyError::of_target)
    }

    pub(super) async fn check_is_unused(&self) -> Result<(), CopyError> {
        let is_unused = self.lease.renew().await.map_err(CopyError::of_target)?;
        if is_unused {
            Ok(())
        } else {
            Err(CopyError::TargetInUse)
        }
    }

    pub(super) async fn close(self) {
        self.lease.end().await;
    }

    async fn write(&self, rows: Vec<Row>) -> Result<(), CopyError> {
        if rows.is_empty() {
            return Ok(());
        }

        let data = rows.iter().filter_map(|row| row.data.as_ref());
        self.check_has_room(data.map(|data| data.len()).sum())?;

        let refused = self
            .lease
            .backend
            .write(
                self.lease.number,
                rows.into_iter().map(Into::into).collect(),
            )
            .await
            .map_err(CopyError::of_target)?;
        if refused.is_empty() {
            Ok(())
        } else {
            Err(CopyError::TargetInUse)
        }
    }

    /// Fails if rows of this size would take the reserve of a file's disk.
    fn check_has_room(&self, bytes: usize) -> Result<(), CopyError> {
        // A row can take twice its size in the file.
        if let Some(path) = &self.path
            && let Ok(file) = File::open(path)
            && disk::space_of(&file).is_some_and(|space| space.spare() <= 2 * bytes as u64)
        {
            return Err(CopyError::NoRoom);
        }
        Ok(())
    }

    async fn stored_mark(&self) -> Result<Option<Mark>, CopyError> {
        let rows = self.reader().read_existing(&[Mark::key()]).await?;
        Ok(rows.first().and_then(Mark::of))
    }
}

/// Fails if `store` is the target of a copy that was not finished.
pub(crate) async fn check_is_whole(store: &dyn Rows) -> Result<(), StoreError> {
    if store.read_existing(&[Mark::key()]).await?.is_empty() {
        return Ok(());
    }
    let reason = "it is an unfinished copy; run the same `noex store` command again to finish it";
    Err(StoreError::Invalid(reason.into()))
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
