//! `Compaction`: copies the rows to a new file in small steps, and replaces the old file with it.
//!
//! redb's own compaction blocks all requests, and only moves pages and shortens the file. It leaves
//! the bytes of deleted states in free pages, and their keys in the inner pages of its trees.
//!
//! The new file is locked before the rename, so that a second node can't take it. The file records
//! the lease up to which it has no deleted bytes, so a restart does not leave them there. A file
//! with unknown tables is not compacted, because that would drop the tables of a later release.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};
use std::{io, mem};

use redb::{Error, ReadableTable, ReadableTableMetadata, TableHandle, WriteTransaction};

use super::auxiliary::{AUXILIARY, Fields, verified};
use super::locked_file::LockedFile;
use super::migrations::SCHEMA;
use super::tables::{
    ALARMS, Alarms, COMPACTED, STATES, STORE, State, States, Traces, alarm_of, checksum, key_of,
};
use super::view::View;

/// A step ends when it has copied this many bytes or rows of each table. Requests wait for it.
const STEP_BYTES: usize = 1 << 20;
const STEP_ROWS: usize = 4_096;

/// The kind and the key of a state.
type Position = (Vec<u8>, Vec<u8>);

pub(super) struct Compaction {
    draft: LockedFile,
    /// The last state that was copied.
    position: Option<Position>,
    /// The states up to `position` that were written since the last step.
    changed: BTreeSet<Position>,
    auxiliary: AuxiliaryCopy,
    /// Whether something was deleted that the draft may have contained.
    has_remains: bool,
    bytes: usize,
}

impl Compaction {
    pub(super) fn begin(file: &mut LockedFile) -> Result<Self, Error> {
        let known = [
            STORE.name(),
            STATES.name(),
            ALARMS.name(),
            SCHEMA.name(),
            COMPACTED.name(),
            AUXILIARY.name(),
        ];
        let is_known = file.with_tables(|tables| {
            let view = tables.view()?;
            let mut names = view.transaction.list_tables()?;
            Ok(names.all(|table| known.contains(&table.name())))
        })?;
        // The new file would lack such a table.
        if !is_known {
            return Err(io::Error::other("it has tables of a newer release of noex").into());
        }

        Ok(Self {
            draft: file.create_draft()?,
            position: None,
            changed: BTreeSet::new(),
            auxiliary: AuxiliaryCopy::default(),
            has_remains: false,
            bytes: 0,
        })
    }

    pub(super) fn handle_write(&mut self, traces: Traces) {
        for (key, is_deletion) in &traces.states {
            let (kind, key) = key_of(key);
            if let Some((last_kind, last_key)) = &self.position
                && (kind, key) <= (&last_kind[..], &last_key[..])
            {
                self.changed.insert((kind.into(), key.into()));
                self.has_remains |= is_deletion;
            }
        }
        let has_deleted = traces.has_deleted();
        self.auxiliary.written_bytes += traces.auxiliary_bytes;
        for name in traces.auxiliary {
            self.has_remains |= self.auxiliary.handle_write(name) && has_deleted;
        }
    }

    /// Copies the changed rows again, and some more. Returns `true` if the draft has all rows.
    pub(super) fn step(&mut self, file: &mut LockedFile) -> Result<bool, Error> {
        let view = file.with_tables(|tables| tables.view())?;
        let changed = &mut self.changed;
        let position = &mut self.position;
        let bytes = &mut self.bytes;
        let mut copy = |transaction: &WriteTransaction| -> Result<bool, Error> {
            let states = view.transaction.open_table(STATES)?;
            let mut draft = DraftTables {
                states: transaction.open_table(STATES)?,
                alarms: transaction.open_table(ALARMS)?,
            };
            for (kind, key) in mem::take(changed) {
                let state = states.get((&kind[..], &key[..]))?;
                draft.set(&kind, &key, state.as_ref().map(|guard| guard.value()))?;
            }

            let after = position.clone();
            let limit = *bytes + STEP_BYTES;
            let start = match &after {
                Some((kind, key)) => Excluded((&kind[..], &key[..])),
                None => Unbounded,
            };
            for (count, entry) in states.range((start, Unbounded))?.enumerate() {
                if count == STEP_ROWS || *bytes >= limit {
                    return Ok(false);
                }
                let (name, state) = entry?;
                let (kind, key) = name.value();
                let state = state.value();
                draft.set(kind, key, Some(state))?;
                let (_, _, _, _, data, _) = state;
                *bytes += kind.len() + key.len() + data.len();
                *position = Some((kind.into(), key.into()));
            }
            Ok(true)
        };

        let both = |transaction: &WriteTransaction| {
            let has_all_states = copy(transaction)?;
            let has_all_auxiliary = self.auxiliary.step(&view, transaction)?;
            Ok(has_all_states && has_all_auxiliary)
        };
        self.draft.with_tables(|tables| tables.change(both))
    }

    /// Replaces the file, directly after the last step. Returns the size of the rows.
    pub(super) fn finish(mut self, file: &mut LockedFile) -> Result<usize, Error> {
        let view = file.with_tables(|tables| tables.view())?;
        let has_remains = self.has_remains;
        self.draft
            .with_tables(|tables| tables.change(|draft| complete(draft, &view, has_remains)))?;
        drop(view);
        file.replace_with(self.draft)?;
        Ok(self.bytes + self.auxiliary.bytes)
    }
}

/// The progress in the table of auxiliary rows.
#[derive(Default)]
struct AuxiliaryCopy {
    /// The last row that was copied. No row has the empty name.
    position: Fields,
    /// The rows up to `position` that were written since the last step.
    changed: BTreeSet<Fields>,
    /// The number of writes after `position` since the last step, and the size of all writes. The
    /// next step copies that much on top of its limits, so that it gains on a table that grows.
    ahead: usize,
    written_bytes: usize,
    bytes: usize,
}

impl AuxiliaryCopy {
    /// Returns `true` if the draft may have the row.
    fn handle_write(&mut self, name: Fields) -> bool {
        let is_passed = name <= self.position;
        if is_passed {
            self.changed.insert(name);
        } else {
            self.ahead += 1;
        }
        is_passed
    }

    fn step(&mut self, view: &View, draft: &WriteTransaction) -> Result<bool, Error> {
        let Some(rows) = view.auxiliary()?.into_table() else {
            return Ok(true);
        };
        let mut draft = draft.open_table(AUXILIARY)?;

        for Fields(name) in mem::take(&mut self.changed) {
            match rows.get(&*name)? {
                Some(value) => {
                    verified(&name, value.value())?;
                    draft.insert(&*name, value.value())?
                }
                None => draft.remove(&*name)?,
            };
        }

        let after = self.position.clone();
        let ahead = mem::take(&mut self.ahead);
        let limit = self.bytes + mem::take(&mut self.written_bytes) + STEP_BYTES;
        for (count, row) in rows.range((Excluded(&*after.0), Unbounded))?.enumerate() {
            if count == ahead + STEP_ROWS || self.bytes >= limit {
                return Ok(false);
            }

            let (name, value) = row?;
            let name = name.value();
            let value = value.value();
            verified(name, value)?;
            draft.insert(name, value)?;
            self.bytes += name.len() + value.len();
            name.clone_into(&mut self.position.0);
        }
        Ok(true)
    }
}

/// Gives the draft the id, the lease and the schema of the file.
fn complete(draft: &WriteTransaction, view: &View, has_remains: bool) -> Result<(), Error> {
    let file = &view.transaction;
    if draft.open_table(STATES)?.len()? != file.open_table(STATES)?.len()? {
        return Err(Error::Corrupted("not all states can be listed".into()));
    }
    if let Some(rows) = view.auxiliary()?.into_table()
        && draft.open_table(AUXILIARY)?.len()? != rows.len()?
    {
        return Err(Error::Corrupted(
            "not all auxiliary rows can be listed".into(),
        ));
    }

    draft
        .open_table(STORE)?
        .insert((), (view.id, view.lease.get()))?;
    if let Some(schema) = file.open_table(SCHEMA)?.get(())?.map(|guard| guard.value()) {
        draft.open_table(SCHEMA)?.insert((), schema)?;
    }

    let mut compacted = draft.open_table(COMPACTED)?;
    compacted.remove(())?;
    if !has_remains {
        compacted.insert((), view.lease.get())?;
    }
    Ok(())
}

struct DraftTables<'a> {
    states: States<'a>,
    alarms: Alarms<'a>,
}

impl DraftTables<'_> {
    fn set(&mut self, kind: &[u8], key: &[u8], state: Option<State<'_>>) -> Result<(), Error> {
        let old = match state {
            Some((version, _, format, due, data, sum))
                if checksum(key, version, format, due, data) != sum =>
            {
                return Err(Error::Corrupted("wrong checksum of a state".into()));
            }
            Some(state) => self.states.insert((kind, key), state)?,
            None => self.states.remove((kind, key))?,
        };
        if let Some(due) = old.and_then(|guard| alarm_of(guard.value())) {
            self.alarms.remove((kind, due, key))?;
        }
        if let Some(due) = state.and_then(alarm_of) {
            self.alarms.insert((kind, due, key), ())?;
        }
        Ok(())
    }
}
