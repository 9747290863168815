//! `Tables`: the layout of the file, and its transactions.

use std::cell::Cell;
use std::ops::Bound::{Excluded, Included};

use bytes::Bytes;
use noex_core::id::Creation;
use noex_gen_server::store::backend::{Key, Row, Scan, StateInfo, StoredRow};
use redb::{Database, Error, ReadableDatabase, ReadableTable, TableDefinition, WriteTransaction};

use super::migrations::{migrate, schema_of};
use crate::schema::Schema;

/// The id of the store, and the number of its current lease.
const STORE: TableDefinition<'_, (), (u64, u64)> = TableDefinition::new("noex_store");

/// The states, indexed by kind (the server's protocol name) and key. The kind is stored as bytes,
/// so that redb can compare it without decoding it.
const STATES: TableDefinition<'_, (&[u8], &[u8]), State<'_>> = TableDefinition::new("noex_state");

/// An index of the alarms. The key of an entry is the kind of the state, the due time, and the key
/// of the state.
const ALARMS: TableDefinition<'_, (&[u8], u64, &[u8]), ()> = TableDefinition::new("noex_alarm");

/// The fields of a stored state: version, lease, format number, alarm time, data and checksum.
type State<'a> = (u64, u64, u32, Option<u64>, &'a [u8], u32);

pub(super) struct Tables {
    database: Database,
    id: u64,
    lease: Cell<u64>,
}

impl Tables {
    pub(super) fn create(database: Database) -> Result<Self, Error> {
        let transaction = begin_write(&database)?;
        transaction
            .open_table(STORE)?
            .insert((), (Creation::random().bits(), 0))?;
        transaction.open_table(STATES)?;
        transaction.open_table(ALARMS)?;
        migrate(&transaction)?;
        transaction.commit()?;
        Self::existing(database)
    }

    pub(super) fn existing(database: Database) -> Result<Self, Error> {
        // This comes first, because a newer schema may have other tables.
        let schema = schema_of(&database)?;
        let transaction = database.begin_read()?;
        transaction.open_table(STATES)?;
        let store = transaction.open_table(STORE)?.get(())?.map(|it| it.value());
        let (id, lease) = store.ok_or_else(|| Error::Corrupted("the store has no id".into()))?;
        if schema.needs_migration() {
            tracing::info!(from = %schema, to = %Schema::CURRENT, "migrating the store");
            let transaction = begin_write(&database)?;
            migrate(&transaction)?;
            transaction.commit()?;
        }
        Ok(Self {
            database,
            id,
            lease: Cell::new(lease),
        })
    }

    pub(super) const fn id(&self) -> u64 {
        self.id
    }

    pub(super) fn begin_lease(&self) -> Result<u64, Error> {
        let (transaction, lease) = (begin_write(&self.database)?, self.lease.get() + 1);
        transaction
            .open_table(STORE)?
            .insert((), (self.id, lease))?;
        transaction.commit()?;
        self.lease.set(lease);
        Ok(lease)
    }

    /// Writes `rows` in one transaction. Returns the keys of the rows that were refused because of
    /// their version, or `None` if `lease` is not the current lease.
    pub(super) fn write(&self, lease: u64, rows: &[Row]) -> Result<Option<Vec<Key>>, Error> {
        if lease != self.lease.get() {
            return Ok(None);
        }
        let transaction = begin_write(&self.database)?;
        let mut states = transaction.open_table(STATES)?;
        let mut alarms = transaction.open_table(ALARMS)?;
        let mut refused = Vec::new();
        for row in rows {
            let (kind, key) = key_of(&row.key);
            // Write the row first, and restore the old row if the version check fails. That is
            // rare, so this is cheaper than a lookup before each write.
            let old = match &row.data {
                Some(data) => states.insert(
                    (kind, key),
                    (
                        row.version,
                        lease,
                        row.format,
                        row.due,
                        &**data,
                        checksum(row),
                    ),
                )?,
                None => states.remove((kind, key))?,
            };
            let old_due = match old.as_ref().map(|it| it.value()) {
                Some((version, by, _, due, ..)) if row.replaces(version, by == lease) => due,
                Some((version, by, format, due, data, sum)) => {
                    let data = data.to_vec();
                    drop(old);
                    states.insert((kind, key), (version, by, format, due, &*data, sum))?;
                    refused.push(row.key.clone());
                    continue;
                }
                None => None,
            };
            let new_due = row.due.filter(|_| row.data.is_some());
            if let Some(due) = old_due.filter(|_| old_due != new_due) {
                alarms.remove((kind, due, key))?;
            }
            if let Some(due) = new_due.filter(|_| old_due != new_due) {
                alarms.insert((kind, due, key), ())?;
            }
        }
        drop((states, alarms));
        transaction.commit()?;
        Ok(Some(refused))
    }

    pub(super) fn read(&self, keys: Vec<Key>) -> Result<Vec<Option<StoredRow>>, Error> {
        let states = self.database.begin_read()?.open_table(STATES)?;
        let read = |key| {
            let Some(state) = states.get(key_of(&key))? else {
                return Ok(None);
            };
            let (version, lease, format, due, data, sum) = state.value();
            let data = Some(Bytes::copy_from_slice(data));
            let row = Row {
                key,
                version,
                format,
                due,
                data,
            };
            if checksum(&row) != sum {
                return Err(Error::Corrupted(format!("wrong checksum of {:?}", row.key)));
            }
            Ok(Some(StoredRow {
                row,
                lease: (lease == self.lease.get()).then_some(lease),
            }))
        };
        keys.into_iter().map(read).collect()
    }

    pub(super) fn states(&self, scan: &Scan) -> Result<Vec<StateInfo>, Error> {
        let states = self.database.begin_read()?.open_table(STATES)?;
        let (kind, next_kind) = (scan.kind.as_bytes(), successor(scan.kind.as_bytes()));
        let start = match &scan.after {
            Some(after) => Excluded((kind, &*after.key.0)),
            None => Included((kind, &[][..])),
        };
        let mut page = Vec::new();
        for entry in states
            .range((start, Excluded((&*next_kind, &[][..]))))?
            .take(scan.limit)
        {
            let (key, state) = entry?;
            page.push(info(key.value().1, state.value()));
        }
        Ok(page)
    }

    pub(super) fn alarms(&self, scan: &Scan, due_by: u64) -> Result<Vec<StateInfo>, Error> {
        let transaction = self.database.begin_read()?;
        let (states, alarms) = (
            transaction.open_table(STATES)?,
            transaction.open_table(ALARMS)?,
        );
        let kind = scan.kind.as_bytes();
        let start = match &scan.after {
            Some(after) => Excluded((kind, after.due.unwrap_or(0), &*after.key.0)),
            None => Included((kind, 0, &[][..])),
        };
        let mut page = Vec::new();
        for entry in alarms
            .range((start, Excluded((kind, due_by + 1, &[][..]))))?
            .take(scan.limit)
        {
            let (alarm, _) = entry?;
            let key = alarm.value().2;
            page.extend(
                states
                    .get((kind, key))?
                    .map(|state| info(key, state.value())),
            );
        }
        Ok(page)
    }

    pub(super) fn kinds(&self) -> Result<Vec<String>, Error> {
        let states = self.database.begin_read()?.open_table(STATES)?;
        let (mut kinds, mut start) = (Vec::new(), Vec::new());
        while let Some((key, _)) = states.range((&*start, &[][..])..)?.next().transpose()? {
            kinds.push(String::from_utf8_lossy(key.value().0).into());
            start = successor(key.value().0);
        }
        Ok(kinds)
    }
}

fn begin_write(database: &Database) -> Result<WriteTransaction, Error> {
    let mut transaction = database.begin_write()?;
    // A two-phase commit costs a second fsync. Without it, redb can't tell a damaged last commit
    // from an unfinished one after a crash, and would silently roll back acknowledged changes.
    transaction.set_two_phase_commit(true);
    Ok(transaction)
}

/// Returns the checksum that is stored with a row and verified on each read. It is needed because
/// redb verifies its own checksums only when it opens the file.
fn checksum(row: &Row) -> u32 {
    let mut sum = crc32fast::Hasher::new();
    for number in [row.version, row.format.into(), row.due.unwrap_or(u64::MAX)] {
        sum.update(&number.to_le_bytes());
    }
    sum.update(&row.key.key.0);
    sum.update(row.data.as_deref().unwrap_or_default());
    sum.finalize()
}

fn key_of(key: &Key) -> (&[u8], &[u8]) {
    (key.kind.as_bytes(), &key.key.0)
}

/// Returns the smallest byte string that is greater than `bytes`.
fn successor(bytes: &[u8]) -> Vec<u8> {
    [bytes, &[0]].concat()
}

fn info(key: &[u8], (version, _, format, due, data, _): State<'_>) -> StateInfo {
    StateInfo {
        key: key.into(),
        version,
        format,
        size: data.len(),
        due,
    }
}
