//! `AuxiliaryData`: the receipts, messages, logs and views in the simulated store.

use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use noex_core::id::EncodedKey;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::testing::WallClock;
use noex_durable::backend::auxiliary::{
    AuxiliaryRows, DISCARDED, Message, MessageId, MessageNumber, NextAttempt, Receipt, Receiver,
    ReceiverSlot, RequestHash, View, trim_of_deletion,
};
use noex_durable::backend::auxiliary_tables::{
    Backlog, DueMessage, LogPage, LogPosition, LogRead, MessageList, MessageScan, PAGE_ROWS,
    Rewind, RowVerdict, ViewList, page_of,
};
use noex_durable::backend::message_page::{LaneFront, LaneRead, MessageRead, RangeRead, in_turns};
use noex_durable::backend::{BackendError, Key, Row, StoredTime};

use super::table::Table;

#[derive(Clone)]
pub(super) struct AuxiliaryData {
    clock: WallClock,
    receipts: Table<(Key, RequestHash, u8), Receipt>,
    /// Each message with the slot of its receiver.
    messages: Table<(Key, MessageId), (ReceiverSlot, Message)>,
    /// The times until which delayed messages and timers are hidden from their receivers.
    hidden: SortedMap<(Key, MessageId), StoredTime>,
    last_number: u64,
    entries: Table<(Key, u64), Bytes>,
    trims: Table<Key, u64>,
    pub(super) views: Table<Key, View>,
}

/// Chooses the [delay](super::Interceptor::delay) of a row.
pub(super) type Delay<'a> = &'a mut dyn FnMut(&Key, &Message) -> Option<Duration>;

impl AuxiliaryData {
    pub(super) fn new(clock: WallClock) -> Self {
        Self {
            clock,
            receipts: Table::default(),
            messages: Table::default(),
            hidden: SortedMap::new(),
            last_number: 0,
            entries: Table::default(),
            trims: Table::default(),
            views: Table::default(),
        }
    }

    /// Fails if PostgreSQL would refuse these rows.
    pub(super) fn check(&self, key: &Key, rows: &AuxiliaryRows) -> Result<(), BackendError> {
        let refuse = |cause: &str| Err(BackendError::BadData(cause.into()));
        let mut new = SortedSet::new();
        for receipt in &rows.receipts {
            let name = (key.clone(), receipt.id, receipt.part);
            if self.receipts.contains_key(&name) || !new.insert(name) {
                return refuse("a receipt for this request id is already stored");
            }
        }
        for id in &rows.expected {
            if !self.messages.contains_key(&(key.clone(), id.clone())) {
                return refuse(DISCARDED);
            }
        }
        for (number, _) in &rows.entries {
            if self.entries.contains_key(&(key.clone(), *number)) {
                return refuse("the log already has an entry with this number");
            }
        }
        Ok(())
    }

    /// Writes the rows that go with `state`.
    pub(super) fn write(&mut self, state: &Row, rows: &AuxiliaryRows, delay: Delay<'_>) {
        let key = &state.key;
        let own = rows.receipts.iter().map(|receipt| (key, receipt));
        let others = rows.summaries.iter().chain(rows.birth.as_deref());
        for (key, receipt) in own.chain(others.map(|(key, row)| (key, row))) {
            self.receipts.set(
                (key.clone(), receipt.id, receipt.part),
                Some(receipt.clone()),
            );
        }

        for (to, message) in &rows.sent {
            let mut message = message.clone();
            if message.id.needs_number() {
                message.id.number = self.next_number();
            }
            self.insert(to, message, delay);
        }

        for (id, message) in &rows.own {
            let name = (key.clone(), id.clone());
            let mut message = message.clone();
            if rows.is_merged(id)
                && let Some((_, stored)) = self.messages.get(&name)
            {
                message = message.map(|new| rows.merge(new, stored));
            }
            let own = Receiver {
                key: key.clone(),
                slot: rows.slot,
            };
            match message {
                Some(message) => self.insert(&own, message, delay),
                None => self.messages.set(name, None),
            }
        }

        for (number, data) in &rows.entries {
            self.entries.set((key.clone(), *number), Some(data.clone()));
        }
        let mut first = rows.first;
        if state.data.is_none() && !rows.changes_log() {
            let mut log = self
                .entries
                .range((key.clone(), 0)..(key.clone(), u64::MAX));
            let newest = log.next_back().map(|((_, number), _)| *number);
            let trim = self.trims.get(key).copied().unwrap_or(1);
            first = trim_of_deletion(newest, trim, self.remnant(key));
        }
        if let Some(first) = first {
            self.trims.set(key.clone(), Some(first));
            if state.data.is_none() {
                let first = first.max(self.remnant(key));
                self.trims.set(key.remnant(), Some(first));
            }
        }

        if rows.view.is_some() || state.data.is_none() {
            self.views.set(key.clone(), rows.view.clone());
        }
        if state.data.is_none() {
            let timers = self
                .messages_of(key)
                .filter(|message| !message.id.has_number());
            let timers = timers
                .map(|message| (key.clone(), message.id.clone()))
                .collect();
            self.messages.remove_all(timers);
        }
    }

    pub(super) const fn next_number(&mut self) -> MessageNumber {
        self.last_number += 1;
        MessageNumber::from_stored(self.last_number)
    }

    /// Stores a message, a timer or a job under its id.
    pub(super) fn insert(&mut self, to: &Receiver, row: Message, delay: Delay<'_>) {
        let name = (to.key.clone(), row.id.clone());
        match delay(&to.key, &row) {
            Some(delay) => {
                let due = row.due.time().max(self.now());
                self.hidden.insert(name.clone(), due + delay)
            }
            None => self.hidden.remove(&name),
        };
        self.messages.set(name, Some((to.slot, row)));
    }

    /// Ends the delays of all rows.
    pub(super) fn reveal(&mut self) {
        self.hidden.clear();
    }

    pub(super) fn now(&self) -> StoredTime {
        StoredTime::floor(self.clock.now())
    }

    /// Returns all messages, timers and jobs, with their receivers.
    pub(super) fn rows(&self) -> impl Iterator<Item = (&Key, &Message)> {
        self.messages.iter().map(|((key, _), (_, row))| (key, row))
    }

    /// Returns `true` if a receiver does not find this row, because it is delayed.
    pub(super) fn is_hidden(&self, to: &Key, row: &Message) -> bool {
        !self.hidden.is_empty()
            && (self.hidden.get(&(to.clone(), row.id.clone())))
                .is_some_and(|until| self.now() < *until)
    }

    pub(super) fn undo(&mut self, lag: Duration) {
        self.receipts.undo(lag);
        self.messages.undo(lag);
        self.entries.undo(lag);
        self.trims.undo(lag);
        self.views.undo(lag);
    }

    pub(super) fn settle(&mut self, rows: Vec<(Key, MessageId)>, verdict: RowVerdict) -> u64 {
        let mut count = 0;
        for row in rows {
            if let Some((slot, message)) = self.messages.get(&row).cloned()
                && verdict.applies_to(&message)
            {
                self.messages.set(row.clone(), None);
                if let Some(new) = verdict.apply(message) {
                    self.messages
                        .set((row.0, new.id.clone()), Some((slot, new)));
                }
                count += 1;
            }
        }
        count
    }

    /// Returns `true` if a row has got an earlier time.
    pub(super) fn rewind(&mut self, rewind: &Rewind) -> bool {
        let mut changes = Vec::new();
        for (name, (slot, row)) in self.messages.iter() {
            if (row.failures > 0 || row.id.is_job())
                && let Some(due) = rewind.due_of(row)
            {
                changes.push((name.clone(), (*slot, Message { due, ..row.clone() })));
            }
        }
        let has_changes = !changes.is_empty();
        for (name, row) in changes {
            self.messages.set(name, Some(row));
        }
        has_changes
    }

    pub(super) fn purge(&mut self, now: StoredTime) {
        let expired = self
            .receipts
            .iter()
            .filter(|(_, receipt)| receipt.expires <= now);
        let expired = expired.map(|(key, _)| key.clone()).collect();
        self.receipts.remove_all(expired);
        let below = |(key, first): (&Key, &u64)| {
            self.entries.range((key.clone(), 0)..(key.clone(), *first))
        };
        let trimmed = self
            .trims
            .iter()
            .flat_map(below)
            .map(|(key, _)| key.clone())
            .collect();
        self.entries.remove_all(trimmed);
        // The other stores keep the trim of a deleted log for a day, for earlier releases.
        let mut replaced = Vec::new();
        for (key, first) in self.trims.iter() {
            if *first <= self.remnant(key) {
                replaced.push(key.clone());
            }
        }
        self.trims.remove_all(replaced);
    }

    /// Returns the earliest time at which a message or a timer is due, or a receipt expires.
    pub(super) fn next_due(&self) -> Option<StoredTime> {
        let receivers: SortedSet<_> = self.messages.keys().map(|(key, _)| key).collect();
        let ready = receivers.into_iter().flat_map(|key| self.ready(key));
        let attempts = ready.map(|message| message.due.time());
        let expiries = self.receipts.values().map(|receipt| receipt.expires);
        let now = self.now();
        let delays = self.hidden.values().copied().filter(|until| now < *until);
        attempts.chain(expiries).chain(delays).min()
    }

    pub(super) fn receipts(&self, (key, id): &(Key, RequestHash)) -> Vec<Receipt> {
        let parts = self
            .receipts
            .range((key.clone(), *id, 0)..=(key.clone(), *id, u8::MAX));
        parts.map(|(_, receipt)| receipt.clone()).collect()
    }

    pub(super) fn receipts_from(&self, key: &Key, from: RequestHash) -> Vec<Receipt> {
        let last = (key.clone(), [u8::MAX; 16], u8::MAX);
        let rows = self.receipts.range((key.clone(), from, 0)..=last);
        page_of(rows.map(|(_, receipt)| receipt.clone()), Receipt::size)
    }

    pub(super) fn messages(&self, read: &MessageRead, due_by: StoredTime) -> Vec<Message> {
        let ready = self
            .ready(&read.receiver.key)
            .filter(|message| message.due.is_due_by(due_by));
        let (mut timed, new): (Vec<_>, Vec<_>) =
            ready.partition(|message| !message.due.is_at_once());
        timed.retain(|message| (read.from..=read.until).contains(&message.due));
        timed.sort_by_key(|message| message.due);
        let lanes = new
            .chunk_by(|one, other| one.id.lane == other.id.lane)
            .filter(|lane| lane[0].id.lane > read.after)
            .take(PAGE_ROWS);
        let new = in_turns(lanes.map(|lane| lane.iter().copied()).collect());
        let size = |message: &&Message| message.data.len();
        let parts = [page_of(timed, size), page_of(new, size)];
        parts.into_iter().flatten().cloned().collect()
    }

    pub(super) fn scan(&self, scan: &MessageScan) -> Vec<DueMessage> {
        self.sweep(scan, NextAttempt::AT_ONCE)
    }

    pub(super) fn sweep(&self, scan: &MessageScan, from: NextAttempt) -> Vec<DueMessage> {
        let receivers: SortedSet<_> = self
            .messages
            .iter()
            .map(|((key, _), (slot, _))| (key, *slot))
            .collect();

        let mut found = SortedSet::new();
        for (key, slot) in receivers {
            if key.kind == scan.kind && scan.slots.binary_search(&slot).is_ok() {
                for message in self.ready(key) {
                    if message.due >= from && message.due.is_due_by(scan.due_by) {
                        found.insert(DueMessage {
                            slot,
                            due: message.due,
                            key: key.key.clone(),
                        });
                    }
                }
            }
        }

        let later = found
            .into_iter()
            .filter(|found| Some(found) > scan.after.as_ref());
        later.take(scan.limit).collect()
    }

    pub(super) fn lane(&self, read: &LaneRead) -> Option<LaneFront> {
        let LaneRead { key, from, limit } = read;
        let mut rows = self
            .messages
            .range((key.clone(), from.clone())..)
            .take_while(|((receiver, id), _)| receiver == key && id.lane == from.lane)
            .take(*limit);
        let (_, (_, first)) = rows.next()?;
        Some(LaneFront {
            number: first.id.number,
            due: first.due,
            length: 1 + rows.count(),
        })
    }

    pub(super) fn range(&self, read: &RangeRead) -> Vec<Message> {
        let RangeRead { key, lanes, limit } = read;
        let first = MessageId {
            lane: lanes.start.clone(),
            ..MessageId::MIN
        };
        let rows = self.messages.range((key.clone(), first)..).take(*limit);
        rows.take_while(|((receiver, id), _)| receiver == key && id.lane < lanes.end)
            .map(|(_, (_, message))| message.clone())
            .collect()
    }

    pub(super) fn list(&self, list: &MessageList) -> Vec<(Receiver, Message)> {
        let after = list.after.as_ref().map(|(key, id)| (key, id));
        let selected = self.messages.iter().filter(|((key, id), (_, message))| {
            key.kind == list.kind
                && Some((&key.key, id)) > after
                && (message.is_parked() || !list.is_parked_only)
        });
        let rows = selected.map(|((key, _), (slot, message))| {
            (
                Receiver {
                    key: key.clone(),
                    slot: *slot,
                },
                message.clone(),
            )
        });
        page_of(rows, |(_, message)| message.data.len())
    }

    pub(super) fn backlog(&self, now: StoredTime) -> Vec<Backlog> {
        let mut kinds = SortedMap::new();
        for ((key, _), (_, message)) in self.messages.iter() {
            if !message.due.is_due_by(now) && message.failures == 0 {
                continue;
            }
            let kind = &key.kind;
            let backlog = kinds.entry(kind).or_insert_with(|| Backlog {
                kind: Arc::clone(kind),
                ..Backlog::default()
            });
            if message.has_trials() {
                backlog.parked += 1;
                continue;
            }
            backlog.add(
                &message.id,
                message.due,
                message.since,
                message.failures > 0,
            );
        }
        kinds.into_values().collect()
    }

    pub(super) fn entries(&self, read: &LogRead) -> LogPage {
        let LogRead { key, from, limit } = read;
        let between = |low: u64, high: u64| {
            let rows = self
                .entries
                .range((key.clone(), low)..(key.clone(), high.max(low)));
            rows.map(|((_, number), data)| (*number, data.clone()))
        };

        let trim = self.trims.get(key).copied().unwrap_or(1);
        let next = match between(trim, u64::MAX).next_back() {
            Some((newest, _)) => newest + 1,
            None => trim.max(self.remnant(key)),
        };
        let first = match between(trim, next).next() {
            Some((oldest, _)) => oldest,
            None => next,
        };

        let size = |(_, data): &(u64, Bytes)| data.len();
        let entries = match *from {
            LogPosition::After(last) => {
                page_of(between(first.max(last + 1), next).take(*limit), size)
            }
            LogPosition::Before(end) => page_of(between(first, end).rev().take(*limit), size),
        };
        LogPage {
            first,
            next,
            entries,
        }
    }

    pub(super) fn views(&self, list: &ViewList) -> Vec<(EncodedKey, View)> {
        let keys = (list.from.as_ref(), Bound::Unbounded);
        let selected = self.views.iter().filter(|(server, _)| {
            server.kind == list.kind && RangeBounds::<EncodedKey>::contains(&keys, &server.key)
        });
        let rows = selected.map(|(server, view)| (server.key.clone(), view.clone()));
        page_of(rows.take(list.limit), |(_, view)| view.json.len())
    }

    /// Returns the number at which a log has gone on after its last deletion, or 1.
    fn remnant(&self, key: &Key) -> u64 {
        self.trims.get(&key.remnant()).copied().unwrap_or(1)
    }

    /// Returns the messages and timers of a server, ordered by id.
    fn messages_of<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = &'a Message> {
        self.messages
            .range((key.clone(), MessageId::MIN)..)
            .take_while(move |((receiver, _), _)| receiver == key)
            .map(|(_, (_, message))| message)
    }

    fn ready<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = &'a Message> {
        let mut blocked = None;
        self.messages_of(key).filter(move |message| {
            let is_hidden = self.is_hidden(key, message);
            let is_ready = blocked != Some(&message.id.lane) && !is_hidden;
            if message.failures > 0 || is_hidden {
                blocked = Some(&message.id.lane);
            }
            is_ready
        })
    }
}
