//! `AuxiliaryView`: answers the questions of `AuxiliaryTables` for one moment.

use std::collections::BTreeSet;
use std::iter::once;
use std::ops::Bound;

use noex_core::id::EncodedKey;
use noex_durable::backend::auxiliary::{
    Message, MessageId, NextAttempt, Receipt, Receiver, RequestHash, View,
};
use noex_durable::backend::auxiliary_tables::{
    DueMessage, LogPage, LogPosition, LogRead, MessageList, MessageScan, PAGE_BYTES, PAGE_ROWS,
    ViewList,
};
use noex_durable::backend::message_page::{LaneFront, LaneRead, MessageRead, RangeRead, in_turns};
use noex_durable::backend::{Key, StoredTime};
use redb::{Error, ReadOnlyTable, ReadTransaction, TableError};

use super::layout::{Fields, Parser, Section, VerifiedRow, ready_name};
use super::sections::{AUXILIARY, Raw, Sections, page};

pub(crate) type AuxiliaryView = Sections<ReadOnlyTable<Raw, Raw>>;

/// A read that has to pass more rows than this is split into steps. Other reads wait for a step, and
/// the file can't reuse space during one.
pub(super) const READ_STEP: usize = 4_096;

/// What a step of a long read has found.
pub(super) struct Found<T> {
    pub(super) rows: Vec<T>,
    /// The name from which the next step goes on. `None` after the last step.
    pub(super) next: Option<Fields>,
}

impl AuxiliaryView {
    pub(crate) fn open(transaction: &ReadTransaction) -> Result<Self, Error> {
        match transaction.open_table(AUXILIARY) {
            Err(TableError::TableDoesNotExist(_)) => Ok(Self(None)),
            table => Ok(Self(Some(table?))),
        }
    }

    pub(crate) fn into_table(self) -> Option<ReadOnlyTable<Raw, Raw>> {
        self.0
    }

    pub(super) fn receipts(&self, (key, id): &(Key, RequestHash)) -> Result<Vec<Receipt>, Error> {
        let parts = self.under(&Section::Receipts.of(key).raw(id))?;
        parts.map(|row| Ok(row?.receipt())).collect()
    }

    pub(super) fn passed_time(&self, now: StoredTime) -> Result<Option<StoredTime>, Error> {
        let all = Section::Expiries.name();
        let mut expired = self.range(&all, &all.clone().time(now).end())?;
        let Some(last) = expired.next_back().transpose()? else {
            return Ok(None);
        };
        if last.value.is_empty() {
            return Ok(None);
        }
        let expires = last.name.parse().number();
        let written = last.fields().number();
        Ok(Some(StoredTime::from_millis(written.min(expires))))
    }

    pub(super) fn messages(
        &self,
        read: &MessageRead,
        due_by: StoredTime,
    ) -> Result<Vec<Message>, Error> {
        let key = &read.receiver.key;
        let size = |message: &Message| message.data.len();

        let timed = Section::Timed.of(key);
        let start = timed.clone().due(read.from);
        let due_by = due_by.min(read.until.time());
        let rows = self
            .range(&start, &timed.clone().time(due_by).end())?
            .map(|row| {
                let id = Parser(&row?.name.0[timed.0.len() + 8..]).message_id();
                let (_, message) = self.indexed(key, &id)?;
                Ok(message)
            });
        let mut messages = page(rows, size)?;

        let mut lanes = Vec::new();
        for first in self.fronts(read)? {
            let end = Section::Messages.of(key).text(&first.id.lane).end();
            let later = self
                .range(&Section::Messages.of_message(key, &first.id).end(), &end)?
                .map(|row| row.map(|row| row.message().1));
            // An error is kept, so that it fails the page.
            let later = later.take_while(|row| match row {
                Ok(message) => message.due.is_at_once(),
                Err(_) => true,
            });
            lanes.push(once(Ok(first)).chain(later));
        }
        messages.extend(page(in_turns(lanes), size)?);
        Ok(messages)
    }

    pub(crate) fn scan(&self, scan: &MessageScan) -> Result<Vec<DueMessage>, Error> {
        self.sweep(scan, NextAttempt::AT_ONCE)
    }

    /// Each step seeks the next row that can be a result, so earlier and later timers cost one step
    /// for each slot.
    pub(super) fn sweep(
        &self,
        scan: &MessageScan,
        from: NextAttempt,
    ) -> Result<Vec<DueMessage>, Error> {
        debug_assert!(scan.slots.is_sorted(), "the slots of a scan are sorted");

        let kind = Section::Ready.of_kind(&scan.kind);
        let after =
            |found: &DueMessage| ready_name(&scan.kind, found.slot, found.due, &found.key.0).end();
        let mut start = match &scan.after {
            Some(last) => after(last),
            None => kind.clone(),
        };
        let end = kind.clone().end();

        let mut found = Vec::new();
        while found.len() < scan.limit
            && let Some(row) = self.first(&start, &end)?
        {
            let mut name = Parser(&row.name.0[kind.0.len()..]);
            let slot = name.slot();
            let due = name.due();
            let key = name.text()[..].into();

            if due < from {
                start = kind.clone().slot(slot).due(from);
            } else if due.is_due_by(scan.due_by) && scan.slots.binary_search(&slot).is_ok() {
                let message = DueMessage { slot, due, key };
                start = after(&message);
                found.push(message);
            } else {
                // A slot is sorted by time, so none of its later rows is wanted either.
                let passed = scan.slots.partition_point(|wanted| *wanted <= slot);
                start = match scan.slots.get(passed) {
                    Some(next) => kind.clone().slot(*next),
                    None => end.clone(),
                };
            }
        }
        Ok(found)
    }

    pub(super) fn lane(&self, read: &LaneRead) -> Result<Option<LaneFront>, Error> {
        let start = Section::Messages.of_message(&read.key, &read.from);
        let end = Section::Messages.of(&read.key).text(&read.from.lane).end();
        let Some(row) = self.first(&start, &end)? else {
            return Ok(None);
        };
        let (_, first) = row.message();
        Ok(Some(LaneFront {
            number: first.id.number,
            due: first.due,
            length: self.count_between(&start, &end, read.limit)?,
        }))
    }

    pub(super) fn lane_range(&self, read: &RangeRead) -> Result<Vec<Message>, Error> {
        let name = |lane: &[u8]| Section::Messages.of(&read.key).text(lane);
        let rows = self.range(&name(&read.lanes.start), &name(&read.lanes.end))?;
        let messages = rows.take(read.limit).map(|row| Ok(row?.message().1));
        messages.collect()
    }

    pub(super) fn list(&self, list: &MessageList) -> Result<Vec<(Receiver, Message)>, Error> {
        let (start, end) = Section::Messages.names_of(list);
        let rows = self.range(&start, &end)?.map(|row| Ok(row?.message()));
        page(rows, |(_, message)| message.data.len())
    }

    /// Takes a step through a range of `Stuck`, and returns at most a page of parked messages.
    pub(super) fn parked(
        &self,
        start: &Fields,
        end: &Fields,
    ) -> Result<Found<(Receiver, Message)>, Error> {
        let mut rows = Vec::new();
        let mut bytes = 0;
        for (count, row) in self.range(start, end)?.enumerate() {
            let row = row?;
            if count == READ_STEP || rows.len() == PAGE_ROWS || bytes >= PAGE_BYTES {
                let next = Some(row.name);
                return Ok(Found { rows, next });
            }
            let mut value = row.fields();
            let due = value.due();
            let _since = value.time();
            if due.is_parked() || Message::may_have_trials(due, value.number()) {
                let mut name = row.name.parse();
                let (to, message) = self.indexed(&name.server(), &name.message_id())?;
                bytes += message.data.len();
                if message.is_parked() {
                    rows.push((to, message));
                }
            }
        }
        Ok(Found { rows, next: None })
    }

    pub(super) fn entries(&self, read: &LogRead) -> Result<LogPage, Error> {
        let LogRead { key, from, limit } = read;
        let log = Section::Entries.of(key);
        let between = |low: u64, high: u64| {
            let rows = self.range(&log.clone().number(low), &log.clone().number(high))?;
            Ok::<_, Error>(rows.map(|row| row.map(VerifiedRow::entry)))
        };

        let trim = self.trim(key)?;
        let next = match between(trim, u64::MAX)?.next_back() {
            Some(entry) => {
                let (newest, _) = entry?;
                newest + 1
            }
            None => trim.max(self.trim(&key.remnant())?),
        };
        let first = match between(trim, next)?.next() {
            Some(entry) => {
                let (oldest, _) = entry?;
                oldest
            }
            None => next,
        };

        let size = |(_, data): &(u64, bytes::Bytes)| data.len();
        let entries = match *from {
            LogPosition::After(last) => {
                let start = first.max(last.saturating_add(1));
                page(between(start, next)?.take(*limit), size)?
            }
            LogPosition::Before(end) => page(between(first, end)?.rev().take(*limit), size)?,
        };
        Ok(LogPage {
            first,
            next,
            entries,
        })
    }

    pub(super) fn view_digest(&self, key: &Key) -> Result<Option<u64>, Error> {
        let view = self.get(Section::Views.of(key))?;
        Ok(view.map(|row| row.fields().number()))
    }

    pub(super) fn views(&self, list: &ViewList) -> Result<Vec<(EncodedKey, View)>, Error> {
        let kind = Section::Views.of_kind(&list.kind);
        let start: Fields = match &list.from {
            Bound::Included(key) => kind.clone().text(&key.0),
            Bound::Excluded(key) => kind.clone().text(&key.0).end(),
            Bound::Unbounded => kind.clone(),
        };
        let rows = self
            .range(&start, &kind.end())?
            .take(list.limit)
            .map(|row| {
                let row = row?;
                Ok((row.name.parse().server().key, row.view()))
            });
        page(rows, |(_, view)| view.json.len())
    }

    /// Returns the first message of each lane in the second part of a page. It takes one step for each
    /// lane, however long that is. If many lanes are blocked, it finds the others in the index.
    fn fronts(&self, read: &MessageRead) -> Result<Vec<Message>, Error> {
        let key = &read.receiver.key;
        let all = Section::Messages.of(key);
        let end = all.clone().end();
        let mut start = all.clone().text(&read.after).end();
        let mut fronts = Vec::new();
        let mut bytes = 0;
        let mut blocked = 0_usize;
        let mut ready_lanes = None;
        while fronts.len() < PAGE_ROWS
            && bytes < PAGE_BYTES
            && let Some(row) = self.first(&start, &end)?
        {
            let (_, message) = row.message();
            start = all.clone().text(&message.id.lane).end();
            if message.due.is_at_once() {
                bytes += message.data.len();
                fronts.push(message);
            } else {
                blocked += 1;
                // The limit grows with the walk, so the shorter of the two ways sets the cost.
                if ready_lanes.is_none() && blocked >= PAGE_ROWS && blocked.is_power_of_two() {
                    ready_lanes = self.ready_lanes(key, 4 * blocked)?;
                }
            }
            if let Some(lanes) = &ready_lanes {
                start = lanes.range(start..).next().unwrap_or(&end).clone();
            }
        }
        Ok(fronts)
    }

    /// Returns the names in `Messages` of the lanes with a ready message that is tried at once, or
    /// `None` if the server has more than `limit` such messages.
    fn ready_lanes(&self, key: &Key, limit: usize) -> Result<Option<BTreeSet<Fields>>, Error> {
        let kind = Section::Ready.of_kind(&key.kind);
        let end = kind.clone().end();
        let mut start = kind.clone();
        let mut lanes = BTreeSet::new();
        let mut count = 0;
        // A message has the slot that its sender gave it, which need not be that of the read.
        while let Some(first) = self.first(&start, &end)? {
            let slot = Parser(&first.name.0[kind.0.len()..]).slot();
            let server = ready_name(&key.kind, slot, NextAttempt::AT_ONCE, &key.key.0);
            for row in self.under(&server)? {
                count += 1;
                if count > limit {
                    return Ok(None);
                }
                let lane = Parser(&row?.name.0[server.0.len() + 8..]).text();
                lanes.insert(Section::Messages.of(key).text(&lane));
            }
            start = kind.clone().slot(slot).end();
        }
        Ok(Some(lanes))
    }

    /// Returns a message that an index has named.
    fn indexed(&self, key: &Key, id: &MessageId) -> Result<(Receiver, Message), Error> {
        let row = self.get(Section::Messages.of_message(key, id))?;
        let missing = || Error::Corrupted(format!("a message for {key:?} is missing"));
        Ok(row.ok_or_else(missing)?.message())
    }
}
