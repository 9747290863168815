//! `AuxiliaryClient`: runs statements on the auxiliary tables, and decodes their rows.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use noex_durable::backend::auxiliary::{
    Message, MessageId, MessageNumber, NextAttempt, Receipt, ReceiverSlot, RequestHash, View,
};
use noex_durable::backend::auxiliary_tables::{DueMessage, LogPage};
use noex_durable::backend::{BackendError, StoredTime};
use parking_lot::{Mutex, MutexGuard};
use tokio_postgres::Row;

use super::cursors::Cursors;
use super::reads::unavailable;
use crate::postgres::schema::auxiliary_access::AuxiliaryAccess;
use crate::postgres::statements::columns::{number, optional_number};
use crate::postgres::statements::errors::lacks_character;
use crate::postgres::statements::purges::Purge;
use crate::postgres::statements::session::{Parameters, Session};
use crate::postgres::statements::sql::Statement;

/// How many receipts or entries a statement removes at most.
const PURGED_MAX: usize = 5_000;

pub(crate) const EMPTY_LOG: LogPage = LogPage {
    first: 1,
    next: 1,
    entries: Vec::new(),
};

#[derive(Debug)]
pub(crate) struct AuxiliaryClient<S> {
    pub(crate) access: AuxiliaryAccess,
    /// For the reads that a handler waits for.
    pub(crate) lookups: Arc<S>,
    /// For everything else.
    pub(crate) scans: Arc<S>,
    cursors: Mutex<Cursors>,
    /// Counts the leases that have begun.
    leases: AtomicU64,
    /// Those of receipts and of entries.
    pub(crate) purges: [Purge; 2],
}

/// What a request gets if the tables have rows that this user may not read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IfDenied {
    /// No work is found, so it waits until the warning's remedy is applied. All durable servers ask for
    /// work, and those that use no auxiliary rows must keep working.
    Empty,
    Fail,
}

impl<S: Session> AuxiliaryClient<S> {
    pub(crate) fn new(access: AuxiliaryAccess, lookups: Arc<S>, scans: Arc<S>) -> Self {
        Self {
            access,
            lookups,
            scans,
            cursors: Mutex::default(),
            leases: AtomicU64::new(0),
            purges: [Purge::new(PURGED_MAX), Purge::new(PURGED_MAX)],
        }
    }

    pub(crate) fn handle_new_lease(&self) {
        self.leases.fetch_add(1, Relaxed);
    }

    pub(crate) fn era(&self) -> u64 {
        self.leases.load(Relaxed) + self.lookups.reconnects() + self.scans.reconnects()
    }

    pub(crate) fn cursors_of(&self, era: u64) -> MutexGuard<'_, Cursors> {
        let mut cursors = self.cursors.lock();
        cursors.enter(era);
        cursors
    }

    /// Answers `count` questions. The rows have the index of their question.
    pub(crate) async fn look_up(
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

    pub(crate) async fn scan(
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

/// Reads the first three columns.
pub(crate) fn due_message_of(row: &Row) -> DueMessage {
    DueMessage {
        slot: ReceiverSlot::from_stored(row.get(0)),
        due: NextAttempt::from_stored(number(row, 1)),
        key: row.get::<_, &[u8]>(2).into(),
    }
}

/// Reads the first four columns, and `id`.
pub(crate) fn listed_receipt(row: &Row) -> Result<Receipt, BackendError> {
    match row.get::<_, &[u8]>("id").try_into() {
        Ok(id) => Ok(receipt_of(row, id)),
        Err(_length) => Err(BackendError::BadData("a receipt is damaged".into())),
    }
}

/// Reads the second to the fourth column.
pub(crate) fn set_bounds(page: &mut LogPage, row: &Row) {
    page.next = match optional_number(row, 3) {
        Some(highest) => highest + 1,
        None => number(row, 1),
    };
    page.first = optional_number(row, 2).unwrap_or(page.next);
}

/// Reads the first four columns.
pub(crate) fn receipt_of(row: &Row, id: RequestHash) -> Receipt {
    Receipt {
        id,
        part: row.get::<_, i16>(0) as u8,
        digest: number(row, 1),
        expires: StoredTime::from_millis(number(row, 2)),
        reply: row.get::<_, Option<&[u8]>>(3).map(Bytes::copy_from_slice),
    }
}

/// Reads the first seven columns.
pub(crate) fn message_of(row: &Row) -> Message {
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
pub(crate) fn view_of(row: &Row) -> View {
    View {
        digest: number(row, 0),
        json: row.get::<_, &str>(1).into(),
    }
}

pub(crate) fn bytes_of(row: &Row, index: usize) -> Bytes {
    Bytes::copy_from_slice(row.get(index))
}

/// Converts a bound. No stored value is above `i64::MAX`.
pub(crate) fn signed(bound: u64) -> i64 {
    i64::try_from(bound).unwrap_or(i64::MAX)
}
