//! Pure: `QueueRow`, any row of a queue. The shell decodes what it reads, so the machine and the
//! orders never see a stored form.
//!
//! An `Unknown` message can't be parked like a job: it would hold back all later requests to cancel
//! from the same owner. So a new kind of row that earlier releases must keep is never due.
//!
//! To add a kind of row, give it a prefix in `backend/queue_lanes.rs`, return a new `RowKind` from
//! `MessageId::kind`, and follow the compiler's errors. Store the row with a `Write`, which is
//! never due, because an earlier release removes any due row that it does not know.
//!
//! The prefixes `f7` to `fe` are taken, and a new kind must not share one. A sweep removes all rows
//! in `f8` and `f9`. A takeover reads from `fb` on, and stops at the first row that is neither a
//! purge nor a job.

use noex_core::codec::decode_value;

use super::cancellation::Cancellation;
use super::row::{Step, is_discarded};
use super::stored_job::StoredJob;
use super::turn_rows::{HeadRow, Ticket};
use super::update::Update;
use super::write::Write;
use crate::backend::auxiliary::{Message, MessageId};
use crate::backend::{JobState, RowKind};

#[derive(Debug)]
pub(crate) enum QueueRow {
    Job(StoredJob),
    /// What a tool has left of a job, so that the queue ends it. It can't be opened.
    Discarded(StoredJob),
    Cancellation(Cancellation),
    /// A row of a series.
    Steps(MessageId, Vec<Step>),
    Purge(MessageId),
    Turn(HeadRow),
    Head(HeadRow),
    Ticket(Ticket),
    Update(MessageId, Update),
    /// A [page](super::Page) had a row that must never be due. The tools of release 0.1.2 take such
    /// rows for timers. This writes it back with the same data.
    WronglyDue(Write),
    /// It is damaged, or is from a later release. It stays as it is, unless it is due, or is among
    /// the rows of a purge or a sweep, or among the updates.
    Unknown(MessageId),
}

impl QueueRow {
    pub(crate) fn decode(row: Message) -> Self {
        match kind_of(&row.id) {
            RowKind::Job { id, stage } if is_discarded(&row) => {
                Self::Discarded(StoredJob::new(id, stage, row))
            }
            RowKind::Job { id, stage } => Self::Job(StoredJob::new(id, stage, row)),
            RowKind::Message | RowKind::Result | RowKind::Timer => {
                Cancellation::decode(row).map_or_else(Self::Unknown, Self::Cancellation)
            }
            RowKind::Steps => match decode_value(&row.data) {
                Ok(steps) => Self::Steps(row.id, steps),
                Err(_damaged) => Self::Unknown(row.id),
            },
            RowKind::Purge => Self::Purge(row.id),
            RowKind::Turn => Self::Turn(HeadRow::decode(row)),
            RowKind::Head => Self::Head(HeadRow::decode(row)),
            RowKind::Ticket => Self::Ticket(Ticket::decode(&row)),
            RowKind::Update => match decode_value(&row.data) {
                Ok(update) => Self::Update(row.id, update),
                Err(_damaged) => Self::Unknown(row.id),
            },
        }
    }

    pub(crate) fn decode_all(rows: Vec<Message>) -> Vec<Self> {
        rows.into_iter().map(Self::decode).collect()
    }

    /// Returns the job if a ticket that names this row is valid. A discarded job does not begin,
    /// because the queue ends it before an order gets its row.
    pub(crate) fn into_filed_job(self) -> Option<StoredJob> {
        match self {
            Self::Job(job) | Self::Discarded(job) if job.state() == JobState::Filed => Some(job),
            Self::Job(_)
            | Self::Discarded(_)
            | Self::Cancellation(_)
            | Self::Steps(..)
            | Self::Purge(_)
            | Self::Turn(_)
            | Self::Head(_)
            | Self::Ticket(_)
            | Self::Update(..)
            | Self::WronglyDue(_)
            | Self::Unknown(_) => None,
        }
    }

    pub(crate) fn id(&self) -> MessageId {
        match self {
            Self::Job(job) | Self::Discarded(job) => job.row_id.clone(),
            Self::Cancellation(request) => request.row_id(),
            Self::Steps(id, _) | Self::Purge(id) | Self::Update(id, _) | Self::Unknown(id) => {
                id.clone()
            }
            Self::Turn(row) | Self::Head(row) => row.id.clone(),
            Self::Ticket(ticket) => ticket.row_id(),
            Self::WronglyDue(write) => write.id.clone(),
        }
    }
}

/// A turn, a head or a ticket with a damaged number still counts, so that its jobs begin.
fn kind_of(id: &MessageId) -> RowKind {
    if id.has_number() {
        let kind = id.lane().into_id().kind();
        if matches!(kind, RowKind::Turn | RowKind::Head | RowKind::Ticket) {
            return kind;
        }
    }
    id.kind()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::auxiliary::{MessageNumber, NextAttempt};
    use crate::backend::auxiliary_tables::RowVerdict;
    use crate::backend::{KeyHash, StoredTime};
    use crate::jobs::rows::tests::job;
    use crate::jobs::rows::{Head, LineKind, Page, Series, request_to_cancel};

    const NOW: StoredTime = StoredTime::from_millis(1_000);

    fn internal_rows() -> [Message; 5] {
        let key = KeyHash::MIN;
        let series = Series::new(job(1).id, 1);
        let steps = series.write(0, &[], NOW);
        let [head, turn] =
            Head::new(NOW.to_duration(), LineKind::Other, [None, None]).writes(key, NOW);
        let ticket = Ticket::new(key, LineKind::Other, &job(1).stored()).write(NOW);
        [steps, series.purge(NOW), turn, head, ticket].map(|write| write.encode().1.unwrap())
    }

    #[test]
    fn each_kind_of_row_has_its_variant_and_keeps_its_id() {
        let mut rows = vec![
            job(1).encode(),
            RowVerdict::GiveUp.apply(job(1).encode()).unwrap(),
            Message::sent(job(1).owner, request_to_cancel(job(1).id), NOW),
            Message::sent(job(1).owner, "?".into(), NOW),
        ];
        rows.extend(internal_rows());

        let decoded = QueueRow::decode_all(rows.clone());
        assert!(matches!(
            decoded[..],
            [
                QueueRow::Job(_),
                QueueRow::Discarded(_),
                QueueRow::Cancellation(_),
                QueueRow::Unknown(_),
                QueueRow::Steps(..),
                QueueRow::Purge(_),
                QueueRow::Turn(_),
                QueueRow::Head(_),
                QueueRow::Ticket(_),
            ]
        ));
        for (decoded, row) in decoded.iter().zip(rows) {
            assert_eq!(decoded.id(), row.id);
        }
    }

    #[test]
    fn a_turn_a_head_and_a_ticket_count_even_with_a_damaged_number() {
        let mut rows = internal_rows();
        for row in &mut rows {
            row.id.number = MessageNumber::from_stored(7);
        }

        let decoded = rows.clone().map(QueueRow::decode);
        assert!(matches!(decoded[2], QueueRow::Turn(_)));
        assert!(matches!(decoded[3], QueueRow::Head(_)));
        assert!(matches!(decoded[4], QueueRow::Ticket(_)));
        // A sweep removes them by these ids.
        assert_eq!(decoded.map(|row| row.id()), rows.map(|row| row.id));
    }

    #[test]
    fn a_job_that_is_damaged_or_has_a_later_field_is_written_back_unchanged() {
        let later = b"\x82\xa6stored\xc4\x00\xa5later\x01";
        for (data, opens) in [(&b"?"[..], false), (&later[..], true)] {
            let mut row = job(1).parked("down").encode();
            row.data = data.into();
            let QueueRow::Job(job) = QueueRow::decode(row.clone()) else {
                panic!("{row:?} is a job");
            };
            assert_eq!(job.open().is_ok(), opens);
            assert_eq!(Message::from(job), row);
        }
    }

    #[test]
    fn an_internal_row_that_is_due_is_restored_even_if_it_is_damaged() {
        for mut row in internal_rows() {
            row.data = "?".into();
            let mut due = row.clone();
            due.due = NextAttempt::at(NOW);
            let page = Page::decode(vec![vec![due]]).unwrap();
            let [QueueRow::WronglyDue(write)] = &page.others[..] else {
                panic!("{page:?}");
            };
            assert_eq!(write.encode().1, Some(row));
        }
    }
}
