//! `Compaction`: copies the states to a new file in small steps, and replaces the old file with it.
//!
//! redb's own compaction blocks all requests, and only moves pages and shortens the file. It leaves
//! the bytes of deleted states in free pages, and their keys in the inner pages of its trees.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};
use std::{io, mem};

use noex_gen_server::store::backend::Row;
use redb::{Error, ReadableTable, ReadableTableMetadata, Table, TableHandle, WriteTransaction};

use super::locked_file::LockedFile;
use super::migrations::SCHEMA;
use super::tables::{ALARMS, COMPACTED, STATES, STORE, State, checksum, is_deletion, key_of};
use super::view::View;

/// A step ends when it has copied this many bytes or states. Requests wait for it.
const STEP_BYTES: usize = 1 << 20;
const STEP_STATES: usize = 4_096;

/// The kind and the key of a state.
type Position = (Vec<u8>, Vec<u8>);

pub(super) struct Compaction {
    draft: LockedFile,
    /// The last state that was copied.
    position: Option<Position>,
    /// The states up to `position` that were written since the last step.
    changed: BTreeSet<Position>,
    /// Whether a state was deleted that the draft may have contained.
    has_remains: bool,
    bytes: usize,
}

impl Compaction {
    pub(super) fn begin(file: &mut LockedFile) -> Result<Self, Error> {
        let known = [STORE.name(), STATES.name(), ALARMS.name()];
        let known = [&known[..], &[SCHEMA.name(), COMPACTED.name()]].concat();
        let is_known = file.with_tables(|tables| {
            let view = tables.view()?;
            let mut names = view.transaction.list_tables()?;
            Ok(names.all(|it| known.contains(&it.name())))
        })?;
        if !is_known {
            return Err(io::Error::other("it has tables of a newer release of noex").into());
        }
        Ok(Self {
            draft: file.create_draft()?,
            position: None,
            changed: BTreeSet::new(),
            has_remains: false,
            bytes: 0,
        })
    }

    pub(super) fn handle_write(&mut self, rows: &[Row]) {
        let Some((last_kind, last_key)) = &self.position else {
            return;
        };
        for row in rows {
            let (kind, key) = key_of(&row.key);
            if (kind, key) <= (&last_kind[..], &last_key[..]) {
                self.changed.insert((kind.into(), key.into()));
                self.has_remains |= is_deletion(row);
            }
        }
    }

    /// Copies the changed states again, and some more. Returns `true` if the draft has all states.
    pub(super) fn step(&mut self, file: &mut LockedFile) -> Result<bool, Error> {
        let view = file.with_tables(|tables| tables.view())?;
        let (changed, position, bytes) = (&mut self.changed, &mut self.position, &mut self.bytes);
        let copy = |transaction: &WriteTransaction| {
            let states = view.transaction.open_table(STATES)?;
            let mut draft = DraftTables {
                states: transaction.open_table(STATES)?,
                alarms: transaction.open_table(ALARMS)?,
            };
            for (kind, key) in mem::take(changed) {
                let state = states.get((&kind[..], &key[..]))?;
                draft.set(&kind, &key, state.as_ref().map(|it| it.value()))?;
            }
            let (after, limit) = (position.clone(), *bytes + STEP_BYTES);
            let start = match &after {
                Some((kind, key)) => Excluded((&kind[..], &key[..])),
                None => Unbounded,
            };
            for (count, entry) in states.range((start, Unbounded))?.enumerate() {
                if count == STEP_STATES || *bytes >= limit {
                    return Ok(false);
                }
                let (name, state) = entry?;
                let ((kind, key), state) = (name.value(), state.value());
                draft.set(kind, key, Some(state))?;
                *bytes += kind.len() + key.len() + state.4.len();
                *position = Some((kind.into(), key.into()));
            }
            Ok(true)
        };
        self.draft.with_tables(|tables| tables.change(copy))
    }

    /// Replaces the file, directly after the last step. Returns the size of the states.
    pub(super) fn finish(mut self, file: &mut LockedFile) -> Result<usize, Error> {
        let view = file.with_tables(|tables| tables.view())?;
        let has_remains = self.has_remains;
        self.draft
            .with_tables(|tables| tables.change(|it| complete(it, &view, has_remains)))?;
        drop(view);
        file.replace_with(self.draft)?;
        Ok(self.bytes)
    }
}

/// Gives the draft the id, the lease and the schema of the file.
fn complete(draft: &WriteTransaction, view: &View, has_remains: bool) -> Result<(), Error> {
    let file = &view.transaction;
    if draft.open_table(STATES)?.len()? != file.open_table(STATES)?.len()? {
        return Err(Error::Corrupted("not all states can be listed".into()));
    }
    draft.open_table(STORE)?.insert((), (view.id, view.lease))?;
    if let Some(schema) = file.open_table(SCHEMA)?.get(())?.map(|it| it.value()) {
        draft.open_table(SCHEMA)?.insert((), schema)?;
    }
    let mut compacted = draft.open_table(COMPACTED)?;
    compacted.remove(())?;
    if !has_remains {
        compacted.insert((), view.lease)?;
    }
    Ok(())
}

struct DraftTables<'a> {
    states: Table<'a, (&'static [u8], &'static [u8]), State<'static>>,
    alarms: Table<'a, (&'static [u8], u64, &'static [u8]), ()>,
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
        if let Some(due) = old.and_then(|it| it.value().3) {
            self.alarms.remove((kind, due, key))?;
        }
        if let Some(due) = state.and_then(|it| it.3) {
            self.alarms.insert((kind, due, key), ())?;
        }
        Ok(())
    }
}
