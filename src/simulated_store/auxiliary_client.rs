//! How a node asks the simulated store for auxiliary rows.

use std::future::ready;
use std::ops::Range;

use noex_core::id::EncodedKey;
use noex_durable::backend::auxiliary::{
    Message, MessageId, NextAttempt, Receipt, Receiver, RequestHash, View,
};
use noex_durable::backend::auxiliary_tables::{
    AuxiliaryTables, Backlog, DueMessage, LogPage, LogRead, MessageList, MessageScan, Rewind,
    RowVerdict, ViewList, first_answers, size_of_entries, size_of_messages,
};
use noex_durable::backend::message_page::{LaneFront, LaneRead, MessageRead, RangeRead};
use noex_durable::backend::{Answer, BackendError, Key, LeaseId, NO_LEASE, RowLane, StoredTime};

use super::auxiliary_rows::AuxiliaryData;
use super::database::Client;

impl Client {
    /// Answers each of the `questions` in one request.
    fn answer_each<Q: Clone + Send + 'static, A: Send + 'static>(
        &self,
        lease: LeaseId,
        questions: &[Q],
        answer: impl Fn(&AuxiliaryData, &Q) -> A + Send + 'static,
    ) -> Answer<'_, Vec<A>> {
        self.answer_first(lease, questions, |_| 0, answer)
    }

    /// Answers the [first](first_answers) of the `questions` in one request.
    fn answer_first<Q: Clone + Send + 'static, A: Send + 'static>(
        &self,
        lease: LeaseId,
        questions: &[Q],
        size: fn(&A) -> usize,
        answer: impl Fn(&AuxiliaryData, &Q) -> A + Send + 'static,
    ) -> Answer<'_, Vec<A>> {
        let questions = questions.to_vec();
        self.read_rows(&self.reads, move |database| {
            if lease != NO_LEASE {
                database.check_lease(lease)?;
            }
            let answers = questions
                .iter()
                .map(|question| answer(&database.auxiliary, question));
            Ok(first_answers(answers, size))
        })
    }
}

impl AuxiliaryTables for Client {
    fn check(&self) -> Answer<'_, ()> {
        Box::pin(ready(Ok(())))
    }

    fn receipts<'a>(&'a self, calls: &'a [(Key, RequestHash)]) -> Answer<'a, Vec<Vec<Receipt>>> {
        self.answer_each(NO_LEASE, calls, AuxiliaryData::receipts)
    }

    fn receipts_from<'a>(&'a self, key: &'a Key, from: RequestHash) -> Answer<'a, Vec<Receipt>> {
        let key = key.clone();
        self.request(move |database| Ok(database.auxiliary.receipts_from(&key, from)))
    }

    fn messages<'a>(
        &'a self,
        lease: LeaseId,
        reads: &'a [MessageRead],
        due_by: StoredTime,
    ) -> Answer<'a, Vec<Vec<Message>>> {
        let size = |page: &Vec<Message>| size_of_messages(page);
        self.answer_first(lease, reads, size, move |rows, read| {
            rows.messages(read, due_by)
        })
    }

    fn scan_messages<'a>(&'a self, scan: &'a MessageScan) -> Answer<'a, Vec<DueMessage>> {
        let scan = scan.clone();
        self.read_rows(&self.scans, move |database| {
            Ok(database.auxiliary.scan(&scan))
        })
    }

    fn sweep<'a>(
        &'a self,
        scan: &'a MessageScan,
        from: NextAttempt,
    ) -> Answer<'a, Vec<DueMessage>> {
        let scan = scan.clone();
        self.read_rows(&self.scans, move |database| {
            Ok(database.auxiliary.sweep(&scan, from))
        })
    }

    fn lanes<'a>(&'a self, reads: &'a [LaneRead]) -> Answer<'a, Vec<Option<LaneFront>>> {
        self.answer_each(NO_LEASE, reads, AuxiliaryData::lane)
    }

    fn ranges<'a>(&'a self, reads: &'a [RangeRead]) -> Answer<'a, Vec<Vec<Message>>> {
        let size = |rows: &Vec<Message>| size_of_messages(rows);
        self.answer_first(NO_LEASE, reads, size, AuxiliaryData::range)
    }

    fn list_messages<'a>(&'a self, list: &'a MessageList) -> Answer<'a, Vec<(Receiver, Message)>> {
        let list = list.clone();
        self.request(move |database| Ok(database.auxiliary.list(&list)))
    }

    fn settle<'a>(&'a self, rows: &'a [(Key, MessageId)], verdict: RowVerdict) -> Answer<'a, u64> {
        self.store.rest.interrupt();
        let rows = rows.to_vec();
        self.request(move |database| Ok(database.auxiliary.settle(rows, verdict)))
    }

    fn backlog(&self, now: StoredTime) -> Answer<'_, Vec<Backlog>> {
        self.request(move |database| Ok(database.auxiliary.backlog(now)))
    }

    fn entries<'a>(&'a self, lease: LeaseId, reads: &'a [LogRead]) -> Answer<'a, Vec<LogPage>> {
        self.answer_first(lease, reads, size_of_entries, AuxiliaryData::entries)
    }

    fn view_digests<'a>(&'a self, keys: &'a [Key]) -> Answer<'a, Vec<Option<u64>>> {
        self.answer_each(NO_LEASE, keys, |rows, key| {
            rows.views.get(key).map(|view| view.digest)
        })
    }

    fn views<'a>(&'a self, list: &'a ViewList) -> Answer<'a, Vec<(EncodedKey, View)>> {
        let list = list.clone();
        self.request(move |database| Ok(database.auxiliary.views(&list)))
    }

    fn purge(&self, now: StoredTime) -> Answer<'_, bool> {
        self.store.database().auxiliary.purge(now);
        self.store.database().purge_claims();
        Box::pin(ready(Ok(false)))
    }

    fn skip_to_sender<'a>(
        &'a self,
        list: &'a MessageList,
        _lane: &'a RowLane,
    ) -> Answer<'a, Option<(EncodedKey, MessageId)>> {
        // Skipping only saves time, so the first row is always a valid answer.
        Box::pin(async {
            let first = self.list_messages(list).await?.into_iter().next();
            Ok(first.map(|(to, row)| (to.key.key, row.id)))
        })
    }

    fn next_due<'a>(
        &'a self,
        _kind: &'a str,
        _after: &'a (NextAttempt, EncodedKey),
        _limit: usize,
    ) -> Answer<'a, Vec<DueMessage>> {
        Box::pin(ready(Err(not_simulated())))
    }

    fn entry_times<'a>(
        &'a self,
        _key: &'a Key,
        _numbers: Range<u64>,
    ) -> Answer<'a, Vec<(u64, StoredTime)>> {
        // This store keeps no times with its entries.
        Box::pin(ready(Ok(Vec::new())))
    }

    fn remove_summaries<'a>(&'a self, _key: &'a Key) -> Answer<'a, u64> {
        Box::pin(ready(Err(not_simulated())))
    }

    fn passed_time(&self, _now: StoredTime) -> Answer<'_, Option<StoredTime>> {
        // This store has a clock.
        Box::pin(ready(Ok(None)))
    }

    fn rewind(&self, rewind: Rewind) -> Answer<'_, ()> {
        // Otherwise this would cut short the delays of a node on which a test has skipped time.
        if self.has_latest_clock() {
            let has_changed = self.store.database().auxiliary.rewind(&rewind);
            if has_changed {
                self.store.rest.interrupt();
            }
        }
        Box::pin(ready(Ok(())))
    }
}

/// Returns the error for a request of an operator's tool that this store does not answer.
fn not_simulated() -> BackendError {
    BackendError::BadData("this needs a file or PostgreSQL".into())
}
