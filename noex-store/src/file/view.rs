//! `View`: reads the tables as they were at one moment.

use std::ops::Bound::{Excluded, Included};

use bytes::Bytes;
use noex_durable::backend::{
    Content, Key, LeaseId, Row, Scan, StateInfo, StoredRow, StoredTime, Usage, Version,
};
use redb::{Error, ReadTransaction, ReadableTable, TableError};

use super::auxiliary::AuxiliaryView;
use super::tables::{ALARMS, COMPACTED, STATES, STORE, State, checksum, key_of};

pub(crate) struct View {
    pub(super) transaction: ReadTransaction,
    /// The id of the store.
    pub(crate) id: u64,
    /// The number of the latest lease.
    pub(crate) lease: LeaseId,
}

impl View {
    pub(super) fn new(transaction: ReadTransaction) -> Result<Self, Error> {
        let store = transaction
            .open_table(STORE)?
            .get(())?
            .map(|guard| guard.value());
        let (id, lease) = store.ok_or_else(|| Error::Corrupted("the store has no id".into()))?;
        Ok(Self {
            transaction,
            id,
            lease: LeaseId::new(lease),
        })
    }

    /// Returns `true` if the file can contain bytes of deleted states.
    pub(super) fn has_remains(&self) -> Result<bool, Error> {
        let table = match self.transaction.open_table(COMPACTED) {
            Err(TableError::TableDoesNotExist(_)) => return Ok(true),
            table => table?,
        };
        let lease = table.get(())?.map(|guard| guard.value());
        Ok(lease != Some(self.lease.get()))
    }

    pub(crate) fn auxiliary(&self) -> Result<AuxiliaryView, Error> {
        AuxiliaryView::open(&self.transaction)
    }

    pub(crate) fn read(&self, keys: Vec<Key>) -> Result<Vec<Option<StoredRow>>, Error> {
        let states = self.transaction.open_table(STATES)?;
        let auxiliary = self.auxiliary()?;
        let stored = |row, lease| StoredRow {
            row,
            lease: if lease == self.lease {
                Some(lease)
            } else {
                None
            },
        };

        let read = |key| {
            let Some(state) = states.get(key_of(&key))? else {
                let deleted = auxiliary.deleted(&key)?;
                return Ok(deleted.map(|last| stored(Row::deleted(key, last.version), last.lease)));
            };
            let (version, lease, format, due, data, sum) = state.value();
            if checksum(&key.key.0, version, format, due, data) != sum {
                return Err(Error::Corrupted(format!("wrong checksum of {key:?}")));
            }

            let data = Some(Bytes::copy_from_slice(data));
            let row = Row {
                key,
                version: Version::new(version),
                format,
                due: due.map(StoredTime::from_millis),
                data,
            };
            Ok(Some(stored(row, LeaseId::new(lease))))
        };
        keys.into_iter().map(read).collect()
    }

    pub(crate) fn scan(&self, scan: &Scan) -> Result<Vec<StateInfo>, Error> {
        match scan.due_by {
            Some(due_by) => self.alarms(scan, due_by),
            None => self.states(scan),
        }
    }

    fn states(&self, scan: &Scan) -> Result<Vec<StateInfo>, Error> {
        let states = self.transaction.open_table(STATES)?;
        let kind = scan.kind.as_bytes();
        let next_kind = successor(scan.kind.as_bytes());
        let start = match &scan.after {
            Some(after) => Excluded((kind, &*after.key.0)),
            None => Included((kind, &[][..])),
        };
        let mut page = Vec::new();
        for entry in states
            .range((start, Excluded((&*next_kind, &[][..]))))?
            .take(scan.limit)
        {
            let (name, state) = entry?;
            let (_, key) = name.value();
            page.push(info(key, state.value()));
        }
        Ok(page)
    }

    fn alarms(&self, scan: &Scan, due_by: StoredTime) -> Result<Vec<StateInfo>, Error> {
        let states = self.transaction.open_table(STATES)?;
        let alarms = self.transaction.open_table(ALARMS)?;
        let kind = scan.kind.as_bytes();
        let start = match &scan.after {
            Some(after) => Excluded((
                kind,
                after.due.map_or(0, StoredTime::as_millis),
                &*after.key.0,
            )),
            None => Included((kind, 0, &[][..])),
        };

        let mut page = Vec::new();
        for entry in alarms
            .range((start, Excluded((kind, due_by.as_millis() + 1, &[][..]))))?
            .take(scan.limit)
        {
            let (alarm, _) = entry?;
            let (_, _, key) = alarm.value();
            if let Some(state) = states.get((kind, key))? {
                page.push(info(key, state.value()));
            }
        }
        Ok(page)
    }

    pub(super) fn usage(&self) -> Result<Usage, Error> {
        let mut usage = Usage::default();
        for entry in self.transaction.open_table(STATES)?.iter()? {
            let (name, state) = entry?;
            let (kind, key) = name.value();
            let size = kind.len() + key.len() + info(key, state.value()).size;
            usage.add(
                &String::from_utf8_lossy(kind),
                Content::States,
                1,
                size as u64,
            );
        }
        self.auxiliary()?.add_usage(&mut usage)?;
        Ok(usage)
    }

    pub(crate) fn kinds(&self) -> Result<Vec<String>, Error> {
        let states = self.transaction.open_table(STATES)?;
        let mut kinds = Vec::new();
        let mut start = Vec::new();
        while let Some(entry) = states.range((&*start, &[][..])..)?.next() {
            let (name, _) = entry?;
            let (kind, _) = name.value();
            kinds.push(String::from_utf8_lossy(kind).into());
            start = successor(kind);
        }
        Ok(kinds)
    }
}

/// Returns the smallest byte string that is greater than `bytes`.
fn successor(bytes: &[u8]) -> Vec<u8> {
    [bytes, &[0]].concat()
}

fn info(key: &[u8], state: State<'_>) -> StateInfo {
    let (version, _, format, due, data, _) = state;
    StateInfo {
        key: key.into(),
        version,
        format,
        size: data.len(),
        due: due.map(StoredTime::from_millis),
    }
}
