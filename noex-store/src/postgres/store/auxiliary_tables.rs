//! Translates the requests of the `AuxiliaryTables` trait into SQL statements.

use std::future::ready;
use std::ops::{Bound, Range};
use std::sync::Arc;

use noex_core::id::EncodedKey;
use noex_durable::backend::auxiliary::{
    Message, MessageId, MessageNumber, NextAttempt, Receipt, Receiver, ReceiverSlot, RequestHash,
    View,
};
use noex_durable::backend::auxiliary_tables::{
    AuxiliaryTables, Backlog, DueMessage, LogPage, LogPosition, LogRead, MessageList, MessageScan,
    PAGE_BYTES, PAGE_ROWS, Rewind, RowVerdict, SKIPPED_MAX, ViewList, first_answers,
    size_of_entries, size_of_messages,
};
use noex_durable::backend::message_page::{LaneFront, LaneRead, MessageRead, RangeRead};
use noex_durable::backend::{Answer, Key, LeaseId, RowLane, StoredTime};
use tokio_postgres::Row;

use crate::postgres::reading::auxiliary_client::{
    AuxiliaryClient, EMPTY_LOG, IfDenied, bytes_of, due_message_of, listed_receipt, message_of,
    receipt_of, set_bounds, signed, view_of,
};
use crate::postgres::reading::{backlog, sweep};
use crate::postgres::statements::columns::{column, kind_of, number, optional_number};
use crate::postgres::statements::session::{Parameters, Session};
use crate::postgres::statements::stretch::STRETCH_ROWS;
use crate::postgres::statements::{auxiliary_sql as sql, progress, search_sql};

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
        Box::pin(sweep::page(self, scan, from))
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
                    if list.is_parked_only && !message.is_parked() {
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

    fn passed_time(&self, _now: StoredTime) -> Answer<'_, Option<StoredTime>> {
        // Rows expire by the clock of the database.
        Box::pin(ready(Ok(None)))
    }

    fn rewind(&self, _rewind: Rewind) -> Answer<'_, ()> {
        // Attempts are set by the clock of the database.
        Box::pin(ready(Ok(())))
    }
}

/// Returns the key, the lane and the number after which a `list` begins.
fn start_of(list: &MessageList) -> (&[u8], &[u8], i64) {
    match &list.after {
        Some((key, id)) => (&key.0, &id.lane, signed(id.number.to_stored())),
        None => (&[], &[], -1),
    }
}
