//! `Editor`: changes the auxiliary rows in one write transaction.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use noex_durable::backend::auxiliary::{
    AuxiliaryRows, DISCARDED, Receipt, Receiver, trim_of_deletion,
};
use noex_durable::backend::{Key, LeaseId, NO_LEASE, Row, StoredTime};
use redb::{Error, ReadableTable, Table, WriteTransaction};

use super::layout::{Fields, Section, VerifiedRow, receipt_name, receipt_value, view_value};
use super::sections::{AUXILIARY, Raw, Sections, verified_row};
use crate::file::migrations::require_auxiliary;
use crate::file::tables::{STATES, Traces, key_of};
use crate::portable::AuxiliaryRow;

/// For how long the version of a deleted state is kept.
const DELETED_TIME: Duration = Duration::from_hours(24);

/// The maximum number of rows of one sort that a purge removes. Writes wait for it.
const STEP_ROWS: usize = 4_096;

/// A step also ends with the row that reaches this size, because the file reads whole rows.
pub(crate) const STEP_BYTES: usize = 8 << 20;

/// The number of messages that a purge indexes.
const STEP_MESSAGES: usize = 128;

pub(crate) struct Editor<'a> {
    pub(crate) transaction: &'a WriteTransaction,
    pub(crate) rows: Sections<Table<'a, Raw, Raw>>,
    pub(crate) traces: Traces,
    /// Why the transaction must not be committed.
    bad_data: Option<&'static str>,
    /// The highest number of a message, if this transaction has needed it.
    pub(super) last_number: Option<u64>,
    /// The names in `Unfinished` of the lanes that this transaction has changed.
    pub(super) changed_lanes: BTreeSet<Fields>,
}

/// What is left of a step that removes rows.
struct Step {
    rows: usize,
    bytes: usize,
}

impl<'a> Editor<'a> {
    pub(crate) fn new(transaction: &'a WriteTransaction, has_table: bool) -> Result<Self, Error> {
        let table = if has_table {
            Some(transaction.open_table(AUXILIARY)?)
        } else {
            None
        };
        Ok(Self {
            transaction,
            rows: Sections(table),
            traces: Traces::default(),
            bad_data: None,
            last_number: None,
            changed_lanes: BTreeSet::new(),
        })
    }

    /// Returns what has changed, or why the rows can never be written.
    pub(crate) fn finish(mut self) -> Result<Result<Traces, &'static str>, Error> {
        self.reindex_changed_lanes()?;
        if let Some(number) = self.last_number {
            self.put(Section::Sequence.name(), Fields::default().number(number))?;
        }
        match self.bad_data {
            Some(cause) => Ok(Err(cause)),
            None => Ok(Ok(self.traces)),
        }
    }

    /// Writes the rows that go with `state`.
    pub(crate) fn write(&mut self, state: &Row, rows: &AuxiliaryRows) -> Result<(), Error> {
        let key = &state.key;
        for receipt in &rows.receipts {
            self.add_receipt(key, receipt)?;
        }
        for (owner, summary) in &rows.summaries {
            if self.rows.get(receipt_name(owner, summary))?.is_none() {
                self.add_receipt(owner, summary)?;
            }
        }
        if let Some((key, birth)) = rows.birth.as_deref() {
            self.replace_receipt(key, birth)?;
        }
        for (to, message) in &rows.sent {
            self.send(to, message)?;
        }

        for (id, message) in &rows.own {
            let mut message = message.clone();
            if message.is_some()
                && rows.is_merged(id)
                && let Some(stored) = self.rows.get(Section::Messages.of_message(key, id))?
            {
                let (_, stored) = stored.message();
                message = message.map(|new| rows.merge(new, &stored));
            }
            let key = key.clone();
            let slot = rows.slot;
            let was_stored = self.set_message(&Receiver { key, slot }, id, message.as_ref())?;
            if !was_stored && rows.expected.contains(id) {
                self.bad_data = Some(DISCARDED);
            }
        }

        for (number, data) in &rows.entries {
            self.add_entry(key, *number, data, Some(StoredTime::floor(wall_clock())))?;
        }
        let mut first = rows.first;
        if state.data.is_none() && !rows.changes_log() {
            first = self.trim_of_deletion(key)?;
        }
        if let Some(first) = first {
            self.trim(key, first)?;
            if state.data.is_none() {
                self.raise_remnant(&key.remnant(), first)?;
            }
        }

        if state.data.is_none() {
            self.remove(Section::Views.of(key))?;
            self.remove_timers(key)?;
        } else if let Some(view) = &rows.view {
            self.put(Section::Views.of(key), view_value(view))?;
        }
        Ok(())
    }

    /// Removes what goes with a state that is deleted by a commit without auxiliary rows.
    pub(crate) fn remove_dependents(&mut self, state: &Row) -> Result<(), Error> {
        if self.rows.0.is_none() {
            return Ok(());
        }
        self.write(state, &AuxiliaryRows::default())
    }

    /// Keeps the version of a deleted state, so that a retry of its commit is recognized.
    ///
    /// In a file without auxiliary rows, a retry can't write any of them twice, and requests never
    /// overtake each other. Such a file keeps nothing, so that earlier releases can still use it.
    /// But after a tool has deleted the state, its server must not write it again.
    pub(crate) fn keep_version(&mut self, state: &Row, lease: LeaseId) -> Result<(), Error> {
        if self.rows.0.is_none() && lease != NO_LEASE {
            return Ok(());
        }
        let expires = StoredTime::ceil(wall_clock() + DELETED_TIME);
        let name = Section::Deleted.of(&state.key);
        self.add_expiry(expires, &name)?;
        let value = Fields::default()
            .number(state.version.get())
            .number(lease.get());
        self.put(name, value.time(expires)).map(drop)
    }

    pub(crate) fn forget_version(&mut self, key: &Key) -> Result<(), Error> {
        if let Some(old) = self.remove(Section::Deleted.of(key))? {
            let mut value = old.fields();
            let _version = value.number();
            let _lease = value.number();
            let expires = value.time();
            self.remove(expiry(expires, &old.name))?;
        }
        Ok(())
    }

    /// Removes some rows that have expired or are trimmed, and indexes some messages. Returns `true` if
    /// more may be left.
    pub(crate) fn purge(&mut self, now: StoredTime) -> Result<bool, Error> {
        Ok(self.purge_expired(now)? | self.purge_trimmed()? | self.reindex_some(STEP_MESSAGES)?)
    }

    pub(crate) fn import(&mut self, row: &AuxiliaryRow) -> Result<(), Error> {
        match row {
            AuxiliaryRow::Receipt(key, receipt) => self.add_receipt(key, receipt),
            AuxiliaryRow::Message(to, message) => {
                self.last_number = Some(self.last_number()?.max(message.id.number.to_stored()));
                self.set_message(to, &message.id, Some(message)).map(drop)
            }
            AuxiliaryRow::Trim(key, first) if key.is_remnant() => self.raise_remnant(key, *first),
            AuxiliaryRow::Trim(key, first) => self.trim(key, *first),
            AuxiliaryRow::Entry(key, number, data, time) => {
                self.add_entry(key, *number, data, *time)
            }
            AuxiliaryRow::View(key, view) => {
                self.put(Section::Views.of(key), view_value(view)).map(drop)
            }
        }
    }

    pub(super) fn remove_summaries(&mut self, key: &Key) -> Result<u64, Error> {
        let mut count = 0;
        for receipt in self.rows.receipts_from(key, Receipt::FIRST_SUMMARY)? {
            if receipt.part == Receipt::SUMMARY {
                let name = receipt_name(key, &receipt);
                self.remove(expiry(receipt.expires, &name))?;
                self.remove(name)?;
                self.traces.has_deleted_auxiliary = true;
                count += 1;
            }
        }
        Ok(count)
    }

    /// Removes some rows of any section. Returns `true` if more may be left.
    pub(crate) fn clear(&mut self) -> Result<bool, Error> {
        let mut step = Step::new();
        let removed = self.remove_some(&Fields::default(), &Fields(vec![0xff]), &mut step)?;
        self.traces.has_deleted_auxiliary |= !removed.is_empty();
        let unfinished = removed
            .iter()
            .filter(|name| name.is_in(Section::Unfinished));
        self.changed_lanes.extend(unfinished.cloned());
        Ok(step.is_over())
    }

    /// Stores a row, and returns the one that it replaces.
    pub(super) fn put(
        &mut self,
        name: Fields,
        value: Fields,
    ) -> Result<Option<VerifiedRow>, Error> {
        let table = match &mut self.rows.0 {
            Some(table) => table,
            missing @ None => {
                require_auxiliary(self.transaction)?;
                missing.insert(self.transaction.open_table(AUXILIARY)?)
            }
        };
        self.traces.auxiliary_bytes += name.0.len() + value.0.len();
        let old = match table.insert(&*name.0, &*value.sealed(&name))? {
            Some(old) => Some(verified_row(name.clone(), old.value())?),
            None => None,
        };
        self.traces.auxiliary.push(name);
        Ok(old)
    }

    pub(super) fn remove(&mut self, name: Fields) -> Result<Option<VerifiedRow>, Error> {
        let Some(table) = &mut self.rows.0 else {
            return Ok(None);
        };
        let Some(old) = table.remove(&*name.0)? else {
            return Ok(None);
        };
        self.traces.auxiliary.push(name.clone());
        verified_row(name, old.value()).map(Some)
    }

    fn add_receipt(&mut self, key: &Key, receipt: &Receipt) -> Result<(), Error> {
        let name = receipt_name(key, receipt);
        self.add_expiry(receipt.expires, &name)?;
        if self.put(name, receipt_value(receipt))?.is_some() {
            self.bad_data = Some("a receipt for this request id is already stored");
        }
        Ok(())
    }

    fn replace_receipt(&mut self, key: &Key, receipt: &Receipt) -> Result<(), Error> {
        if let Some(old) = self.remove(receipt_name(key, receipt))? {
            self.remove(expiry(old.receipt().expires, &old.name))?;
        }
        self.add_receipt(key, receipt)
    }

    fn add_expiry(&mut self, expires: StoredTime, name: &Fields) -> Result<(), Error> {
        let written = Fields::default().time(StoredTime::ceil(wall_clock()));
        self.put(expiry(expires, name), written).map(drop)
    }

    fn add_entry(
        &mut self,
        key: &Key,
        number: u64,
        data: &[u8],
        time: Option<StoredTime>,
    ) -> Result<(), Error> {
        let mut name = Section::Entries.of(key).number(number);
        let is_taken = self.rows.count(&name, 1)? > 0;
        if let Some(time) = time {
            name = name.time(time).number(number);
        }
        self.put(name, Fields::default().raw(data))?;
        if is_taken {
            self.bad_data = Some("the log already has an entry with this number");
        }
        Ok(())
    }

    fn trim(&mut self, key: &Key, first: u64) -> Result<(), Error> {
        self.put(Section::Trims.of(key), Fields::default().number(first))?;
        self.put(Section::Trimmed.of(key), Fields::default())?;
        Ok(())
    }

    fn trim_of_deletion(&self, key: &Key) -> Result<Option<u64>, Error> {
        let log = Section::Entries.of(key);
        let end = log.clone().number(u64::MAX);
        let newest = self.rows.range(&log, &end)?.next_back().transpose()?;
        let newest = newest.map(|row| row.entry().0);
        let trim = self.rows.trim(key)?;
        let remnant = self.rows.trim(&key.remnant())?;
        Ok(trim_of_deletion(newest, trim, remnant))
    }

    /// A remnant is not in `Trimmed`, so no release purges it.
    fn raise_remnant(&mut self, remnant: &Key, first: u64) -> Result<(), Error> {
        let first = first.max(self.rows.trim(remnant)?);
        self.put(Section::Trims.of(remnant), Fields::default().number(first))?;
        Ok(())
    }

    fn purge_expired(&mut self, now: StoredTime) -> Result<bool, Error> {
        let all = Section::Expiries.name();
        let end = all.clone().time(now).end();
        let mut step = Step::new();
        let mut expired = Vec::new();
        for index in self.first_names(&all, &end, &mut Step::new())? {
            if step.is_over() {
                break;
            }
            let name = Fields(index.0[all.0.len() + 8..].into());
            let key = name.parse().server();
            let is_version = name.is_in(Section::Deleted);
            let old = self.remove(name)?;
            step.count(old.map_or(0, |row| row.value.len()));
            expired.push(index);
            if is_version {
                self.release_trim(&key)?;
            }
            // The row has the key of a state, which must leave the file if that state is deleted.
            if !self.traces.has_deleted_auxiliary && !self.has_state(&key)? {
                self.traces.has_deleted_auxiliary = true;
            }
        }

        self.remove_first(&all, &expired)?;
        Ok(step.is_over())
    }

    fn purge_trimmed(&mut self) -> Result<bool, Error> {
        let start = Section::Trimmed.name();
        let end = Section::Trimmed.name().end();
        let mut step = Step::new();
        while !step.is_over()
            && let Some(VerifiedRow { name, .. }) = self.rows.first(&start, &end)?
        {
            let key = name.parse().server();
            let log = Section::Entries.of(&key);
            let first = self.rows.trim(&key)?;
            let removed = self.remove_some(&log, &log.clone().number(first), &mut step)?;
            self.traces.has_deleted_auxiliary |= !removed.is_empty();
            if !step.is_over() {
                self.remove(name)?;
                self.release_trim(&key)?;
            }
            if removed.is_empty() {
                step.count(0);
            }
        }
        Ok(step.is_over())
    }

    /// Removes the `first` of a log if the entries give the next number, or no server needs that.
    fn release_trim(&mut self, key: &Key) -> Result<(), Error> {
        // A copy by an earlier release puts remnants into `Trimmed`.
        if key.is_remnant() || self.rows.get(Section::Trimmed.of(key))?.is_some() {
            return Ok(());
        }
        let is_gone = !self.has_state(key)? && self.rows.deleted(key)?.is_none();
        if is_gone || self.rows.count(&Section::Entries.of(key), 1)? > 0 {
            let old = self.remove(Section::Trims.of(key))?;
            self.traces.has_deleted_auxiliary |= is_gone && old.is_some();
        }
        Ok(())
    }

    /// Removes the first rows of a range that fit into `step`, and returns their names.
    fn remove_some(
        &mut self,
        start: &Fields,
        end: &Fields,
        step: &mut Step,
    ) -> Result<Vec<Fields>, Error> {
        let names = self.first_names(start, end, step)?;
        self.remove_first(start, &names)?;
        Ok(names)
    }

    /// Removes the rows with these `names`, which are the first ones from `start` on.
    fn remove_first(&mut self, start: &Fields, names: &[Fields]) -> Result<(), Error> {
        if let Some(table) = &mut self.rows.0
            && let Some(last) = names.last()
        {
            table.retain_in(&*start.0..=&*last.0, |_, _| false)?;
        }
        self.traces.auxiliary.extend_from_slice(names);
        Ok(())
    }

    /// Returns the names of the first rows of a range that fit into `step`.
    fn first_names(
        &self,
        start: &Fields,
        end: &Fields,
        step: &mut Step,
    ) -> Result<Vec<Fields>, Error> {
        let Some(table) = &self.rows.0 else {
            return Ok(Vec::new());
        };
        let mut rows = table.range(&*start.0..&*end.0)?;
        let mut names = Vec::new();
        while !step.is_over()
            && let Some(row) = rows.next()
        {
            let (name, value) = row?;
            step.count(value.value().len());
            names.push(Fields(name.value().into()));
        }
        Ok(names)
    }

    fn has_state(&self, key: &Key) -> Result<bool, Error> {
        let states = self.transaction.open_table(STATES)?;
        Ok(states.get(key_of(key))?.is_some())
    }
}

impl Step {
    const fn new() -> Self {
        Self {
            rows: STEP_ROWS,
            bytes: STEP_BYTES,
        }
    }

    const fn count(&mut self, size: usize) {
        self.rows -= 1;
        self.bytes = self.bytes.saturating_sub(size);
    }

    const fn is_over(&self) -> bool {
        self.rows == 0 || self.bytes == 0
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "a stored time must outlast the process"
)]
fn wall_clock() -> Duration {
    SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default()
}

pub(super) fn expiry(expires: StoredTime, name: &Fields) -> Fields {
    Section::Expiries.name().time(expires).raw(&name.0)
}
