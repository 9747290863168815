//! The reads of a store, for nodes and for programs that only read.

use bytes::Bytes;
use noex_durable::backend::{
    BackendError, Key, LeaseId, Row, Scan, StateInfo, StoredRow, StoredTime, Version,
};

use super::connection::Parameters;
use super::errors::lacks_character;
use super::patch;
use super::sql::{self, Statement};

/// Runs statements.
pub(super) trait Session: Sync {
    fn run(
        &self,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
    ) -> impl Future<Output = Result<Vec<tokio_postgres::Row>, BackendError>> + Send;

    /// Counts the connections that have replaced the first one.
    fn reconnects(&self) -> u64 {
        0
    }
}

pub(super) async fn read(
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
pub(super) fn stored_row_of(found: &tokio_postgres::Row, key: &Key) -> StoredRow {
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

pub(super) async fn scan(
    session: &impl Session,
    scan: &Scan,
) -> Result<Vec<StateInfo>, BackendError> {
    let kind = &*scan.kind;
    let limit = scan.limit as i64;
    let after = scan.after.as_ref();
    // Continue after the last key of the previous page. Appending a zero byte gives the smallest key
    // that is greater.
    let key = match after {
        Some(last) => [&*last.key.0, &[0]].concat(),
        None => Vec::new(),
    };
    let due = after
        .and_then(|last| last.due)
        .unwrap_or(StoredTime::ZERO)
        .cast_signed();

    let rows = match scan.due_by.map(StoredTime::cast_signed) {
        Some(by) => {
            let parameters: Parameters<'_> = &[&kind, &key, &limit, &due, &by];
            session.run(&sql::ALARMS, parameters).await
        }
        None => session.run(&sql::STATES, &[&kind, &key, &limit]).await,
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

pub(super) async fn kinds(session: &impl Session) -> Result<Vec<String>, BackendError> {
    let rows = session
        .run(&sql::KINDS, &[])
        .await
        .map_err(|error| unavailable(&error))?;
    Ok(column(&rows, |row| row.get(0)))
}

/// A patch that does not fit its base is returned as it is. It can't be decoded, so only its own
/// server fails.
fn state_of(data: Option<&[u8]>, base: Option<&[u8]>) -> Option<Bytes> {
    let data = data?;
    let patched = base.and_then(|base| patch::apply(data, base));
    Some(patched.unwrap_or_else(|| data.to_vec()).into())
}

/// PostgreSQL rejects text that contains a NUL byte. Such a kind is sent as `NULL`, so that the query
/// still succeeds for the other keys.
pub(super) fn kind_of(kind: &str) -> Option<&str> {
    if kind.contains('\0') {
        None
    } else {
        Some(kind)
    }
}

pub(super) fn column<'a, T, V>(items: &'a [T], value: impl Fn(&'a T) -> V) -> Vec<V> {
    items.iter().map(value).collect()
}

pub(super) fn number(row: &tokio_postgres::Row, index: usize) -> u64 {
    row.get::<_, i64>(index).cast_unsigned()
}

pub(super) fn optional_number(row: &tokio_postgres::Row, index: usize) -> Option<u64> {
    row.get::<_, Option<i64>>(index).map(i64::cast_unsigned)
}

pub(super) fn unavailable(error: &BackendError) -> BackendError {
    BackendError::Unavailable(error.to_string())
}
