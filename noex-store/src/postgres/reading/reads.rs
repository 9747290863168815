//! The reads of a store, for nodes and for programs that only read.

use bytes::Bytes;
use noex_durable::backend::{
    BackendError, Key, LeaseId, Row, Scan, StateInfo, StoredRow, StoredTime, Version,
};

use crate::postgres::formats::patch;
use crate::postgres::statements::columns::{column, kind_of, number, optional_number};
use crate::postgres::statements::errors::lacks_character;
use crate::postgres::statements::session::{Parameters, Session};
use crate::postgres::statements::stretch::STRETCH_ROWS;
use crate::postgres::statements::{progress, sql};

pub(crate) async fn read(
    session: &impl Session,
    keys: &[Key],
    lease_place: Option<&str>,
) -> Result<Vec<Option<StoredRow>>, BackendError> {
    let kinds = column(keys, |server| kind_of(&server.kind));
    let encoded = column(keys, |server| &*server.key.0);
    let mut stored = vec![None; keys.len()];
    let rows = match session
        .run(&sql::READ, &[&kinds, &encoded, &lease_place])
        .await
    {
        Err(error) if keys.len() == 1 && lacks_character(&error) => Vec::new(),
        rows => rows.map_err(|error| unavailable(&error))?,
    };
    for found in rows {
        let index = number(&found, 0) as usize;
        stored[index] = Some(stored_row_of(&found, &keys[index]));
    }
    Ok(stored)
}

/// Reads the second to the seventh column.
pub(crate) fn stored_row_of(found: &tokio_postgres::Row, key: &Key) -> StoredRow {
    let row = Row {
        key: key.clone(),
        version: Version::new(number(found, 1)),
        format: number(found, 2) as u32,
        due: optional_number(found, 3).map(StoredTime::from_millis),
        data: state_of(found.get(4), found.get(6)),
    };
    let lease = optional_number(found, 5).map(LeaseId::new);
    StoredRow { row, lease }
}

pub(crate) async fn scan(
    session: &impl Session,
    scan: &Scan,
) -> Result<Vec<StateInfo>, BackendError> {
    let kind = &*scan.kind;
    let limit = scan.limit as i64;
    let after = scan.after.as_ref();
    let key = after.map_or_else(Vec::new, |last| successor(&last.key.0));
    let due = after
        .and_then(|last| last.due)
        .unwrap_or(StoredTime::ZERO)
        .cast_signed();

    let rows = match scan.due_by.map(StoredTime::cast_signed) {
        Some(by) => {
            let parameters: Parameters<'_> = &[&kind, &key, &limit, &due, &by];
            session.run(&sql::ALARMS, parameters).await
        }
        None => live_states(session, scan, key).await,
    };
    let rows = rows.map_err(|error| unavailable(&error))?;

    Ok(column(&rows, |row| StateInfo {
        key: row.get::<_, &[u8]>(0).into(),
        version: number(row, 1),
        format: number(row, 2) as u32,
        due: optional_number(row, 3).map(StoredTime::from_millis),
        size: number(row, 4) as usize,
    }))
}

/// Returns `true` if the kind has a state, or a whole stretch of tombstones.
pub(crate) async fn may_have_states(
    session: &impl Session,
    kind: &str,
) -> Result<bool, BackendError> {
    let lowest: &[u8] = &[];
    let rows = session
        .run(&sql::STATES, &[&kind, &lowest, &1_i64])
        .await
        .map_err(|error| unavailable(&error))?;
    Ok(!rows.is_empty())
}

pub(crate) async fn kinds(session: &impl Session) -> Result<Vec<String>, BackendError> {
    let rows = session
        .run(&sql::KINDS, &[])
        .await
        .map_err(|error| unavailable(&error))?;
    Ok(column(&rows, |row| row.get(0)))
}

/// Fills the page of a `scan` from the key `lowest` on, with a statement for each stretch.
async fn live_states(
    session: &impl Session,
    scan: &Scan,
    mut lowest: Vec<u8>,
) -> Result<Vec<tokio_postgres::Row>, BackendError> {
    let mut page = Vec::new();
    let mut has_more = true;
    while has_more && page.len() < scan.limit {
        let room = (scan.limit - page.len()) as i64;
        let rows = session
            .run(&sql::STATES, &[&&*scan.kind, &lowest, &room])
            .await?;
        match rows.last() {
            Some(last) if last.get("is_last") => {
                lowest = successor(last.get(0));
                progress::add_rows(STRETCH_ROWS - rows.len());
            }
            Some(_) | None => has_more = false,
        }
        page.extend(
            rows.into_iter()
                .filter(|row| optional_number(row, 4).is_some()),
        );
    }
    Ok(page)
}

/// Returns the smallest key that is greater than `key`.
fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// A patch that does not fit its base is returned as it is. It can't be decoded, so only its own
/// server fails.
fn state_of(data: Option<&[u8]>, base: Option<&[u8]>) -> Option<Bytes> {
    let data = data?;
    let patched = base.and_then(|base| patch::apply(data, base));
    Some(patched.unwrap_or_else(|| data.to_vec()).into())
}

pub(crate) fn unavailable(error: &BackendError) -> BackendError {
    BackendError::Unavailable(error.to_string())
}
