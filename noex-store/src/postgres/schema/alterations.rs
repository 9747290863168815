//! Detects what an administrator has altered in the tables, if the statements depend on it.

use noex_core::report;
use noex_durable::backend::BackendError;

use crate::postgres::connecting::connection::Connection;

const ALTERATIONS: &str = include_str!("alterations.sql");

/// Fails if an alteration would damage data, and warns of the others.
pub(crate) async fn check(connection: &Connection, namespace: &str) -> Result<(), BackendError> {
    let mut damaging: Vec<String> = Vec::new();
    let mut others: Vec<String> = Vec::new();
    for row in connection.catalog_rows(ALTERATIONS, namespace).await? {
        let would_damage: bool = row.get(1);
        if would_damage {
            damaging.push(row.get(0));
        } else {
            others.push(row.get(0));
        }
    }

    if !others.is_empty() {
        let cause = others.join("; ");
        report!(
            warn,
            EventKind::UnsafeSetting,
            cause,
            "tables of the store were altered: requests can fail, be slow, or store other rows \
             than this node wrote; have their owner undo this"
        );
    }
    if !damaging.is_empty() {
        return Err(BackendError::Unavailable(format!(
            "tables of the store were altered in a way that would damage data ({}); have their \
             owner undo this",
            damaging.join("; ")
        )));
    }
    Ok(())
}
