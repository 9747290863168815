//! Finds and reads ready messages, however many lanes and receivers are blocked by failed ones.
//!
//! No index has only the ready messages. So a statement takes a limited number of steps over blocked
//! lanes or receivers, and the next statement continues where it has stopped.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use noex_durable::backend::auxiliary::{Message, NextAttempt, Receiver};
use noex_durable::backend::auxiliary_tables::{
    ANSWER_BYTES, DueMessage, MessageScan, PAGE_BYTES, PAGE_ROWS, first_answers, page_of,
    size_of_messages,
};
use noex_durable::backend::message_page::{MessageRead, in_turns};
use noex_durable::backend::{BackendError, Key, StoredTime};
use tokio_postgres::Row;

use super::auxiliary_client::{
    AuxiliaryClient, IfDenied, bytes_of, due_message_of, message_of, signed,
};
use crate::postgres::statements::auxiliary_sql as sql;
use crate::postgres::statements::columns::{column, kind_of, number};
use crate::postgres::statements::session::{Parameters, Session};

/// The most receivers that one statement of a scan looks at.
const SCAN_STEPS_MAX: usize = 1_000;

/// What one statement has found for a [`MessageRead`].
#[derive(Clone, Default)]
struct PartialPage {
    rows: Vec<Message>,
    /// The last lane that the statement has seen, if it has run out of steps.
    stopped_at: Option<Bytes>,
}

impl<S: Session> AuxiliaryClient<S> {
    pub(crate) async fn read_pages(
        &self,
        reads: &[MessageRead],
        due_by: StoredTime,
    ) -> Result<Vec<Vec<Message>>, BackendError> {
        let partial_pages = self.read_partial_pages(reads, due_by).await?;
        let mut pages = Vec::new();
        let mut bytes = 0;
        for (read, partial) in reads.iter().zip(partial_pages) {
            let page = self.complete(&read.receiver, partial).await?;
            bytes += size_of_messages(&page);
            pages.push(page);
            if bytes >= ANSWER_BYTES {
                break;
            }
        }
        Ok(pages)
    }

    pub(crate) async fn find_receivers(
        &self,
        scan: &MessageScan,
    ) -> Result<Vec<DueMessage>, BackendError> {
        let mut found = Vec::new();
        let mut after = scan.after.clone();
        let mut steps = scan.limit.min(SCAN_STEPS_MAX);
        while found.len() < scan.limit {
            let rows = self.scan_fronts(scan, after.as_ref(), steps).await?;
            for row in &rows {
                if found.len() < scan.limit && self.is_ready(&scan.kind, row).await? {
                    found.push(due_message_of(row));
                }
            }
            if rows.len() < steps {
                break;
            }
            after = rows.last().map(due_message_of);
            steps = (2 * steps).min(SCAN_STEPS_MAX);
        }
        Ok(found)
    }

    /// Adds the messages of the lanes that the first statement has not reached.
    async fn complete(
        &self,
        receiver: &Receiver,
        first: PartialPage,
    ) -> Result<Vec<Message>, BackendError> {
        let PartialPage {
            rows,
            mut stopped_at,
        } = first;
        if stopped_at.is_none() {
            return Ok(rows);
        }

        let (mut at_once, mut page): (Vec<_>, Vec<_>) = rows
            .into_iter()
            .partition(|row| row.due == NextAttempt::AT_ONCE);
        while let Some(after) = stopped_at
            && has_room_for_a_lane(&at_once)
        {
            let read = MessageRead {
                after,
                ..receiver.clone().into()
            };
            let next = self.read_lanes(read).await?;
            at_once.extend(next.rows);
            at_once = take_turns(at_once);
            stopped_at = next.stopped_at;
        }
        page.extend(at_once);
        Ok(page)
    }

    /// Returns `true` if the receiver in this row of [`sql::SCAN`] has a ready message.
    async fn is_ready(&self, kind: &Arc<str>, front: &Row) -> Result<bool, BackendError> {
        let state: &str = front.get(3);
        if state != "unknown" {
            return Ok(state == "ready");
        }

        let DueMessage { slot, key, .. } = due_message_of(front);
        let key = Key::new(Arc::clone(kind), key);
        let mut read = MessageRead::from(Receiver { key, slot });
        loop {
            let page = self.read_lanes(read.clone()).await?;
            if !page.rows.is_empty() {
                return Ok(true);
            }
            match page.stopped_at {
                Some(lane) => read.after = lane,
                None => return Ok(false),
            }
        }
    }

    /// Leaves out the rows that wait for a time.
    async fn read_lanes(&self, read: MessageRead) -> Result<PartialPage, BackendError> {
        let mut pages = self.read_partial_pages(&[read], StoredTime::ZERO).await?;
        Ok(pages.pop().expect("the first read is always answered"))
    }

    async fn read_partial_pages(
        &self,
        reads: &[MessageRead],
        due_by: StoredTime,
    ) -> Result<Vec<PartialPage>, BackendError> {
        let receivers = || reads.iter().map(|read| &read.receiver);
        // A request that has opened a connection may have had the cursors of another server.
        loop {
            let era = self.era();
            let cursors = self.cursors_of(era).arrays(receivers());
            let parameters: Parameters<'_> = &[
                &column(reads, |read| kind_of(&read.receiver.key.kind)),
                &column(reads, |read| &*read.receiver.key.key.0),
                &column(reads, |read| read.receiver.slot.to_stored()),
                &column(reads, |read| &*read.after),
                &column(reads, |read| {
                    signed(due_by.min(read.until.time()).as_millis())
                }),
                &cursors.lows,
                &cursors.highs,
                &cursors.lanes,
                &cursors.numbers,
                &column(reads, |read| signed(read.from.to_stored())),
            ];

            let count = reads.len();
            let rows = self.look_up(IfDenied::Empty, count, &sql::MESSAGES, parameters);
            let mut pages = vec![PartialPage::default(); count];
            for row in rows.await? {
                let page = &mut pages[number(&row, 7) as usize];
                let is_stop: bool = row.get(8);
                if is_stop {
                    page.stopped_at = Some(bytes_of(&row, 0));
                } else {
                    page.rows.push(message_of(&row));
                }
            }
            let pages = first_answers(pages, |page| size_of_messages(&page.rows));

            if era == self.era() {
                let mut cursors = self.cursors_of(era);
                for (receiver, page) in receivers().zip(&pages) {
                    cursors.handle_page(receiver, &page.rows);
                }
                return Ok(pages);
            }
        }
    }

    async fn scan_fronts(
        &self,
        scan: &MessageScan,
        after: Option<&DueMessage>,
        steps: usize,
    ) -> Result<Vec<Row>, BackendError> {
        let first = after.map_or(i16::MIN, |last| last.slot.to_stored());
        let done = scan.slots.partition_point(|slot| slot.to_stored() < first);
        // An answer only counts if the cursors were of its era.
        loop {
            let era = self.era();
            let busy = self.cursors_of(era).busy_receivers(&scan.kind);
            let cursors = self.cursors_of(era).arrays(busy.iter());
            let parameters: Parameters<'_> = &[
                &kind_of(&scan.kind),
                &column(&scan.slots[done..], |slot| slot.to_stored()),
                &signed(scan.due_by.as_millis()),
                &first,
                &after.map_or(-1, |last| signed(last.due.to_stored())),
                &after.map_or(&[][..], |last| &*last.key.0),
                &signed(steps as u64),
                &column(&busy, |receiver| receiver.slot.to_stored()),
                &column(&busy, |receiver| &*receiver.key.key.0),
                &cursors.lows,
                &cursors.highs,
                &cursors.lanes,
                &cursors.numbers,
            ];

            let rows = self.scan(IfDenied::Empty, &sql::SCAN, parameters).await?;
            if era == self.era() {
                return Ok(rows);
            }
        }
    }
}

/// Returns `true` unless the first messages of the lanes in `rows` already fill a page.
fn has_room_for_a_lane(rows: &[Message]) -> bool {
    let mut sizes = BTreeMap::new();
    for row in rows {
        sizes.entry(&row.id.lane).or_insert(row.data.len());
    }
    sizes.len() < PAGE_ROWS && sizes.values().sum::<usize>() < PAGE_BYTES
}

/// Returns the page in which the lanes of these `rows` take turns.
fn take_turns(rows: Vec<Message>) -> Vec<Message> {
    let mut lanes = BTreeMap::<Bytes, Vec<Message>>::new();
    for row in rows {
        lanes.entry(row.id.lane.clone()).or_default().push(row);
    }
    let lanes = Vec::from_iter(lanes.into_values().map(Vec::into_iter));
    page_of(in_turns(lanes), |row| row.data.len())
}
