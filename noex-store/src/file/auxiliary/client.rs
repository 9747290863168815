//! `Client`: the `AuxiliaryTables` of a file.

use std::future::ready;
use std::ops::Range;
use std::sync::Arc;

use noex_core::id::EncodedKey;
use noex_durable::backend::auxiliary::{
    Message, MessageId, NextAttempt, Receipt, Receiver, RequestHash, View,
};
use noex_durable::backend::auxiliary_tables::{
    AuxiliaryTables, Backlog, DueMessage, LogPage, LogRead, MessageList, MessageScan, PAGE_BYTES,
    PAGE_ROWS, Rewind, RowVerdict, ViewList, first_answers, page_of, size_of_entries,
    size_of_messages,
};
use noex_durable::backend::message_page::{LaneFront, LaneRead, MessageRead, RangeRead};
use noex_durable::backend::{Answer, BackendError, Key, LeaseId, RowLane, StoredTime};
use redb::Error;

use super::backlog::BacklogCount;
use super::editor::Editor;
use super::layout::{Fields, Section};
use super::queries::AuxiliaryView;
use super::readers::{Purpose, Readers};
use crate::file::owner::{Owner, in_time};
use crate::file::snapshot::Moment;

/// A file has one lease at a time and no standby, so reads don't check their lease.
pub(crate) enum Client {
    Running(Owner, Readers),
    /// Its reads block their thread.
    Snapshot(Arc<Moment>),
}

impl Client {
    pub(crate) fn list<T: Send + 'static>(
        &self,
        work: impl Fn(&AuxiliaryView) -> Result<T, Error> + Send + Sync + 'static,
    ) -> Answer<'_, T> {
        self.read(Purpose::List, work)
    }

    async fn list_parked(
        &self,
        list: &MessageList,
    ) -> Result<Vec<(Receiver, Message)>, BackendError> {
        let size = |(_, message): &(Receiver, Message)| message.data.len();
        let (start, end) = Section::Stuck.names_of(list);
        let mut next = Some(start);
        let mut rows = Vec::new();
        while rows.len() < PAGE_ROWS
            && rows.iter().map(size).sum::<usize>() < PAGE_BYTES
            && let Some(start) = next
        {
            let end = end.clone();
            let found = self.list(move |view| view.parked(&start, &end)).await?;
            rows.extend(found.rows);
            next = found.next;
        }
        Ok(page_of(rows, size))
    }

    /// Answers each of the `questions` for the same moment.
    fn answer_each<Q: Clone + Send + Sync + 'static, A: Send + 'static>(
        &self,
        questions: &[Q],
        answer: impl Fn(&AuxiliaryView, &Q) -> Result<A, Error> + Send + Sync + 'static,
    ) -> Answer<'_, Vec<A>> {
        self.answer_first(questions, |_| 0, answer)
    }

    /// Answers the [first](first_answers) of the `questions` for the same moment.
    fn answer_first<Q: Clone + Send + Sync + 'static, A: Send + 'static>(
        &self,
        questions: &[Q],
        size: fn(&A) -> usize,
        answer: impl Fn(&AuxiliaryView, &Q) -> Result<A, Error> + Send + Sync + 'static,
    ) -> Answer<'_, Vec<A>> {
        let questions = questions.to_vec();
        self.read(Purpose::Lookup, move |view| {
            let answers = questions.iter().map(|question| answer(view, question));
            let size = |answer: &Result<A, Error>| answer.as_ref().map_or(0, size);
            first_answers(answers, size).into_iter().collect()
        })
    }

    fn read<T: Send + 'static>(
        &self,
        purpose: Purpose,
        work: impl Fn(&AuxiliaryView) -> Result<T, Error> + Send + Sync + 'static,
    ) -> Answer<'_, T> {
        match self {
            Self::Running(owner, readers) => Box::pin(async move {
                let work = Arc::new(work);
                let shared = Arc::clone(&work);
                match in_time(readers.read(purpose, move |view| shared(view))).await? {
                    Some(answer) => Ok(answer),
                    None => {
                        owner
                            .request(move |tables| work(&tables.view()?.auxiliary()?))
                            .await
                    }
                }
            }),
            Self::Snapshot(moment) => Box::pin(async move {
                moment
                    .with_view(|view| work(&view.auxiliary()?))
                    .map_err(|error| BackendError::Unavailable(error.to_string()))
            }),
        }
    }

    fn edit<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Editor<'_>) -> Result<T, Error> + Send + 'static,
    ) -> Answer<'_, T> {
        match self {
            Self::Running(owner, _) => owner.change(None, |tables| tables.edit_auxiliary(work)),
            Self::Snapshot(_) => {
                let error = BackendError::BadData("the file is only open for reading".into());
                Box::pin(ready(Err(error)))
            }
        }
    }
}

impl AuxiliaryTables for Client {
    fn check(&self) -> Answer<'_, ()> {
        Box::pin(ready(Ok(())))
    }

    fn receipts<'a>(&'a self, calls: &'a [(Key, RequestHash)]) -> Answer<'a, Vec<Vec<Receipt>>> {
        self.answer_each(calls, AuxiliaryView::receipts)
    }

    fn messages<'a>(
        &'a self,
        _lease: LeaseId,
        reads: &'a [MessageRead],
        due_by: StoredTime,
    ) -> Answer<'a, Vec<Vec<Message>>> {
        let size = |page: &Vec<Message>| size_of_messages(page);
        self.answer_first(reads, size, move |view, read| view.messages(read, due_by))
    }

    fn scan_messages<'a>(&'a self, scan: &'a MessageScan) -> Answer<'a, Vec<DueMessage>> {
        let scan = scan.clone();
        self.list(move |view| view.scan(&scan))
    }

    fn sweep<'a>(
        &'a self,
        scan: &'a MessageScan,
        from: NextAttempt,
    ) -> Answer<'a, Vec<DueMessage>> {
        let scan = scan.clone();
        self.list(move |view| view.sweep(&scan, from))
    }

    fn lanes<'a>(&'a self, reads: &'a [LaneRead]) -> Answer<'a, Vec<Option<LaneFront>>> {
        self.answer_each(reads, AuxiliaryView::lane)
    }

    fn ranges<'a>(&'a self, reads: &'a [RangeRead]) -> Answer<'a, Vec<Vec<Message>>> {
        let size = |rows: &Vec<Message>| size_of_messages(rows);
        self.answer_first(reads, size, AuxiliaryView::lane_range)
    }

    fn list_messages<'a>(&'a self, list: &'a MessageList) -> Answer<'a, Vec<(Receiver, Message)>> {
        if list.is_parked_only {
            return Box::pin(self.list_parked(list));
        }
        let list = list.clone();
        self.list(move |view| view.list(&list))
    }

    fn settle<'a>(&'a self, rows: &'a [(Key, MessageId)], verdict: RowVerdict) -> Answer<'a, u64> {
        let rows = rows.to_vec();
        self.edit(move |editor| editor.settle(&rows, verdict))
    }

    fn backlog(&self, now: StoredTime) -> Answer<'_, Vec<Backlog>> {
        Box::pin(async move {
            let mut count = BacklogCount::new(now);
            while !count.is_finished() {
                count = self.list(move |view| count.clone().step(view)).await?;
            }
            Ok(count.into_backlogs())
        })
    }

    fn entries<'a>(&'a self, _lease: LeaseId, reads: &'a [LogRead]) -> Answer<'a, Vec<LogPage>> {
        self.answer_first(reads, size_of_entries, AuxiliaryView::entries)
    }

    fn view_digests<'a>(&'a self, keys: &'a [Key]) -> Answer<'a, Vec<Option<u64>>> {
        self.answer_each(keys, AuxiliaryView::view_digest)
    }

    fn views<'a>(&'a self, list: &'a ViewList) -> Answer<'a, Vec<(EncodedKey, View)>> {
        let list = list.clone();
        self.list(move |view| view.views(&list))
    }

    fn purge(&self, now: StoredTime) -> Answer<'_, bool> {
        self.edit(move |editor| editor.purge(now))
    }

    fn receipts_from<'a>(&'a self, key: &'a Key, from: RequestHash) -> Answer<'a, Vec<Receipt>> {
        let key = key.clone();
        self.list(move |view| view.receipts_from(&key, from))
    }

    fn skip_to_sender<'a>(
        &'a self,
        list: &'a MessageList,
        lane: &'a RowLane,
    ) -> Answer<'a, Option<(EncodedKey, MessageId)>> {
        let list = list.clone();
        let lane = lane.as_stored().to_vec();
        self.list(move |view| view.skip_to_sender(&list, &lane))
    }

    fn next_due<'a>(
        &'a self,
        kind: &'a str,
        after: &'a (NextAttempt, EncodedKey),
        limit: usize,
    ) -> Answer<'a, Vec<DueMessage>> {
        let kind = kind.to_owned();
        let after = after.clone();
        self.list(move |view| view.next_due(&kind, &after, limit))
    }

    fn entry_times<'a>(
        &'a self,
        key: &'a Key,
        numbers: Range<u64>,
    ) -> Answer<'a, Vec<(u64, StoredTime)>> {
        let key = key.clone();
        self.list(move |view| view.entry_times(&key, &numbers))
    }

    fn remove_summaries<'a>(&'a self, key: &'a Key) -> Answer<'a, u64> {
        let key = key.clone();
        self.edit(move |editor| editor.remove_summaries(&key))
    }

    fn passed_time(&self, now: StoredTime) -> Answer<'_, Option<StoredTime>> {
        self.read(Purpose::Lookup, move |view| view.passed_time(now))
    }

    fn rewind(&self, rewind: Rewind) -> Answer<'_, ()> {
        Box::pin(async move {
            let mut next = Some(Fields::default());
            while let Some(start) = next {
                let sought = rewind.clone();
                let found = self
                    .list(move |view| view.to_rewind(&sought, &start))
                    .await?;
                next = found.next;

                let mut left = &found.rows[..];
                while !left.is_empty() {
                    let page = left[..left.len().min(PAGE_ROWS)].to_vec();
                    let rewind = rewind.clone();
                    let count = self
                        .edit(move |editor| editor.rewind(&page, &rewind))
                        .await?;
                    left = &left[count..];
                }
            }
            Ok(())
        })
    }
}
