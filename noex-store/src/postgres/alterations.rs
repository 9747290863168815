//! Detects what an administrator has altered in the tables, if the statements depend on it.

use noex_core::report;
use noex_durable::backend::BackendError;

use super::connection::Connection;
use super::sql::Statement;

const ALTERATIONS: &str = include_str!("alterations.sql");

/// The tables whose rows are changed by their `ctid`.
const CHANGED_BY_CTID: [&str; 6] = [
    "noex_state",
    "noex_receipt",
    "noex_message",
    "noex_log",
    "noex_trim",
    "noex_view",
];

/// Fails if an alteration would damage data, and warns of the others.
pub(super) async fn check(connection: &Connection, namespace: &str) -> Result<(), BackendError> {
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

/// Extends `guard`, so that `statement` fails if a table was partitioned after the [`check`]. It
/// would change the row with the same `ctid` in each partition.
///
/// Plain SQL has no `RAISE`, so the condition reads a setting that does not exist.
pub(super) fn extend_guard(guard: &str, statement: &Statement<'_>) -> String {
    let mut oids = Vec::new();
    for (at, placeholder) in statement.text.match_indices("{schema}.") {
        let before = &statement.text[..at];
        let after = &statement.text[at + placeholder.len()..];
        if (before.ends_with("DELETE FROM ") || before.ends_with("UPDATE "))
            && let Some(table) = CHANGED_BY_CTID
                .iter()
                .find(|table| after.starts_with(**table))
        {
            oids.push(format!("$noex${{schema}}.{table}$noex$::regclass"));
        }
    }

    if oids.is_empty() {
        return guard.into();
    }
    format!(
        "{guard} AND (
            SELECT count(
                current_setting(inhparent::regclass || ' has partitions or child tables')
            ) = 0
            FROM pg_inherits WHERE inhparent IN ({})
        )",
        oids.join(", ")
    )
}
