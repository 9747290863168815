//! `AuxiliaryData`: the receipts, messages, logs and views in the simulated store.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use noex_core::id::EncodedKey;
use noex_durable::backend::auxiliary::{
    AuxiliaryRows, Message, MessageId, MessageNumber, NextAttempt, Receipt, Receiver, ReceiverSlot,
    RequestHash, View,
};
use noex_durable::backend::auxiliary_tables::{
    Backlog, DueMessage, LogPage, LogPosition, LogRead, MessageList, MessageScan, Verdict,
    ViewList, page_of,
};
use noex_durable::backend::{BackendError, Key, Row};

use super::table::Table;

#[derive(Default)]
pub(super) struct AuxiliaryData {
    receipts: Table<(Key, RequestHash, u8), Receipt>,
    /// Each message with the slot of its receiver.
    messages: Table<(Key, MessageId), (ReceiverSlot, Message)>,
    last_number: u64,
    entries: Table<(Key, u64), Bytes>,
    trims: Table<Key, u64>,
    pub(super) views: Table<Key, View>,
}

impl AuxiliaryData {
    /// Fails if PostgreSQL would refuse these rows.
    pub(super) fn check(&self, key: &Key, rows: &AuxiliaryRows) -> Result<(), BackendError> {
        let refuse = |cause: &str| Err(BackendError::BadData(cause.into()));
        let mut new = BTreeSet::new();
        let mut receipts = rows.receipts.iter().map(|it| (key.clone(), it.id, it.part));
        if receipts.any(|it| self.receipts.contains_key(&it) || !new.insert(it)) {
            return refuse("a receipt for this request id is already stored");
        }
        let mut entries = rows.entries.iter().map(|it| (key.clone(), it.0));
        if entries.any(|it| self.entries.contains_key(&it)) {
            return refuse("the log already has an entry with this number");
        }
        Ok(())
    }

    /// Writes the rows that go with `state`.
    pub(super) fn write(&mut self, state: &Row, rows: &AuxiliaryRows) {
        let key = &state.key;
        for it in &rows.receipts {
            self.receipts
                .set((key.clone(), it.id, it.part), Some(it.clone()));
        }
        for (to, message) in &rows.sent {
            let mut message = message.clone();
            self.last_number += 1;
            message.id.number = MessageNumber::from_stored(self.last_number);
            self.messages.set(
                (to.key.clone(), message.id.clone()),
                Some((to.slot, message)),
            );
        }
        for (id, message) in &rows.own {
            let row = message.clone().map(|it| (rows.slot, it));
            self.messages.set((key.clone(), id.clone()), row);
        }
        for (number, data) in &rows.entries {
            self.entries.set((key.clone(), *number), Some(data.clone()));
        }
        if rows.first.is_some() {
            self.trims.set(key.clone(), rows.first);
        }
        if rows.view.is_some() || state.data.is_none() {
            self.views.set(key.clone(), rows.view.clone());
        }
        if state.data.is_none() {
            let timers = self.messages_of(key).filter(|it| it.id.is_timer());
            let timers = timers.map(|it| (key.clone(), it.id.clone())).collect();
            self.messages.remove_all(timers);
        }
    }

    pub(super) fn undo(&mut self, lag: Duration) {
        self.receipts.undo(lag);
        self.messages.undo(lag);
        self.entries.undo(lag);
        self.trims.undo(lag);
        self.views.undo(lag);
    }

    pub(super) fn settle(&mut self, row: (Key, MessageId), verdict: Verdict) -> bool {
        let parked = self.messages.get(&row).filter(|it| it.1.due.is_parked());
        let Some((slot, mut message)) = parked.cloned() else {
            return false;
        };
        message.due = NextAttempt::EARLIEST;
        message.failures = 1;
        self.messages
            .set(row, (verdict == Verdict::Retry).then_some((slot, message)));
        true
    }

    pub(super) fn purge(&mut self, now: u64) {
        let expired = self.receipts.iter().filter(|(_, it)| it.expires <= now);
        let expired = expired.map(|(key, _)| key.clone()).collect();
        self.receipts.remove_all(expired);
        let below = |(key, first): (&Key, &u64)| {
            self.entries.range((key.clone(), 0)..(key.clone(), *first))
        };
        let trimmed = self.trims.iter().flat_map(below);
        let trimmed = trimmed.map(|(key, _)| key.clone()).collect();
        self.entries.remove_all(trimmed);
    }

    pub(super) fn receipts(&self, (key, id): &(Key, RequestHash)) -> Vec<Receipt> {
        let parts = self
            .receipts
            .range((key.clone(), *id, 0)..=(key.clone(), *id, u8::MAX));
        parts.map(|(_, it)| it.clone()).collect()
    }

    pub(super) fn messages(&self, of: &Receiver, due_by: u64) -> Vec<Message> {
        let ready = self.ready(&of.key).filter(|it| it.due.is_due_by(due_by));
        let (mut timed, mut new): (Vec<_>, Vec<_>) = ready.partition(|it| !it.due.is_at_once());
        timed.sort_by_key(|it| it.due);
        new.sort_by_key(|it| it.id.number);
        let pages = [timed, new].map(|part| page_of(part, |it| it.data.len()));
        pages.into_iter().flatten().cloned().collect()
    }

    pub(super) fn scan(&self, scan: &MessageScan) -> Vec<DueMessage> {
        let receivers: BTreeSet<_> = self
            .messages
            .iter()
            .map(|((key, _), it)| (key, it.0))
            .collect();
        let mut found = BTreeSet::new();
        for (key, slot) in receivers {
            if key.kind == scan.kind && scan.slots.binary_search(&slot).is_ok() {
                let dues = self
                    .ready(key)
                    .map(|it| it.due)
                    .filter(|it| it.is_due_by(scan.due_by));
                found.extend(dues.map(|due| DueMessage {
                    slot,
                    due,
                    key: key.key.clone(),
                }));
            }
        }
        let later = found
            .into_iter()
            .filter(|it| Some(it) > scan.after.as_ref());
        later.take(scan.limit).collect()
    }

    pub(super) fn lane_length(&self, key: &Key, lane: &[u8]) -> usize {
        self.messages_of(key)
            .filter(|it| it.id.lane == lane)
            .count()
    }

    pub(super) fn list(&self, list: &MessageList) -> Vec<(Receiver, Message)> {
        let after = list.after.as_ref().map(|(key, id)| (key, id));
        let selected = self.messages.iter().filter(|((key, id), (_, message))| {
            key.kind == list.kind
                && Some((&key.key, id)) > after
                && (message.due.is_parked() || !list.is_parked_only)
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
        page_of(rows, |it| it.1.data.len())
    }

    pub(super) fn backlog(&self, now: u64) -> Vec<Backlog> {
        let mut kinds = BTreeMap::new();
        let all = self
            .messages
            .iter()
            .map(|((key, _), (_, it))| (&key.kind, it));
        for (kind, message) in all.filter(|(_, it)| it.due.is_due_by(now) || it.failures > 0) {
            let backlog = kinds.entry(kind).or_insert_with(|| Backlog {
                kind: Arc::clone(kind),
                waiting: 0,
                oldest: None,
                parked: 0,
            });
            if message.due.is_parked() {
                backlog.parked += 1;
            } else {
                backlog.waiting += 1;
                backlog.oldest = Some(message.since.min(backlog.oldest.unwrap_or(u64::MAX)));
            }
        }
        kinds.into_values().collect()
    }

    pub(super) fn entries(&self, LogRead { key, from, limit }: &LogRead) -> LogPage {
        let between = |low: u64, high: u64| {
            let rows = self
                .entries
                .range((key.clone(), low)..(key.clone(), high.max(low)));
            rows.map(|((_, number), data)| (*number, data.clone()))
        };
        let trim = self.trims.get(key).copied().unwrap_or(1);
        let next = between(trim, u64::MAX)
            .next_back()
            .map_or(trim, |it| it.0 + 1);
        let first = between(trim, next).next().map_or(next, |it| it.0);
        let size = |it: &(u64, Bytes)| it.1.len();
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
        let selected = self.views.iter().filter(|(it, _)| {
            it.kind == list.kind && RangeBounds::<EncodedKey>::contains(&keys, &it.key)
        });
        let rows = selected.map(|(it, view)| (it.key.clone(), view.clone()));
        page_of(rows.take(list.limit), |it| it.1.json.len())
    }

    /// Returns the messages and timers of a server, ordered by id.
    fn messages_of<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = &'a Message> {
        let rows = self.messages.range((key.clone(), MessageId::MIN)..);
        rows.map_while(move |((it, _), (_, message))| (it == key).then_some(message))
    }

    fn ready<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = &'a Message> {
        let mut blocked = None;
        self.messages_of(key).filter(move |it| {
            let is_ready = blocked != Some(&it.id.lane);
            if it.failures > 0 {
                blocked = Some(&it.id.lane);
            }
            is_ready
        })
    }
}
