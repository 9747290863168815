//! The SQL for the rows of promotions, which tell the nodes on a primary to hold their commits.
//!
//! A key is a prefix, the ID of the primary, and the ID of the promoted server. While a promotion is
//! open, its data is the time at which a node last saw that server, and the name of its host. Once
//! it is dismissed, the data is empty. Times are big-endian, so that they compare as bytes.

use noex_durable::backend::layouts::claim_layout;
use tokio_postgres::types::Type;

use super::sql::{Statement, server};

/// The beginning of the keys for this run of the server. The prefix is `\xfdpromotion/`.
macro_rules! prefix {
    () => {
        concat!(
            "decode('fd70726f6d6f74696f6e2f', 'hex') || int8send(",
            server!(),
            ")"
        )
    };
}

/// The condition that a row is an open promotion beside this run of the server.
macro_rules! is_open {
    () => {
        concat!(
            "kind = '",
            claim_layout!(kind),
            "' AND key BETWEEN ",
            prefix!(),
            " AND ",
            prefix!(),
            " || int8send(-1::bigint) AND data <> ''"
        )
    };
}

/// The time that is this many seconds from now.
macro_rules! time {
    ($seconds:literal) => {
        concat!(
            "int8send(((extract(epoch FROM now()) + ",
            $seconds,
            ") * 1e6)::bigint)"
        )
    };
}

/// Inserts the row for the promoted server `$2`, if the primary is `$1`.
macro_rules! insert {
    ($data:expr) => {
        concat!(
            "INSERT INTO {schema}.noex_state AS stored (kind, key, version, format, data, lease)
            SELECT '",
            claim_layout!(kind),
            "', ",
            prefix!(),
            " || int8send($2), 1, 0, ",
            $data,
            ", 0 WHERE {guard} AND $1 = ",
            server!(),
            " ON CONFLICT (kind, key)"
        )
    };
}

/// Returns whether the server is in recovery, and whether it accepts writes.
pub(crate) static ROLE: Statement<'_> = Statement {
    text: "
    SELECT pg_is_in_recovery(), current_setting('transaction_read_only') = 'off' WHERE {guard}",
    types: &[],
};

/// Opens the promotion of the server `$2` at the host `$3`, unless it has a row.
pub(crate) static OPEN: Statement<'_> = Statement {
    text: concat!(insert!(concat!(time!(0), " || $3")), " DO NOTHING"),
    types: &[Type::INT8, Type::INT8, Type::BYTEA],
};

/// Records that the server `$1` still runs, if its promotion is open. All nodes send this, so it
/// skips a row that was just written.
pub(crate) static REFRESH: Statement<'_> = Statement {
    text: concat!(
        "UPDATE {schema}.noex_state SET data = ",
        time!(0),
        " || substr(data, 9) WHERE {guard} AND ",
        is_open!(),
        " AND key = ",
        prefix!(),
        " || int8send($1) AND data NOT BETWEEN ",
        time!(-0.5),
        " AND ",
        time!(0.5)
    ),
    types: &[Type::INT8],
};

/// Dismisses the promotion of the server `$2`, even before a node has opened it.
pub(crate) static DISMISS: Statement<'_> = Statement {
    text: concat!(
        insert!("''::bytea"),
        " DO UPDATE SET data = '' WHERE stored.data <> ''"
    ),
    types: &[Type::INT8, Type::INT8],
};

/// Dismisses all open promotions, and returns a row for each.
pub(crate) static DISMISS_ALL: Statement<'_> = Statement {
    text: concat!(
        "UPDATE {schema}.noex_state SET data = '' WHERE {guard} AND ",
        is_open!(),
        " RETURNING 1"
    ),
    types: &[],
};

/// Returns a row for each open promotion: the ID of this server, the key, the host, and whether a
/// node has seen that host in the last 5 s. The upper bound is for a clock that was set back.
pub(crate) static CURRENT: Statement<'_> = Statement {
    text: concat!(
        "SELECT ",
        server!(),
        ", key, substr(data, 9), data BETWEEN ",
        time!(-5),
        " AND ",
        time!(5),
        " FROM {schema}.noex_state WHERE {guard} AND ",
        is_open!(),
        " ORDER BY key"
    ),
    types: &[],
};
