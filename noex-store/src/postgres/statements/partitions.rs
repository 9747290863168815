//! Pure: keeps statements from changing a table that has been partitioned.

use super::sql::Statement;

/// The tables whose rows are changed by their `ctid`.
const CHANGED_BY_CTID: [&str; 6] = [
    "noex_state",
    "noex_receipt",
    "noex_message",
    "noex_log",
    "noex_trim",
    "noex_view",
];

/// Extends `guard`, so that `statement` fails if a table was partitioned after the start. It
/// would change the row with the same `ctid` in each partition.
///
/// Plain SQL has no `RAISE`, so the condition reads a setting that does not exist.
pub(crate) fn extend_guard(guard: &str, statement: &Statement<'_>) -> String {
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
