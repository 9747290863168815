//! Lists the messages and timers that are due in a range of time.

use noex_durable::backend::BackendError;
use noex_durable::backend::auxiliary::NextAttempt;
use noex_durable::backend::auxiliary_tables::{DueMessage, MessageScan};
use tokio_postgres::types::Type;

use super::auxiliary_client::{AuxiliaryClient, IfDenied, due_message_of, signed};
use crate::postgres::statements::columns::{column, kind_of};
use crate::postgres::statements::session::{Parameters, Session};
use crate::postgres::statements::sql::Statement;

/// Returns up to `$8` rows of kind `$1` in the slots `$2` that are due from `$3` to `$4`. The slot
/// `$5` continues after the `due` and the key `$6` and `$7`. It makes one lookup for each slot, and
/// reads only the rows that it returns.
static SWEEP: Statement<'_> = Statement {
    text: "
    SELECT place, due, key FROM unnest($2) place, LATERAL (
        (SELECT due, key FROM {schema}.noex_message
            WHERE place = $5 AND (slot, kind) = (place, $1) AND (due, key) > ($6, $7) AND due <= $4
            ORDER BY due, key LIMIT $8)
        UNION ALL
        (SELECT due, key FROM {schema}.noex_message
            WHERE place <> $5 AND (slot, kind) = (place, $1) AND due BETWEEN $3 AND $4
            ORDER BY due, key LIMIT $8)
    ) found WHERE {guard} LIMIT $8",
    types: &[
        Type::TEXT,
        Type::INT2_ARRAY,
        Type::INT8,
        Type::INT8,
        Type::INT2,
        Type::INT8,
        Type::BYTEA,
        Type::INT8,
    ],
};

pub(crate) async fn page(
    client: &AuxiliaryClient<impl Session>,
    scan: &MessageScan,
    from: NextAttempt,
) -> Result<Vec<DueMessage>, BackendError> {
    let done = match &scan.after {
        Some(last) => scan.slots.partition_point(|slot| *slot < last.slot),
        None => 0,
    };
    let after = scan.after.as_ref().filter(|last| last.due >= from);
    let parameters: Parameters<'_> = &[
        &kind_of(&scan.kind),
        &column(&scan.slots[done..], |slot| slot.to_stored()),
        &signed(from.to_stored()),
        &signed(scan.due_by.as_millis()),
        &after.map_or(i16::MIN, |last| last.slot.to_stored()),
        &after.map(|last| signed(last.due.to_stored())),
        &after.map(|last| &*last.key.0),
        &signed(scan.limit as u64),
    ];
    let rows = client.scan(IfDenied::Empty, &SWEEP, parameters).await?;
    Ok(column(&rows, due_message_of))
}
