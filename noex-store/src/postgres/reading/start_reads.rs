//! Reads states together with the auxiliary rows that their servers need to start. This is one
//! statement, so all rows are from the same moment, and a pooler adds no round trip.

use bytes::Bytes;
use noex_durable::backend::auxiliary::Receipt;
use noex_durable::backend::{BackendError, Key, StartRead, StartRows, StoredRow, StoredTime};
use tokio_postgres::Row;

use super::auxiliary_client::{EMPTY_LOG, set_bounds};
use super::reads::{self, stored_row_of, unavailable};
use crate::postgres::connecting::channel::Channel;
use crate::postgres::schema::auxiliary_access::AuxiliaryAccess;
use crate::postgres::statements::auxiliary_sql::STARTS;
use crate::postgres::statements::columns::{column, kind_of, number};
use crate::postgres::statements::session::{Parameters, Session};
use crate::postgres::statements::sql::Statement;

/// See [`Backend::read_for_starts`](noex_durable::backend::Backend::read_for_starts).
pub(crate) async fn read(
    channel: &Channel,
    access: &AuxiliaryAccess,
    keys: &[Key],
    starts: &[StartRead],
    lease_place: Option<&str>,
) -> Result<(Vec<Option<StoredRow>>, Vec<StartRows>), BackendError> {
    if !starts.is_empty() && access.is_granted() {
        match read_all_tables(channel, access, keys, starts, lease_place).await {
            Ok(all) => return Ok(all),
            // The servers that don't need the locked table must not wait for it.
            Err(BackendError::Locked) => {}
            Err(error) => return Err(unavailable(&error)),
        }
    }
    Ok((reads::read(channel, keys, lease_place).await?, Vec::new()))
}

async fn read_all_tables(
    channel: &Channel,
    access: &AuxiliaryAccess,
    keys: &[Key],
    starts: &[StartRead],
    lease_place: Option<&str>,
) -> Result<(Vec<Option<StoredRow>>, Vec<StartRows>), BackendError> {
    let mut calls = Vec::new();
    for (index, start) in starts.iter().enumerate() {
        calls.extend(start.calls.iter().map(|id| (index, id)));
    }

    let parameters: Parameters<'_> = &[
        &column(keys, |server| kind_of(&server.kind)),
        &column(keys, |server| &*server.key.0),
        &lease_place,
        &column(starts, |start| kind_of(&start.key.kind)),
        &column(starts, |start| &*start.key.key.0),
        &column(starts, remnant_of),
        &column(starts, |start| start.has_view),
        &column(&calls, |(start, _)| kind_of(&starts[*start].key.kind)),
        &column(&calls, |(start, _)| &*starts[*start].key.key.0),
        &column(&calls, |(_, id)| &id[..]),
    ];
    let rows = access.run(&Impatient(channel), &STARTS, parameters).await?;

    let mut stored = vec![None; keys.len()];
    let mut started = vec![StartRows::default(); starts.len()];
    for row in rows {
        let index = number(&row, 0) as usize;
        match row.get::<_, &str>("source") {
            "state" => stored[index] = Some(stored_row_of(&row, &keys[index])),
            "log" => set_bounds(started[index].log.insert(EMPTY_LOG), &row),
            "view" => started[index].view_digest = Some(number(&row, 1)),
            _receipt => {
                let (start, id) = calls[index];
                started[start].receipts.push(Receipt {
                    id: *id,
                    part: number(&row, 1) as u8,
                    digest: number(&row, 2),
                    expires: StoredTime::from_millis(number(&row, 3)),
                    reply: row.get::<_, Option<Vec<u8>>>(4).map(Bytes::from),
                });
            }
        }
    }
    Ok((stored, started))
}

/// Returns the key of the remnant of a log that is selected.
fn remnant_of(start: &StartRead) -> Option<Vec<u8>> {
    if start.has_log {
        Some(start.key.remnant().key.0.to_vec())
    } else {
        None
    }
}

/// Does not repeat a statement that has met a lock.
struct Impatient<'a>(&'a Channel);

impl Session for Impatient<'_> {
    async fn run(
        &self,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        self.0.try_execute(statement, parameters).await
    }
}
