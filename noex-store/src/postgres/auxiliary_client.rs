//! `AuxiliaryClient`: translates the requests of the `AuxiliaryTables` trait into SQL statements.

use std::ops::{Bound, Range};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use noex_core::id::EncodedKey;
use noex_durable::backend::auxiliary::{
    Message, MessageId, MessageNumber, NextAttempt, Receipt, Receiver, ReceiverSlot, RequestHash,
    View,
};
use noex_durable::backend::auxiliary_tables::{
    AuxiliaryTables, Backlog, DueMessage, LogPage, LogPosition, LogRead, MessageList, MessageScan,
    PAGE_BYTES, PAGE_ROWS, RowVerdict, SKIPPED_MAX, ViewList, first_answers, size_of_entries,
    size_of_messages,
};
use noex_durable::backend::message_page::{LaneFront, LaneRead, MessageRead, RangeRead};
use noex_durable::backend::{Answer, BackendError, Key, LeaseId, RowLane, StoredTime};
use parking_lot::{Mutex, MutexGuard};
use tokio_postgres::Row;

use super::auxiliary_access::AuxiliaryAccess;
use super::auxiliary_sql as sql;
use super::connection::Parameters;
use super::cursors::Cursors;
use super::errors::lacks_character;
use super::purges::Purge;
use super::reads::{Session, column, kind_of, number, optional_number, unavailable};
use super::sql::Statement;
use super::stretch::STRETCH_ROWS;
use super::{backlog, progress, search_sql};

/// How many receipts or entries a statement removes at most.
const PURGED_MAX: usize = 5_000;

pub(super) const EMPTY_LOG: LogPage = LogPage {
    first: 1,
    next: 1,
    entries: Vec::new(),
};

#[derive(Debug)]
pub(super) struct AuxiliaryClient<S> {
    pub(super) access: AuxiliaryAccess,
    /// For the reads that a handler waits for.
    pub(super) lookups: Arc<S>,
    /// For everything else.
    pub(super) scans: Arc<S>,
    cursors: Mutex<Cursors>,
    /// Counts the leases that have begun.
    leases: AtomicU64,
    /// Those of receipts and of entries.
    purges: [Purge; 2],
}

/// What a request gets if the tables have rows that this user may not read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum IfDenied {
    /// No work is found, so it waits until the warning's remedy is applied. All durable servers ask for
    /// work, and those that use no auxiliary rows must keep working.
    Empty,
    Fail,
}

impl<S: Session> AuxiliaryClient<S> {
    pub(super) fn new(access: AuxiliaryAccess, lookups: Arc<S>, scans: Arc<S>) -> Self {
        Self {
            access,
            lookups,
            scans,
            cursors: Mutex::default(),
            leases: AtomicU64::new(0),
            purges: [Purge::new(PURGED_MAX), Purge::new(PURGED_MAX)],
        }
    }

    pub(super) fn handle_new_lease(&self) {
        self.leases.fetch_add(1, Relaxed);
    }

    pub(super) fn era(&self) -> u64 {
        self.leases.load(Relaxed) + self.lookups.reconnects() + self.scans.reconnects()
    }

    pub(super) fn cursors_of(&self, era: u64) -> MutexGuard<'_, Cursors> {
        let mut cursors = self.cursors.lock();
        cursors.enter(era);
        cursors
    }

    /// Answers `count` questions. The rows have the index of their question.
    pub(super) async fn look_up(
        &self,
        if_denied: IfDenied,
        count: usize,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        let rows = self.run(&self.lookups, if_denied, statement, parameters);
        match rows.await {
            Err(error) if count == 1 && lacks_character(&error) => Ok(Vec::new()),
            rows => rows.map_err(|error| unavailable(&error)),
        }
    }

    pub(super) async fn scan(
        &self,
        if_denied: IfDenied,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        self.run(&self.scans, if_denied, statement, parameters)
            .await
            .map_err(|error| unavailable(&error))
    }

    async fn run(
        &self,
        session: &S,
        if_denied: IfDenied,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        match self.access.obstacle(session).await? {
            None => self.access.run(session, statement, parameters).await,
            Some(obstacle) if obstacle.may_have_rows && if_denied == IfDenied::Fail => {
                Err(BackendError::Unavailable(obstacle.remedy))
            }
            Some(_) => Ok(Vec::new()),
        }
    }
}

impl<S: Session + Send> AuxiliaryTables for AuxiliaryClient<S> {
    fn check(&self) -> Answer<'_, ()> {
        Box::pin(self.access.check(&*self.lookups))
    }

    fn receipts<'a>(&'a self, calls: &'a [(Key, RequestHash)]) -> Answer<'a, Vec<Vec<Receipt>>> {
        Box::pin(async move {
            let parameters: Parameters<'_> = &[
                &column(calls, |(server, _)| kind_of(&server.kind)),
                &column(calls, |(server, _)| &*server.key.0),
                &column(calls, |(_, id)| &id[..]),
            ];
            let rows = self.look_up(IfDenied::Fail, calls.len(), &sql::RECEIPTS, parameters);
            let mut found = vec![Vec::new(); calls.len()];
            for row in rows.await? {
                let index = number(&row, 4) as usize;
                let (_, id) = calls[index];
                found[index].push(receipt_of(&row, id));
            }
            Ok(found)
        })
    }

    fn messages<'a>(
        &'a self,
        _lease: LeaseId,
        reads: &'a [MessageRead],
        due_by: StoredTime,
    ) -> Answer<'a, Vec<Vec<Message>>> {
        Box::pin(self.read_pages(reads, due_by))
    }

    fn scan_messages<'a>(&'a self, scan: &'a MessageScan) -> Answer<'a, Vec<DueMessage>> {
        debug_assert!(scan.slots.is_sorted(), "the slots of a scan are sorted");

        Box::pin(self.find_receivers(scan))
    }

    fn sweep<'a>(
        &'a self,
        scan: &'a MessageScan,
        from: NextAttempt,
    ) -> Answer<'a, Vec<DueMessage>> {
        Box::pin(super::sweep::page(self, scan, from))
    }

    fn lanes<'a>(&'a self, reads: &'a [LaneRead]) -> Answer<'a, Vec<Option<LaneFront>>> {
        Box::pin(async move {
            let parameters: Parameters<'_> = &[
                &column(reads, |read| kind_of(&read.key.kind)),
                &column(reads, |read| &*read.key.key.0),
                &column(reads, |read| &*read.from.lane),
                &column(reads, |read| signed(read.from.number.to_stored())),
                &column(reads, |read| signed(read.limit as u64)),
            ];
            let rows = self.look_up(IfDenied::Fail, reads.len(), &sql::LANES, parameters);
            let mut fronts = vec![None; reads.len()];
            for row in rows.await? {
                fronts[number(&row, 0) as usize] = Some(LaneFront {
                    number: MessageNumber::from_stored(number(&row, 1)),
                    due: NextAttempt::from_stored(number(&row, 2)),
                    length: number(&row, 3) as usize,
                });
            }
            Ok(fronts)
        })
    }

    fn ranges<'a>(&'a self, reads: &'a [RangeRead]) -> Answer<'a, Vec<Vec<Message>>> {
        Box::pin(async move {
            let parameters: Parameters<'_> = &[
                &column(reads, |read| kind_of(&read.key.kind)),
                &column(reads, |read| &*read.key.key.0),
                &column(reads, |read| &*read.lanes.start),
                &column(reads, |read| &*read.lanes.end),
                &column(reads, |read| signed(read.limit as u64)),
            ];
            let rows = self.look_up(IfDenied::Fail, reads.len(), &sql::RANGES, parameters);
            let mut ranges = vec![Vec::new(); reads.len()];
            for row in rows.await? {
                ranges[number(&row, 7) as usize].push(message_of(&row));
            }
            Ok(first_answers(ranges, |rows| size_of_messages(rows)))
        })
    }

    fn list_messages<'a>(&'a self, list: &'a MessageList) -> Answer<'a, Vec<(Receiver, Message)>> {
        Box::pin(async move {
            let statement = if list.is_parked_only {
                &sql::LIST_PARKED
            } else {
                &sql::LIST
            };
            let mut rest = list.clone();
            let mut page = Vec::new();
            let mut bytes = 0;
            loop {
                let (key, lane, after) = start_of(&rest);
                let parameters: Parameters<'_> = &[&kind_of(&list.kind), &key, &lane, &after];
                let rows = self.scan(IfDenied::Fail, statement, parameters).await?;
                for row in &rows {
                    let message = message_of(row);
                    if list.is_parked_only && message.due != NextAttempt::PARKED {
                        continue;
                    }
                    let key = Key::new(Arc::clone(&list.kind), row.get::<_, &[u8]>(8).into());
                    let slot = ReceiverSlot::from_stored(row.get(7));
                    bytes += message.data.len();
                    page.push((Receiver { key, slot }, message));
                    if page.len() == PAGE_ROWS || bytes >= PAGE_BYTES {
                        return Ok(page);
                    }
                }

                let Some(last) = rows.last().filter(|row| row.get("is_last")) else {
                    return Ok(page);
                };
                rest.after = Some((last.get::<_, &[u8]>(8).into(), message_of(last).id));
                progress::add_rows(STRETCH_ROWS - rows.len());
            }
        })
    }

    fn settle<'a>(&'a self, rows: &'a [(Key, MessageId)], verdict: RowVerdict) -> Answer<'a, u64> {
        Box::pin(async move {
            let statement = match verdict {
                RowVerdict::Park => &sql::PARK,
                RowVerdict::Retry => &sql::RETRY,
                RowVerdict::Hasten => &sql::HASTEN,
                RowVerdict::Discard => &sql::DISCARD,
                RowVerdict::GiveUp => &sql::GIVE_UP,
            };
            let parameters: Parameters<'_> = &[
                &column(rows, |(server, _)| kind_of(&server.kind)),
                &column(rows, |(server, _)| &*server.key.0),
                &column(rows, |(_, id)| &*id.lane),
                &column(rows, |(_, id)| id.number.to_stored().cast_signed()),
            ];
            let changed = self.scan(IfDenied::Fail, statement, parameters).await?;
            Ok(changed.len() as u64)
        })
    }

    fn backlog(&self, now: StoredTime) -> Answer<'_, Vec<Backlog>> {
        Box::pin(backlog::count(self, now))
    }

    fn entries<'a>(&'a self, _lease: LeaseId, reads: &'a [LogRead]) -> Answer<'a, Vec<LogPage>> {
        Box::pin(async move {
            let parameters: Parameters<'_> = &[
                &column(reads, |read| kind_of(&read.key.kind)),
                &column(reads, |read| &*read.key.key.0),
                &column(reads, |read| match read.from {
                    LogPosition::After(edge) | LogPosition::Before(edge) => signed(edge),
                }),
                &column(reads, |read| matches!(read.from, LogPosition::After(_))),
                &column(reads, |read| read.limit.min(PAGE_ROWS) as i64),
                &column(reads, |read| read.key.remnant().key.0.to_vec()),
            ];
            let rows = self.look_up(IfDenied::Fail, reads.len(), &sql::ENTRIES, parameters);
            let mut pages = vec![EMPTY_LOG; reads.len()];
            for row in rows.await? {
                let page = &mut pages[number(&row, 0) as usize];
                set_bounds(page, &row);
                if let Some(number) = optional_number(&row, 4) {
                    page.entries.push((number, bytes_of(&row, 5)));
                }
            }
            Ok(first_answers(pages, size_of_entries))
        })
    }

    fn view_digests<'a>(&'a self, keys: &'a [Key]) -> Answer<'a, Vec<Option<u64>>> {
        Box::pin(async move {
            let parameters: Parameters<'_> = &[
                &column(keys, |server| kind_of(&server.kind)),
                &column(keys, |server| &*server.key.0),
            ];
            let rows = self.look_up(IfDenied::Fail, keys.len(), &sql::VIEW_DIGESTS, parameters);
            let mut digests = vec![None; keys.len()];
            for row in rows.await? {
                digests[number(&row, 0) as usize] = Some(number(&row, 1));
            }
            Ok(digests)
        })
    }

    fn views<'a>(&'a self, list: &'a ViewList) -> Answer<'a, Vec<(EncodedKey, View)>> {
        Box::pin(async move {
            let lowest = match &list.from {
                Bound::Included(key) => key.0.to_vec(),
                // Appending a zero byte gives the smallest key that is greater.
                Bound::Excluded(key) => [&*key.0, &[0]].concat(),
                Bound::Unbounded => Vec::new(),
            };
            let limit = list.limit.min(PAGE_ROWS) as i64;
            let parameters: Parameters<'_> = &[&kind_of(&list.kind), &lowest, &limit];
            let rows = self.scan(IfDenied::Fail, &sql::VIEWS, parameters).await?;
            Ok(column(&rows, |row| {
                (row.get::<_, &[u8]>(2).into(), view_of(row))
            }))
        })
    }

    fn purge(&self, now: StoredTime) -> Answer<'_, bool> {
        Box::pin(async move {
            let mut has_more = false;
            let statements = [&sql::PURGE_RECEIPTS, &sql::PURGE_ENTRIES];
            for (purge, statement) in self.purges.iter().zip(statements) {
                let remove = |limit: i64| async move {
                    let parameters: Parameters<'_> = &[&signed(now.as_millis()), &limit];
                    let rows = self.scan(IfDenied::Empty, statement, parameters).await?;
                    Ok(rows.first().is_some_and(|row| row.get(0)))
                };
                has_more |= purge.step(remove).await?;
            }
            Ok(has_more)
        })
    }

    fn receipts_from<'a>(&'a self, key: &'a Key, from: RequestHash) -> Answer<'a, Vec<Receipt>> {
        Box::pin(async move {
            let parameters: Parameters<'_> = &[&kind_of(&key.kind), &&*key.key.0, &&from[..]];
            let rows = self.scan(IfDenied::Fail, &search_sql::RECEIPTS_FROM, parameters);
            rows.await?.iter().map(listed_receipt).collect()
        })
    }

    fn skip_to_sender<'a>(
        &'a self,
        list: &'a MessageList,
        sender: &'a RowLane,
    ) -> Answer<'a, Option<(EncodedKey, MessageId)>> {
        Box::pin(async move {
            let (key, lane, after) = start_of(list);
            let kind = kind_of(&list.kind);
            let limit = SKIPPED_MAX as i64;
            let parameters: Parameters<'_> =
                &[&kind, &key, &lane, &after, &sender.as_stored(), &limit];
            let rows = self.scan(IfDenied::Fail, &search_sql::SKIP_TO_SENDER, parameters);
            let Some(row) = rows.await?.pop() else {
                return Ok(None);
            };
            progress::add_rows(number(&row, 3) as usize);
            let id = MessageId {
                lane: bytes_of(&row, 1),
                number: MessageNumber::from_stored(number(&row, 2)),
            };
            Ok(Some((row.get::<_, &[u8]>(0).into(), id)))
        })
    }

    fn next_due<'a>(
        &'a self,
        kind: &'a str,
        (due, key): &'a (NextAttempt, EncodedKey),
        limit: usize,
    ) -> Answer<'a, Vec<DueMessage>> {
        Box::pin(async move {
            let parameters: Parameters<'_> = &[
                &kind_of(kind),
                &Vec::from_iter(ReceiverSlot::all().map(ReceiverSlot::to_stored)),
                &signed(due.to_stored()),
                &&*key.0,
                &signed(limit as u64),
            ];
            let rows = self.scan(IfDenied::Fail, &search_sql::NEXT_DUE, parameters);
            Ok(column(&rows.await?, due_message_of))
        })
    }

    fn entry_times<'a>(
        &'a self,
        key: &'a Key,
        numbers: Range<u64>,
    ) -> Answer<'a, Vec<(u64, StoredTime)>> {
        Box::pin(async move {
            let first = signed(numbers.start);
            let end = signed(numbers.end);
            let parameters: Parameters<'_> = &[&kind_of(&key.kind), &&*key.key.0, &first, &end];
            let rows = self.scan(IfDenied::Fail, &search_sql::ENTRY_TIMES, parameters);
            let time_of = |row: &Row| {
                let time = optional_number(row, 1)?;
                Some((number(row, 0), StoredTime::from_millis(time)))
            };
            Ok(rows.await?.iter().filter_map(time_of).collect())
        })
    }

    fn remove_summaries<'a>(&'a self, key: &'a Key) -> Answer<'a, u64> {
        Box::pin(async move {
            let from = &Receipt::FIRST_SUMMARY[..];
            let part = i16::from(Receipt::SUMMARY);
            let parameters: Parameters<'_> = &[&kind_of(&key.kind), &&*key.key.0, &from, &part];
            let rows = self.scan(IfDenied::Fail, &search_sql::REMOVE_SUMMARIES, parameters);
            Ok(rows.await?.len() as u64)
        })
    }
}

/// Returns the key, the lane and the number after which a `list` begins.
fn start_of(list: &MessageList) -> (&[u8], &[u8], i64) {
    match &list.after {
        Some((key, id)) => (&key.0, &id.lane, signed(id.number.to_stored())),
        None => (&[], &[], -1),
    }
}

/// Reads the first three columns.
pub(super) fn due_message_of(row: &Row) -> DueMessage {
    DueMessage {
        slot: ReceiverSlot::from_stored(row.get(0)),
        due: NextAttempt::from_stored(number(row, 1)),
        key: row.get::<_, &[u8]>(2).into(),
    }
}

/// Reads the first four columns, and `id`.
pub(super) fn listed_receipt(row: &Row) -> Result<Receipt, BackendError> {
    match row.get::<_, &[u8]>("id").try_into() {
        Ok(id) => Ok(receipt_of(row, id)),
        Err(_length) => Err(BackendError::BadData("a receipt is damaged".into())),
    }
}

/// Reads the second to the fourth column.
pub(super) fn set_bounds(page: &mut LogPage, row: &Row) {
    page.next = match optional_number(row, 3) {
        Some(highest) => highest + 1,
        None => number(row, 1),
    };
    page.first = optional_number(row, 2).unwrap_or(page.next);
}

/// Reads the first four columns.
pub(super) fn receipt_of(row: &Row, id: RequestHash) -> Receipt {
    Receipt {
        id,
        part: row.get::<_, i16>(0) as u8,
        digest: number(row, 1),
        expires: StoredTime::from_millis(number(row, 2)),
        reply: row.get::<_, Option<&[u8]>>(3).map(Bytes::copy_from_slice),
    }
}

/// Reads the first seven columns.
pub(super) fn message_of(row: &Row) -> Message {
    let error: Option<&[u8]> = row.get(5);
    Message {
        id: MessageId {
            lane: bytes_of(row, 0),
            number: MessageNumber::from_stored(number(row, 1)),
        },
        due: NextAttempt::from_stored(number(row, 2)),
        since: StoredTime::from_millis(number(row, 3)),
        failures: number(row, 4) as u32,
        error: error.map(|bytes| String::from_utf8_lossy(bytes).into()),
        data: bytes_of(row, 6),
    }
}

/// Reads the first two columns.
pub(super) fn view_of(row: &Row) -> View {
    View {
        digest: number(row, 0),
        json: row.get::<_, &str>(1).into(),
    }
}

pub(super) fn bytes_of(row: &Row, index: usize) -> Bytes {
    Bytes::copy_from_slice(row.get(index))
}

/// Converts a bound. No stored value is above `i64::MAX`.
pub(super) fn signed(bound: u64) -> i64 {
    i64::try_from(bound).unwrap_or(i64::MAX)
}
