//! `Writer`, a store with a lease, and small auxiliary rows.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use noex_durable::backend::auxiliary::{
    AuxiliaryRows, Message, MessageId, MessageNumber, NextAttempt, Receipt, Receiver, ReceiverSlot,
    View,
};
use noex_durable::backend::auxiliary_tables::{
    AuxiliaryTables, Backlog, DueMessage, LogPage, LogPosition, LogRead, MessageList, MessageScan,
    ViewList,
};
use noex_durable::backend::{
    Backend, BackendError, Commit, DueRows, Key, LeaseId, Row, StoredTime,
};

use crate::stores::conformance::{read, row};

/// A time that no clock reaches, so that no node purges rows that expire then.
pub(super) const FAR: u64 = 1 << 46;

pub(super) const SLOT: ReceiverSlot = ReceiverSlot::entity(7);

pub(super) struct Writer<'a> {
    pub(super) store: &'a dyn Backend,
    pub(super) lease: LeaseId,
}

impl<'a> Writer<'a> {
    pub(super) async fn new(store: &'a dyn Backend) -> Self {
        let lease = store.begin_lease().await.unwrap();
        Self { store, lease }
    }

    /// Begins a new lease, and removes the old one.
    pub(super) async fn change_lease(&mut self) {
        let old = std::mem::replace(&mut self.lease, self.store.begin_lease().await.unwrap());
        let mut expired = self.store.renew(self.lease, &[]).await.unwrap();
        expired.retain(|it| it.lease == old);
        self.store.renew(self.lease, &expired).await.unwrap();
    }

    pub(super) async fn write(&self, mut commits: Vec<Commit>) -> Result<Vec<Key>, BackendError> {
        commits.sort_by(|a, b| a.row.key.cmp(&b.row.key));
        self.store.write(self.lease, commits.into()).await
    }

    /// Asserts that one call of `are_due` agrees with the scans of all `kinds`, in various slots.
    pub(super) async fn assert_due_as_scanned(&self, kinds: &[&str], due_by: u64) {
        let choices = [
            vec![SLOT],
            vec![],
            vec![ReceiverSlot::NAMED],
            vec![ReceiverSlot::entity(6), ReceiverSlot::entity(8)],
            vec![ReceiverSlot::entity(6), SLOT],
        ];
        let mut rows = vec![DueRows::Alarms("no rows".into())];
        let mut expected = vec![false];
        for &kind in kinds {
            for slots in &choices {
                let scan = MessageScan {
                    kind: kind.into(),
                    slots: slots.clone(),
                    due_by: StoredTime::from_millis(due_by),
                    after: None,
                    limit: 1,
                };
                let page = self.store.auxiliary().scan_messages(&scan).await.unwrap();
                expected.push(!page.is_empty());
                rows.push(DueRows::Messages(scan.kind, scan.slots));
            }
        }
        assert_eq!(
            self.store
                .are_due(&rows, StoredTime::from_millis(due_by))
                .await,
            Ok(expected)
        );
    }

    /// Returns the next version of a state.
    pub(super) async fn next(&self, key: &Key) -> Row {
        let stored = read(self.store, &row(&key.kind, &key.key.0, 0)).await;
        row(
            &key.kind,
            &key.key.0,
            stored.map_or(1, |it| it.version.next().get()),
        )
    }

    pub(super) async fn try_commit(
        &self,
        key: &Key,
        rows: AuxiliaryRows,
    ) -> Result<Vec<Key>, BackendError> {
        self.write(vec![commit(self.next(key).await, rows)]).await
    }

    pub(super) async fn commit(&self, key: &Key, rows: AuxiliaryRows) {
        assert_eq!(self.try_commit(key, rows).await, Ok(vec![]));
    }

    pub(super) async fn delete(&self, key: &Key, rows: AuxiliaryRows) {
        let commit = commit(deleted(self.next(key).await), rows);
        assert_eq!(self.write(vec![commit]).await, Ok(vec![]));
    }

    /// Sends messages in one commit. Each has a receiver, a lane and its data.
    pub(super) async fn send(&self, all: &[(&Key, &str, &str)]) {
        let sent = all.iter().map(|it| (to(it.0), message(it.1, it.2)));
        self.commit(&key("sender", b""), sent_rows(sent)).await;
    }

    /// Stores that a message has failed, and when it is tried again.
    pub(super) async fn fail(&self, key: &Key, data: &str, due: u64) -> Message {
        let failed = failed(self.find(key, data).await, due);
        self.commit(key, set([failed.clone()])).await;
        failed
    }

    /// Stores that a message has failed, and is not tried again.
    pub(super) async fn park(&self, key: &Key, data: &str) -> Message {
        let parked = parked(self.find(key, data).await);
        self.commit(key, set([parked.clone()])).await;
        parked
    }

    pub(super) async fn take(&self, key: &Key, data: &str) {
        self.commit(key, removal(&self.find(key, data).await)).await;
    }

    pub(super) async fn find(&self, key: &Key, data: &str) -> Message {
        let mut all = self.reader().list(&key.kind, false).await.into_iter();
        all.find(|it| it.0.key == *key && it.1.data == data)
            .unwrap()
            .1
    }

    pub(super) async fn purge(&self, now: u64) {
        while self
            .store
            .auxiliary()
            .purge(StoredTime::from_millis(now))
            .await
            .unwrap()
        {}
    }

    pub(super) fn reader(&self) -> Reader<'a> {
        Reader {
            tables: self.store.auxiliary(),
            lease: self.lease,
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub(super) tables: &'a dyn AuxiliaryTables,
    pub(super) lease: LeaseId,
}

impl Reader<'_> {
    pub(super) async fn receipts(self, key: &Key, id: u8) -> Vec<Receipt> {
        let calls = [(key.clone(), [id; 16])];
        self.tables.receipts(&calls).await.unwrap().remove(0)
    }

    pub(super) async fn messages(self, key: &Key, due_by: u64) -> Vec<Message> {
        let receivers = [to(key).into()];
        let pages = self
            .tables
            .messages(self.lease, &receivers, StoredTime::from_millis(due_by));
        pages.await.unwrap().remove(0)
    }

    /// Returns the data of the first page of ready messages.
    pub(super) async fn ready(self, key: &Key, due_by: u64) -> Vec<String> {
        self.messages(key, due_by).await.iter().map(text).collect()
    }

    pub(super) async fn list(self, kind: &str, is_parked_only: bool) -> Vec<(Receiver, Message)> {
        let mut all: Vec<(Receiver, Message)> = Vec::new();
        loop {
            let list = MessageList {
                kind: kind.into(),
                is_parked_only,
                after: all.last().map(|it| (it.0.key.key.clone(), it.1.id.clone())),
            };
            let page = self.tables.list_messages(&list).await.unwrap();
            if page.is_empty() {
                return all;
            }
            all.extend(page);
        }
    }

    pub(super) async fn scan(
        self,
        kind: &str,
        slots: &[ReceiverSlot],
        due_by: u64,
    ) -> Vec<DueMessage> {
        let mut all = Vec::new();
        loop {
            let scan = MessageScan {
                kind: kind.into(),
                slots: slots.into(),
                due_by: StoredTime::from_millis(due_by),
                after: all.last().cloned(),
                limit: 3,
            };
            let page = self.tables.scan_messages(&scan).await.unwrap();
            assert!(page.len() <= 3 && page.iter().all(|it| !all.contains(it)));
            if page.is_empty() {
                return all;
            }
            all.extend(page);
        }
    }

    /// Returns the backlogs of the kinds that begin with `prefix`.
    pub(super) async fn backlog(self, prefix: &str, now: u64) -> Vec<Backlog> {
        let mut all = self
            .tables
            .backlog(StoredTime::from_millis(now))
            .await
            .unwrap();
        all.retain(|it| it.kind.starts_with(prefix));
        all
    }

    pub(super) async fn page(self, key: &Key, from: LogPosition, limit: usize) -> LogPage {
        let key = key.clone();
        let reads = [LogRead { key, from, limit }];
        let pages = self.tables.entries(self.lease, &reads);
        pages.await.unwrap().remove(0)
    }

    /// Returns `first`, `next`, and the numbers of the oldest entries.
    pub(super) async fn log(self, key: &Key) -> (u64, u64, Vec<u64>) {
        let page = self.page(key, LogPosition::After(0), usize::MAX).await;
        let numbers = page.entries.iter().map(|it| it.0).collect();
        (page.first, page.next, numbers)
    }

    pub(super) async fn digest(self, key: &Key) -> Option<u64> {
        let digests = self.tables.view_digests(std::slice::from_ref(key));
        digests.await.unwrap().remove(0)
    }

    /// Returns the key, the digest and the value of each view in a page.
    pub(super) async fn views(
        self,
        kind: &str,
        from: Bound<&[u8]>,
        limit: usize,
    ) -> Vec<(Vec<u8>, u64, serde_json::Value)> {
        let kind = kind.into();
        let from = from.map(Into::into);
        let list = ViewList { kind, from, limit };
        let page = self.tables.views(&list).await.unwrap().into_iter();
        let value = |view: &View| serde_json::from_str(&view.json).unwrap();
        Vec::from_iter(page.map(|(key, it)| (key.0.to_vec(), it.digest, value(&it))))
    }
}

/// Runs `work` on a store, and closes it.
pub(super) async fn with(url: &str, work: impl AsyncFnOnce(&Writer<'_>)) {
    let store = noex_store::open(url).await.unwrap();
    let writer = Writer::new(&*store).await;
    work(&writer).await;
    store.close(writer.lease).await.unwrap();
}

pub(super) fn key(kind: &str, key: &[u8]) -> Key {
    row(kind, key, 0).key
}

pub(super) fn commit(row: Row, rows: AuxiliaryRows) -> Commit {
    let auxiliary = Some(Arc::new(rows));
    Commit { row, auxiliary }
}

pub(super) fn deleted(row: Row) -> Row {
    Row { data: None, ..row }
}

pub(super) fn receipt(id: u8, part: u8) -> Receipt {
    Receipt {
        id: [id; 16],
        part,
        digest: u64::MAX - u64::from(id),
        reply: Some(vec![id, part].into()),
        expires: StoredTime::from_millis(2 * FAR),
    }
}

pub(super) fn receipts(all: impl IntoIterator<Item = Receipt>) -> AuxiliaryRows {
    AuxiliaryRows {
        receipts: all.into_iter().collect(),
        ..AuxiliaryRows::default()
    }
}

pub(super) fn to(key: &Key) -> Receiver {
    let key = key.clone();
    let slot = SLOT;
    Receiver { key, slot }
}

pub(super) fn message(lane: &str, data: &str) -> Message {
    Message {
        id: MessageId {
            lane: [&[1], lane.as_bytes()].concat().into(),
            number: MessageNumber::UNASSIGNED,
        },
        due: NextAttempt::AT_ONCE,
        since: StoredTime::from_millis(1_000),
        failures: 0,
        error: None,
        data: data.to_owned().into(),
    }
}

/// Returns a timer that has its name as its data.
pub(super) fn timer(name: &str, due: u64) -> Message {
    let mut timer = message(name, name);
    timer.id.lane = [&[0], name.as_bytes()].concat().into();
    timer.id.number = MessageNumber::TIMER;
    timer.due = NextAttempt::at(StoredTime::from_millis(due));
    timer.since = StoredTime::from_millis(due);
    timer
}

pub(super) fn failed(message: Message, due: u64) -> Message {
    Message {
        due: NextAttempt::at(StoredTime::from_millis(due)),
        failures: message.failures + 1,
        error: Some("it's \"bäd\"".into()),
        ..message
    }
}

pub(super) fn parked(message: Message) -> Message {
    Message {
        due: NextAttempt::PARKED,
        ..failed(message, FAR)
    }
}

pub(super) fn text(message: &Message) -> String {
    String::from_utf8_lossy(&message.data).into()
}

pub(super) fn sent_rows(all: impl IntoIterator<Item = (Receiver, Message)>) -> AuxiliaryRows {
    AuxiliaryRows {
        sent: all.into_iter().collect(),
        ..AuxiliaryRows::default()
    }
}

/// Stores or replaces rows for the server itself.
pub(super) fn set(all: impl IntoIterator<Item = Message>) -> AuxiliaryRows {
    AuxiliaryRows {
        own: all
            .into_iter()
            .map(|it| (it.id.clone(), Some(it)))
            .collect(),
        slot: SLOT,
        ..AuxiliaryRows::default()
    }
}

pub(super) fn removal(message: &Message) -> AuxiliaryRows {
    AuxiliaryRows {
        own: [(message.id.clone(), None)].into(),
        ..set([])
    }
}

pub(super) fn entry(number: u64) -> (u64, Bytes) {
    (number, format!("entry {number}").into())
}

pub(super) fn entries(numbers: impl IntoIterator<Item = u64>) -> AuxiliaryRows {
    AuxiliaryRows {
        entries: numbers.into_iter().map(entry).collect(),
        ..AuxiliaryRows::default()
    }
}

pub(super) fn trim(first: u64) -> AuxiliaryRows {
    AuxiliaryRows {
        first: Some(first),
        ..AuxiliaryRows::default()
    }
}

pub(super) fn view(digest: u64, json: &str) -> AuxiliaryRows {
    let json = json.into();
    AuxiliaryRows {
        view: Some(View { digest, json }),
        ..AuxiliaryRows::default()
    }
}

/// Returns one row of each sort for `key`, including a message to itself. They are marked with `n`.
pub(super) fn all_rows(key: &Key, n: u8) -> AuxiliaryRows {
    let mut rows = set([timer(&format!("timer {n}"), n.into())]);
    rows.append(&receipts([receipt(n, 0)]));
    rows.append(&sent_rows([(to(key), message("a", &format!("sent {n}")))]));
    rows.append(&entries([n.into()]));
    rows.append(&view(n.into(), "{}"));
    rows
}
