//! `Tables`: the layout of the file, and its transactions.

use std::cell::{Cell, OnceCell};
use std::sync::Arc;

use noex_core::id::Creation;
use noex_durable::backend::auxiliary::AuxiliaryRows;
use noex_durable::backend::{
    BackendError, Commit, Key, LeaseId, NO_LEASE, Outcome, Replacement, StoredTime, Version,
    is_state,
};
use redb::{Database, Error, ReadableDatabase, Table, TableDefinition, WriteTransaction};

use super::auxiliary::{Editor, Fields, Gate};
use super::migrations::{migrate, schema_of};
use super::view::View;
use crate::copy::Mark;
use crate::schema::Schema;

/// The id of the store, and the number of its current lease.
pub(super) const STORE: TableDefinition<'_, (), (u64, u64)> = TableDefinition::new("noex_store");

/// The states, indexed by kind (the server's protocol name) and key. The kind is stored as bytes,
/// so that redb can compare it without decoding it.
pub(super) const STATES: TableDefinition<'_, (&[u8], &[u8]), State<'_>> =
    TableDefinition::new("noex_state");

/// An index of the alarms. The key of an entry is the kind of the state, the due time, and the key
/// of the state.
pub(super) const ALARMS: TableDefinition<'_, (&[u8], u64, &[u8]), ()> =
    TableDefinition::new("noex_alarm");

/// The lease up to which the file has no bytes of deleted states. The table and its row can be
/// missing. A release that does not know the table begins a new lease, which outdates the row.
pub(super) const COMPACTED: TableDefinition<'_, (), u64> = TableDefinition::new("noex_compacted");

/// The fields of a stored state: version, lease, format number, alarm time, data and checksum.
pub(super) type State<'a> = (u64, u64, u32, Option<u64>, &'a [u8], u32);

pub(super) type States<'a> = Table<'a, (&'static [u8], &'static [u8]), State<'static>>;
pub(super) type Alarms<'a> = Table<'a, (&'static [u8], u64, &'static [u8]), ()>;

/// The answer of a transaction and its traces, or why it has changed nothing.
pub(super) type Edited<T> = Result<(T, Traces), BackendError>;

/// The version of a stored or deleted state, and the lease under which it was written.
#[derive(Clone, Copy)]
pub(crate) struct LastWrite {
    pub(super) version: Version,
    pub(super) lease: LeaseId,
}

/// What a transaction may have changed. A running compaction copies these rows again.
#[derive(Default)]
pub(crate) struct Traces {
    /// The keys of states, and whether each one was deleted.
    pub(super) states: Vec<(Key, bool)>,
    /// The names of auxiliary rows.
    pub(super) auxiliary: Vec<Fields>,
    /// The size of those that were stored.
    pub(super) auxiliary_bytes: usize,
    /// Whether the bytes of some of these auxiliary rows must leave the file.
    pub(super) has_deleted_auxiliary: bool,
}

impl Traces {
    pub(super) fn has_deleted(&self) -> bool {
        self.has_deleted_auxiliary || self.states.iter().any(|(_, is_deleted)| *is_deleted)
    }
}

pub(super) struct Tables {
    database: Arc<Database>,
    /// Where the database is lent to other threads.
    gate: OnceCell<Gate>,
    id: u64,
    lease: Cell<LeaseId>,
    has_remains: Cell<bool>,
    has_auxiliary: Cell<bool>,
}

impl Tables {
    pub(super) fn create(database: Database) -> Result<Self, Error> {
        let transaction = begin_write(&database)?;
        transaction
            .open_table(STORE)?
            .insert((), (Creation::random().bits(), 0))?;
        transaction.open_table(STATES)?;
        transaction.open_table(ALARMS)?;
        transaction.open_table(COMPACTED)?.insert((), 0)?;
        migrate(&transaction)?;
        transaction.commit()?;
        Self::existing(database)
    }

    pub(super) fn existing(database: Database) -> Result<Self, Error> {
        Self::load(Arc::new(database))
    }

    fn load(database: Arc<Database>) -> Result<Self, Error> {
        // This comes first, because a newer schema may have other tables.
        let schema = schema_of(&*database)?;
        let view = View::new(database.begin_read()?)?;
        // Each start needs these rows. If their pages are damaged, the file is refused unchanged.
        view.read(vec![Mark::key(), Key::epoch_floor()])?;
        let id = view.id;
        let lease = view.lease;
        let has_remains = view.has_remains()?;
        let has_auxiliary = view.auxiliary()?.into_table().is_some();
        drop(view);

        if schema.needs_migration() {
            noex_core::info!(from = %schema, to = %Schema::CURRENT, "migrating the store");
            let transaction = begin_write(&database)?;
            migrate(&transaction)?;
            transaction.commit()?;
        }

        Ok(Self {
            database,
            gate: OnceCell::new(),
            id,
            lease: Cell::new(lease),
            has_remains: Cell::new(has_remains),
            has_auxiliary: Cell::new(has_auxiliary),
        })
    }

    pub(super) const fn id(&self) -> u64 {
        self.id
    }

    pub(super) const fn lease(&self) -> LeaseId {
        self.lease.get()
    }

    /// Lets other threads read the database until this is dropped.
    pub(super) fn lend(&self, gate: &Gate) {
        self.gate.get_or_init(|| {
            gate.open(&self.database);
            gate.clone()
        });
    }

    pub(super) fn begin_lease(&self) -> Result<LeaseId, Error> {
        // The number of the lease is the epoch of all servers.
        let floor = match self.view()?.read(vec![Key::epoch_floor()])?.pop() {
            Some(Some(stored)) => stored.row.version.get(),
            Some(None) | None => 0,
        };
        let lease = self.lease().get().max(floor) + 1;
        let transaction = begin_write(&self.database)?;
        if !self.has_remains() {
            transaction.open_table(COMPACTED)?.insert((), lease)?;
        }
        transaction
            .open_table(STORE)?
            .insert((), (self.id, lease))?;
        transaction.commit()?;
        self.lease.set(LeaseId::new(lease));
        Ok(LeaseId::new(lease))
    }

    /// Writes `commits` under the current lease. Returns the keys of those that are refused.
    pub(super) fn write(&self, commits: &[Commit]) -> Result<Edited<Vec<Key>>, Error> {
        self.put(
            commits.iter().map(|commit| (commit, self.lease())),
            Commit::outcome,
            Dependents::Remove,
        )
    }

    /// Like [`write`](Self::write), but leaves the timers, views and logs of the deleted states.
    pub(super) fn delete_only_states(&self, all: &[Commit]) -> Result<Edited<Vec<Key>>, Error> {
        self.put(
            all.iter().map(|deletion| (deletion, self.lease())),
            Commit::outcome,
            Dependents::Keep,
        )
    }

    /// Like [`write`](Self::write), for the rows that are still as they were read.
    pub(super) fn replace(&self, replacements: &[Replacement]) -> Result<Edited<Vec<Key>>, Error> {
        // Only this thread writes, so the rows don't change before the transaction.
        let keys = replacements
            .iter()
            .map(|replacement| replacement.old.key.clone())
            .collect();

        let mut commits = Vec::new();
        let mut refused = Vec::new();
        for (replacement, stored) in replacements.iter().zip(self.view()?.read(keys)?) {
            let stored = match stored {
                Some(stored) if stored.row == replacement.old => stored,
                Some(_) | None => {
                    refused.push(replacement.old.key.clone());
                    continue;
                }
            };

            let auxiliary = replacement.auxiliary.as_ref().map(|rows| {
                Arc::new(AuxiliaryRows {
                    first: rows.first,
                    view: rows.view.clone(),
                    ..AuxiliaryRows::default()
                })
            });
            let row = replacement.new.clone();
            let lease = match stored.lease {
                Some(lease) if replacement.is_unnoticed() => lease,
                Some(_) | None => NO_LEASE,
            };
            commits.push((Commit { row, auxiliary }, lease));
        }

        let commits = commits.iter().map(|(commit, lease)| (commit, *lease));
        let edited = self.put(commits, |_, _, _| Outcome::Written, Dependents::Remove)?;
        Ok(edited.map(|(_, traces)| (refused, traces)))
    }

    /// Runs `work`, which changes no state. If it changes nothing, the disk is not written.
    pub(super) fn edit_auxiliary<T>(
        &self,
        work: impl FnOnce(&mut Editor<'_>) -> Result<T, Error>,
    ) -> Result<Edited<T>, Error> {
        self.edit(work, |traces| !traces.auxiliary.is_empty())
    }

    pub(super) fn view(&self) -> Result<View, Error> {
        Ok(View {
            transaction: self.database.begin_read()?,
            id: self.id,
            lease: self.lease.get(),
        })
    }

    /// Returns `true` if the file can contain bytes of deleted states.
    pub(super) const fn has_remains(&self) -> bool {
        self.has_remains.get()
    }

    /// Runs `work` in a transaction that is not checked against versions or the lease.
    pub(super) fn change<T>(
        &self,
        work: impl FnOnce(&WriteTransaction) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let transaction = begin_write(&self.database)?;
        let answer = work(&transaction)?;
        transaction.commit()?;
        Ok(answer)
    }

    /// Reads the id and the lease again, after [`change`](Self::change) has replaced them.
    pub(super) fn reload(self) -> Result<Self, Error> {
        Self::load(Arc::clone(&self.database))
    }

    /// Writes commits, each under its lease. Returns the keys of those that `outcome` refuses.
    fn put<'a>(
        &self,
        commits: impl Iterator<Item = (&'a Commit, LeaseId)>,
        outcome: impl Fn(&Commit, Option<Version>, bool) -> Outcome,
        dependents: Dependents,
    ) -> Result<Edited<Vec<Key>>, Error> {
        let work = |editor: &mut Editor<'_>| {
            let mut states = editor.transaction.open_table(STATES)?;
            let mut alarms = editor.transaction.open_table(ALARMS)?;
            let mut refused = Vec::new();
            for (commit, lease) in commits {
                let row = &commit.row;
                let decide = |last: Option<LastWrite>| {
                    let is_same_lease = last.is_some_and(|last| last.lease == lease);
                    outcome(commit, last.map(|last| last.version), is_same_lease)
                };
                let is_deletion = row.data.is_none() && is_state(&row.key.kind);
                let has_dependents =
                    is_deletion && commit.auxiliary.is_none() && dependents == Dependents::Remove;
                match put_commit(&mut states, &mut alarms, editor, commit, lease, decide)? {
                    Outcome::Written if has_dependents => editor.remove_dependents(row)?,
                    Outcome::Written | Outcome::Repeated => {}
                    Outcome::Refused => refused.push(row.key.clone()),
                }
                editor.traces.states.push((row.key.clone(), is_deletion));
            }
            Ok(refused)
        };
        self.edit(work, |_| true)
    }

    /// Runs `work` in a transaction, which is committed if it has no bad data and `is_needed`.
    fn edit<T>(
        &self,
        work: impl FnOnce(&mut Editor<'_>) -> Result<T, Error>,
        is_needed: fn(&Traces) -> bool,
    ) -> Result<Edited<T>, Error> {
        let transaction = begin_write(&self.database)?;
        let mut editor = Editor::new(&transaction, self.has_auxiliary.get())?;
        let answer = work(&mut editor)?;
        let traces = match editor.finish()? {
            Ok(traces) if is_needed(&traces) => traces,
            outcome => {
                transaction.abort()?;
                let traces = outcome.map_err(|cause| BackendError::BadData(cause.into()));
                return Ok(traces.map(|traces| (answer, traces)));
            }
        };

        // The deletion is noted in its own transaction, so that a restart still compacts.
        let is_first_deletion = !self.has_remains() && traces.has_deleted();
        if is_first_deletion {
            transaction.open_table(COMPACTED)?.remove(())?;
        }
        transaction.commit()?;

        if is_first_deletion {
            self.has_remains.set(true);
        }
        if !traces.auxiliary.is_empty() {
            self.has_auxiliary.set(true);
        }
        Ok(Ok((answer, traces)))
    }
}

/// What a deletion without auxiliary rows does to the timers, the view and the log of its state.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Dependents {
    Remove,
    Keep,
}

impl Drop for Tables {
    fn drop(&mut self) {
        // The database must be closed before the file is opened again, or unlocked.
        if let Some(gate) = self.gate.get() {
            gate.close();
        }
    }
}

/// Writes `commit` if `decide` says so. That gets the last write of the key.
fn put_commit(
    states: &mut States<'_>,
    alarms: &mut Alarms<'_>,
    editor: &mut Editor<'_>,
    commit: &Commit,
    lease: LeaseId,
    decide: impl Fn(Option<LastWrite>) -> Outcome,
) -> Result<Outcome, Error> {
    let Commit { row, auxiliary } = commit;
    let (kind, key) = key_of(&row.key);
    // Write the row first, and restore the old row if the version check fails. That is rare, so this
    // is cheaper than a lookup before each write.
    let guard = match &row.data {
        Some(data) => {
            let version = row.version.get();
            let due = row.due.map(StoredTime::as_millis);
            let sum = checksum(key, version, row.format, due, data);
            let state = (version, lease.get(), row.format, due, &**data, sum);
            states.insert((kind, key), state)?
        }
        None => states.remove((kind, key))?,
    };

    let old = guard.as_ref().map(|guard| guard.value());
    let deleted = match old {
        Some(_) => None,
        None => editor.rows.deleted(&row.key)?,
    };
    let outcome = match old {
        Some((version, lease, ..)) => decide(Some(LastWrite {
            version: Version::new(version),
            lease: LeaseId::new(lease),
        })),
        None => decide(deleted),
    };
    if outcome != Outcome::Written {
        if let Some((version, lease, format, due, data, sum)) = old {
            let data = data.to_vec();
            drop(guard);
            states.insert((kind, key), (version, lease, format, due, &*data, sum))?;
        } else {
            drop(guard);
            states.remove((kind, key))?;
        }
        return Ok(outcome);
    }

    let old_due = old.and_then(alarm_of);
    let new_due = if row.data.is_some() {
        row.due.map(StoredTime::as_millis)
    } else {
        None
    };
    if old_due != new_due {
        if let Some(due) = old_due {
            alarms.remove((kind, due, key))?;
        }
        if let Some(due) = new_due {
            alarms.insert((kind, due, key), ())?;
        }
    }

    if let Some(auxiliary) = auxiliary {
        editor.write(row, auxiliary)?;
    }

    // The first release does not know the kept versions, so there can be one next to a state.
    if deleted.is_some() || row.data.is_none() {
        editor.forget_version(&row.key)?;
    }
    if row.data.is_none() && (auxiliary.is_some() || deleted.is_some()) {
        editor.keep_version(row, lease)?;
    }
    Ok(outcome)
}

fn begin_write(database: &Database) -> Result<WriteTransaction, Error> {
    let mut transaction = database.begin_write()?;
    // A two-phase commit costs a second fsync. Without it, redb can't tell a damaged last commit
    // from an unfinished one after a crash, and would silently roll back acknowledged changes.
    transaction.set_two_phase_commit(true);
    Ok(transaction)
}

/// Returns the checksum that is stored with a row and verified on each read. It is needed because
/// earlier releases can copy a row from a damaged page to one with a valid checksum.
pub(super) fn checksum(
    key: &[u8],
    version: u64,
    format: u32,
    due: Option<u64>,
    data: &[u8],
) -> u32 {
    let mut sum = crc32fast::Hasher::new();
    for number in [version, format.into(), due.unwrap_or(u64::MAX)] {
        sum.update(&number.to_le_bytes());
    }
    sum.update(key);
    sum.update(data);
    sum.finalize()
}

/// Returns the time of the alarm of a stored state.
pub(super) const fn alarm_of(state: State<'_>) -> Option<u64> {
    let (_, _, _, due, _, _) = state;
    due
}

pub(super) fn key_of(key: &Key) -> (&[u8], &[u8]) {
    (key.kind.as_bytes(), &key.key.0)
}
