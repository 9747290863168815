//! `Sections`: finds auxiliary rows by their names, in a read or a write transaction.

use bytes::Bytes;
use noex_durable::backend::auxiliary_tables::page_of;
use noex_durable::backend::{Key, LeaseId, Version};
use redb::{Error, ReadableTable, TableDefinition};

use super::layout::{Fields, Section, VerifiedRow, verified};
use crate::file::tables::LastWrite;

pub(crate) const AUXILIARY: TableDefinition<'_, Raw, Raw> = TableDefinition::new("noex_further");

pub(super) type Raw = &'static [u8];

/// The table, or `None` if the file has never had an auxiliary row.
pub(crate) struct Sections<T>(pub(super) Option<T>);

impl<T: ReadableTable<Raw, Raw>> Sections<T> {
    /// Returns the version of a deleted state, and the lease that has deleted it.
    pub(crate) fn deleted(&self, server: &Key) -> Result<Option<LastWrite>, Error> {
        if self.0.is_none() {
            return Ok(None);
        }
        let Some(row) = self.get(Section::Deleted.of(server))? else {
            return Ok(None);
        };
        let mut value = row.fields();
        Ok(Some(LastWrite {
            version: Version::new(value.number()),
            lease: LeaseId::new(value.number()),
        }))
    }

    /// Returns the number below which a log is trimmed.
    pub(super) fn trim(&self, server: &Key) -> Result<u64, Error> {
        let stored = self.get(Section::Trims.of(server))?;
        Ok(stored.map_or(1, |row| row.fields().number()))
    }

    pub(super) fn get(&self, name: Fields) -> Result<Option<VerifiedRow>, Error> {
        let Some(table) = &self.0 else {
            return Ok(None);
        };
        let Some(stored) = table.get(&*name.0)? else {
            return Ok(None);
        };
        verified_row(name, stored.value()).map(Some)
    }

    /// Returns the rows from the name `start`, up to but not including `end`.
    pub(super) fn range<'a>(
        &'a self,
        start: &Fields,
        end: &Fields,
    ) -> Result<impl DoubleEndedIterator<Item = Result<VerifiedRow, Error>> + use<'a, T>, Error>
    {
        let range = match &self.0 {
            Some(table) if start < end => Some(table.range(&*start.0..&*end.0)?),
            Some(_) | None => None,
        };
        Ok(range.into_iter().flatten().map(|row| {
            let (name, stored) = row?;
            verified_row(Fields(name.value().into()), stored.value())
        }))
    }

    /// Returns the rows with names that begin with `start`.
    pub(super) fn under<'a>(
        &'a self,
        start: &Fields,
    ) -> Result<impl DoubleEndedIterator<Item = Result<VerifiedRow, Error>> + use<'a, T>, Error>
    {
        self.range(start, &start.clone().end())
    }

    pub(super) fn first(&self, start: &Fields, end: &Fields) -> Result<Option<VerifiedRow>, Error> {
        self.range(start, end)?.next().transpose()
    }

    /// Counts the rows with names that begin with `start`, without reading their values.
    pub(super) fn count(&self, start: &Fields, limit: usize) -> Result<usize, Error> {
        self.count_between(start, &start.clone().end(), limit)
    }

    /// Like [`count`](Self::count), for the rows of a [`range`](Self::range).
    pub(super) fn count_between(
        &self,
        start: &Fields,
        end: &Fields,
        limit: usize,
    ) -> Result<usize, Error> {
        let Some(table) = &self.0 else {
            return Ok(0);
        };
        let mut count = 0;
        for row in table.range(&*start.0..&*end.0)?.take(limit) {
            row?;
            count += 1;
        }
        Ok(count)
    }
}

pub(super) fn verified_row(name: Fields, stored: &[u8]) -> Result<VerifiedRow, Error> {
    let value = Bytes::copy_from_slice(verified(&name.0, stored)?);
    Ok(VerifiedRow { name, value })
}

/// Like [`page_of`], for rows that can fail to be read.
pub(super) fn page<R>(
    rows: impl Iterator<Item = Result<R, Error>>,
    size: impl Fn(&R) -> usize,
) -> Result<Vec<R>, Error> {
    let size = |row: &Result<R, Error>| row.as_ref().map_or(0, &size);
    page_of(rows, size).into_iter().collect()
}
