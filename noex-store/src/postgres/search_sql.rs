//! The statements that only the tools of operators need. `auxiliary_sql.rs` has the rules.

use tokio_postgres::types::Type;

use super::auxiliary_sql::page;
use super::sql::Statement;

pub(super) static RECEIPTS_FROM: Statement<'_> = Statement {
    text: concat!(
        "SELECT part, digest, expires, reply, id FROM ",
        page!(
            "reply",
            "SELECT * FROM {schema}.noex_receipt WHERE (kind, key) = ($1, $2) AND id >= $3
            ORDER BY id, part LIMIT 256"
        ),
        " found WHERE {guard}"
    ),
    types: &[Type::TEXT, Type::BYTEA, Type::BYTEA],
};

/// Removes receipts with the part `$4`, from the id `$3` on.
pub(super) static REMOVE_SUMMARIES: Statement<'_> = Statement {
    text: "
    DELETE FROM {schema}.noex_receipt WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM {schema}.noex_receipt
        WHERE (kind, key) = ($1, $2) AND id >= $3 AND part = $4 ORDER BY id LIMIT 1000
    )) AND {guard} RETURNING 1",
    types: &[Type::TEXT, Type::BYTEA, Type::BYTEA, Type::INT2],
};

/// Returns the first row after `$2` to `$4` that has the lane `$5`, or is a job of that sender, or
/// is the `$6`th one. The lane of a job has 18 bytes before that of its owner.
pub(super) static SKIP_TO_SENDER: Statement<'_> = Statement {
    text: "
    SELECT key, lane, number FROM (
        SELECT *, row_number() OVER (ROWS UNBOUNDED PRECEDING) place FROM (
            SELECT key, lane, number FROM {schema}.noex_message
            WHERE kind = $1 AND (key, lane, number) > ($2, $3, $4)
            ORDER BY key, lane, number LIMIT $6
        ) stretch
    ) numbered WHERE (place = $6 OR $5 IN (lane, substr(lane, 19))) AND {guard} LIMIT 1",
    types: &[
        Type::TEXT,
        Type::BYTEA,
        Type::BYTEA,
        Type::INT8,
        Type::BYTEA,
        Type::INT8,
    ],
};

/// Merges the slots `$2`. It returns the first `$5` pairs of a `due` and a key after `$3` and `$4`.
pub(super) static NEXT_DUE: Statement<'_> = Statement {
    text: "
    SELECT place, due, key FROM unnest($2) place, LATERAL (
        SELECT DISTINCT ON (due, key) due, key FROM {schema}.noex_message
        WHERE (slot, kind) = (place, $1) AND (due, key) > ($3, $4) ORDER BY due, key LIMIT $5
    ) found WHERE {guard} ORDER BY due, key LIMIT $5",
    types: &[
        Type::TEXT,
        Type::INT2_ARRAY,
        Type::INT8,
        Type::BYTEA,
        Type::INT8,
    ],
};

/// If the table lacks the column `appended`, the name refers to that of `absent`.
pub(super) static ENTRY_TIMES: Statement<'_> = Statement {
    text: "
    SELECT number,
        (SELECT (SELECT appended FROM (SELECT e.*) stored) FROM (SELECT NULL::bigint appended) absent)
    FROM {schema}.noex_log e
    WHERE (kind, key) = ($1, $2) AND number >= $3 AND number < $4 AND {guard} ORDER BY number",
    types: &[Type::TEXT, Type::BYTEA, Type::INT8, Type::INT8],
};

/// Sums up the rows of each kind in a table. A value counts as it is stored, without reading it.
macro_rules! usage {
    ($size:literal, $rows:literal) => {
        Statement {
            text: concat!(
                "SELECT kind, count(*), sum(octet_length(kind) + octet_length(key) + ",
                $size,
                ")::bigint FROM {schema}.",
                $rows,
                " AND {guard} GROUP BY kind"
            ),
            types: &[],
        }
    };
}

pub(super) static STATE_USAGE: Statement<'_> = usage!(
    "pg_column_size(data) + coalesce((
        SELECT (SELECT pg_column_size(base) FROM (SELECT s.*) stored)
        FROM (SELECT NULL::bytea base) absent
    ), 0)",
    "noex_state s WHERE data IS NOT NULL"
);
pub(super) static VIEW_USAGE: Statement<'_> =
    usage!("8 + pg_column_size(view)", "noex_view WHERE true");
pub(super) static LOG_USAGE: Statement<'_> =
    usage!("16 + pg_column_size(data)", "noex_log WHERE true");
pub(super) static RECEIPT_USAGE: Statement<'_> = usage!(
    "34 + coalesce(pg_column_size(reply), 0)",
    "noex_receipt WHERE part < 2"
);
pub(super) static SUMMARY_USAGE: Statement<'_> =
    usage!("34 + pg_column_size(reply)", "noex_receipt WHERE part = 2");
pub(super) static MESSAGE_USAGE: Statement<'_> = usage!(
    "34 + octet_length(lane) + coalesce(pg_column_size(error), 0) + pg_column_size(data)",
    "noex_message WHERE true"
);
