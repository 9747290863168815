//! Sums up the rows and bytes of each kind, one [stretch](mod@crate::postgres::statements::stretch) at a time.

use noex_durable::backend::{BackendError, Content, Usage};
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use crate::postgres::reading::auxiliary_client::{AuxiliaryClient, IfDenied};
use crate::postgres::statements::columns::number;
use crate::postgres::statements::progress;
use crate::postgres::statements::session::{Parameters, Session};
use crate::postgres::statements::sql::Statement;
use crate::postgres::statements::stretch::{STRETCH_ROWS, stretch};

/// Sums up the stretch that follows the kind `$1`, the key `$2`, the bytes `$3` and the number `$4`.
/// If the stretch is full, each row ends with the position of its last row.
///
/// A value counts as it is stored, without reading it. A row without a `size` does not count.
macro_rules! usage {
    ($rows:literal) => {
        Statement {
            text: concat!(
                "SELECT * FROM (WITH stretch (kind, key, bytes, number, is_summary, size) AS ",
                stretch!($rows),
                " SELECT sums.*, edge.kind last_kind, edge.key, edge.bytes, edge.number::bigint
                FROM (
                    SELECT kind, is_summary, count(size),
                        sum(octet_length(kind) + octet_length(key) + size)::bigint
                    FROM stretch GROUP BY kind, is_summary
                ) sums LEFT JOIN stretch edge ON is_last
                ) found WHERE {guard}"
            ),
            types: &[Type::TEXT, Type::BYTEA, Type::BYTEA, Type::INT8],
        }
    };
}

static STATES: Statement<'_> = usage!(
    "SELECT kind, key, ''::bytea, 0, false, pg_column_size(data) + coalesce((
        SELECT (SELECT pg_column_size(base) FROM (SELECT s.*) stored)
        FROM (SELECT NULL::bytea base) absent
    ), 0) FROM {schema}.noex_state s
    WHERE (kind, key) >= ($1, $2) AND ($4 < 0 OR (kind, key) <> ($1, $2)) ORDER BY kind, key"
);

static VIEWS: Statement<'_> = usage!(
    "SELECT kind, key, ''::bytea, 0, false, 8 + pg_column_size(view) FROM {schema}.noex_view
    WHERE (kind, key) >= ($1, $2) AND ($4 < 0 OR (kind, key) <> ($1, $2)) ORDER BY kind, key"
);

static LOGS: Statement<'_> = usage!(
    "SELECT kind, key, ''::bytea, number, false, 16 + pg_column_size(data) FROM {schema}.noex_log
    WHERE (kind, key, number) > ($1, $2, $4) ORDER BY kind, key, number"
);

static RECEIPTS: Statement<'_> = usage!(
    "SELECT kind, key, id, part, part = 2, 34 + coalesce(pg_column_size(reply), 0)
    FROM {schema}.noex_receipt
    WHERE (kind, key, id, part) > ($1, $2, $3, $4) ORDER BY kind, key, id, part"
);

static MESSAGES: Statement<'_> = usage!(
    "SELECT kind, key, lane, number, false,
        34 + octet_length(lane) + coalesce(pg_column_size(error), 0) + pg_column_size(data)
    FROM {schema}.noex_message
    WHERE (kind, key, lane, number) > ($1, $2, $3, $4) ORDER BY kind, key, lane, number"
);

/// The last row of a stretch.
struct Position {
    kind: String,
    key: Vec<u8>,
    bytes: Vec<u8>,
    number: i64,
}

pub(super) async fn measure(client: &AuxiliaryClient<impl Session>) -> Result<Usage, BackendError> {
    let mut usage = Usage::default();
    for (content, statement) in [
        (Content::States, &STATES),
        (Content::Views, &VIEWS),
        (Content::Logs, &LOGS),
        (Content::Receipts, &RECEIPTS),
        (Content::Messages, &MESSAGES),
    ] {
        let mut after = Position::START;
        loop {
            let parameters: Parameters<'_> =
                &[&after.kind, &after.key, &after.bytes, &after.number];
            let rows = if content == Content::States {
                client.scans.run(statement, parameters).await?
            } else {
                client.scan(IfDenied::Fail, statement, parameters).await?
            };
            for row in rows.iter().filter(|row| number(row, 2) > 0) {
                let is_summary: bool = row.get(1);
                let content = if is_summary {
                    Content::Summaries
                } else {
                    content
                };
                usage.add(row.get(0), content, number(row, 2), number(row, 3));
            }

            let Some(last) = rows.first().and_then(Position::of_row) else {
                break;
            };
            after = last;
            progress::add_rows(STRETCH_ROWS);
        }
    }
    Ok(usage)
}

impl Position {
    /// The position before all rows.
    const START: Self = Self {
        kind: String::new(),
        key: Vec::new(),
        bytes: Vec::new(),
        number: -1,
    };

    fn of_row(row: &Row) -> Option<Self> {
        Some(Self {
            kind: row.get::<_, Option<String>>("last_kind")?,
            key: row.get("key"),
            bytes: row.get("bytes"),
            number: row.get("number"),
        })
    }
}
