//! The statements that read, purge and copy the tables of `auxiliary.sql`.
//!
//! A plan is kept for as long as the connection, and may be made while a table is empty. So each
//! lookup is a subquery that the planner can't turn into a join, and is ordered like its index. See
//! `sql.rs` for `BETWEEN`.
//!
//! `{replicated}` among the columns, instead of in the condition, makes only a read that finds rows
//! wait for the standby.

use noex_durable::backend::layouts::{lane_layout, remnant_layout};
use noex_durable::backend::stored;
use tokio_postgres::types::Type;

use super::row_security::hides;
use super::sql::{Frame, Statement, wanted_states};
use super::stretch::stretch;

/// The condition that no failed message precedes the message `m` in its lane.
macro_rules! is_ready {
    () => {
        "NOT EXISTS (
            SELECT FROM {schema}.noex_message f
            WHERE (f.kind, f.key, f.lane) = (m.kind, m.key, m.lane) AND f.number < m.number
                AND f.failures > 0 ORDER BY f.number OFFSET 0
        )"
    };
}

/// The condition that a message [is parked](noex_durable::backend::auxiliary::Message::is_parked).
macro_rules! is_parked {
    () => {
        concat!(
            "(due = ",
            stored!(due_parked),
            " OR failures >= ",
            stored!(failures_max),
            " AND (position('",
            stored!(trial_mark),
            "'::bytea IN error) = 1) IS TRUE)"
        )
    };
}

pub(crate) use is_parked;

/// The table `lanes`, with the lanes of the server `wanted` that follow `$after`. A lane `is_free` if
/// its first message is tried at once, and the table ends with the 256th of these. It takes one
/// step for each lane, however long that is. After `$steps` steps, it ends with a row that `is_stop`.
///
/// The elements `wanted.low` to `wanted.high` of the arrays `$lanes` and `$numbers` are its
/// [cursors](crate::postgres::reading::cursors). A step ends before the lane of the next one, or enters it at its number.
/// If that lane is empty, it is listed as not free.
macro_rules! lanes {
    ($after:expr, $lanes:literal, $numbers:literal, $steps:literal) => {
        concat!(
            "WITH RECURSIVE lanes (lane, front, is_free, count, steps, is_stop) AS (
                SELECT ",
            $after,
            ", 0::bigint, false, 0, 0, false
                UNION ALL
                SELECT next.lane, next.number, next.due = ",
            stored!(due_at_once),
            ", count + (next.due = ",
            stored!(due_at_once),
            ")::int, steps + 1, steps + 1 = ",
            $steps,
            "
                FROM lanes LEFT JOIN LATERAL (
                    SELECT * FROM unnest(",
            $lanes,
            "[wanted.low:wanted.high], ",
            $numbers,
            "[wanted.low:wanted.high]
                    ) cursors (lane, lowest)
                    WHERE wanted.low <= wanted.high AND cursors.lane > lanes.lane LIMIT 1
                ) busy ON true, LATERAL (
                    (SELECT lane, number, due FROM {schema}.noex_message
                        WHERE (kind, key) = (wanted.kind, wanted.key) AND lane > lanes.lane
                            AND lane < coalesce(busy.lane, decode('",
            lane_layout!(hex_after_all),
            "', 'hex'))
                        ORDER BY lane, number LIMIT 1)
                    UNION ALL
                    (SELECT lane, number, due FROM {schema}.noex_message
                        WHERE (kind, key, lane) = (wanted.kind, wanted.key, busy.lane)
                            AND number >= busy.lowest AND busy.lane IS NOT NULL
                        ORDER BY number LIMIT 1)
                    UNION ALL
                    SELECT busy.lane, 0, 1 WHERE busy.lane IS NOT NULL
                    LIMIT 1
                ) next WHERE count < 256 AND NOT is_stop
            ) "
        )
    };
}

/// The first of the `$rows`, up to the one with which the column `$value` reaches `$bytes`. The
/// default is `PAGE_BYTES`.
macro_rules! page {
    ($value:literal, $($rows:expr),+) => {
        page!(1048576; $value, $($rows),+)
    };
    ($bytes:literal; $value:literal, $($rows:expr),+) => {
        concat!(
            "(SELECT * FROM (
                SELECT *, coalesce(sum(octet_length(", $value, "))
                    OVER (ROWS UNBOUNDED PRECEDING), 0) bytes
                FROM (", $($rows,)+ ") selected
            ) summed WHERE bytes - coalesce(octet_length(", $value, "), 0) < ", $bytes, ")"
        )
    };
}

pub(crate) use page;

/// Selects the `$columns` of the `$rows` that answer the first questions, up to the question `n`
/// with which the column `data` reaches `ANSWER_BYTES`. The values of the other rows are not read.
///
/// The questions are numbered `WITH ORDINALITY`, so the rows need no sort, and keep their order.
macro_rules! first_answers {
    ($columns:literal, $($rows:expr),+) => {
        concat!(
            "SELECT * FROM (SELECT ", $columns, ", sum(octet_length(data)) OVER (
                ORDER BY n RANGE BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING
            ) earlier_bytes ", $($rows,)+ ") answers WHERE coalesce(earlier_bytes, 0) < 8388608"
        )
    };
}

/// Returns whether all tables exist, whether this user has all of the rights `$1` on them, and
/// whether one of them has ever had a row. Then come their quoted names, that of the user, and the names
/// of those whose row security can hide rows from it.
pub(crate) static ACCESS: Statement<'_> = Statement {
    text: concat!(
        "
    SELECT count(*) = 5,
        bool_and((SELECT bool_and(has_table_privilege(oid, one)) FROM unnest($1) one)) IS TRUE,
        -- The size waits for a lock on the table, so it is only read if it matters.
        CASE WHEN count(*) = 5
            AND bool_and((SELECT bool_and(has_table_privilege(oid, one)) FROM unnest($1) one))
        THEN true ELSE EXISTS (
            SELECT FROM unnest(array_agg(pg_class.oid)) one WHERE pg_relation_size(one) > 0
        ) END,
        string_agg(relnamespace::regnamespace || '.' || relname, ', '), quote_ident(current_user),
        array_agg(relnamespace::regnamespace || '.' || relname) FILTER (WHERE ",
        hides!("pg_class.oid", "$1"),
        ")
    FROM pg_class
    WHERE relname IN ('noex_receipt', 'noex_message', 'noex_log', 'noex_trim', 'noex_view')
        AND relnamespace = (
            SELECT relnamespace FROM pg_class WHERE oid = (SELECT tableoid FROM {schema}.noex_store)
        ) AND {guard}"
    ),
    types: &[Type::TEXT_ARRAY],
};

/// The receipts of the call `wanted`.
macro_rules! receipts {
    () => {
        "LATERAL (
            SELECT * FROM {schema}.noex_receipt
            WHERE (kind, key, id) = (wanted.kind, wanted.key, wanted.id) ORDER BY part LIMIT 2
        ) found"
    };
}

pub(crate) static RECEIPTS: Statement<'_> = Statement {
    text: concat!(
        "SELECT part, digest, expires, reply, n - 1
        FROM unnest($1, $2, $3) WITH ORDINALITY wanted (kind, key, id, n), ",
        receipts!(),
        " WHERE {guard}"
    ),
    types: &[Type::TEXT_ARRAY, Type::BYTEA_ARRAY, Type::BYTEA_ARRAY],
};

/// Reads a page of each receiver, as `MessageRead` describes it. `$5` has the highest `due`,
/// and `$10` the lowest. `$6` to `$9` are the cursors. A row that `is_stop` is no message: it has
/// the lane after which the read must continue.
pub(crate) static MESSAGES: Statement<'_> = Statement {
    text: first_answers!(
        "lane, number, due, since, failures, error, data, n - 1, is_stop, {replicated}",
        "FROM unnest($1, $2, $3, $4, $5, $6, $7, $10) WITH ORDINALITY
            wanted (kind, key, slot, after, latest_due, low, high, earliest, n), LATERAL (",
        lanes!("wanted.after", "$8", "$9", 1024),
        "SELECT *, false is_stop FROM ",
        page!(
            "data",
            "SELECT lane, number, due, since, failures, error, data FROM {schema}.noex_message m
            WHERE (slot, kind) = (wanted.slot, wanted.kind)
                AND key BETWEEN wanted.key AND wanted.key
                AND due BETWEEN wanted.earliest AND wanted.latest_due AND ",
            is_ready!(),
            " ORDER BY due, key LIMIT 256"
        ),
        " timed UNION ALL SELECT *, false FROM ",
        page!(
            "data",
            "SELECT m.lane, number, due, since, failures, error, data FROM lanes, LATERAL (
                SELECT *, count(*) OVER earlier turn, max(due) OVER earlier latest FROM (
                    SELECT * FROM {schema}.noex_message
                    WHERE (kind, key, lane) = (wanted.kind, wanted.key, lanes.lane)
                        AND number >= lanes.front ORDER BY number
                    LIMIT (SELECT 255 / greatest(max(count), 1) + 1 FROM lanes)
                ) front WINDOW earlier AS (ROWS UNBOUNDED PRECEDING)
            ) m WHERE is_free AND latest = 0 ORDER BY turn, m.lane LIMIT 256"
        ),
        " at_once UNION ALL
            SELECT lane, NULL, NULL, NULL, NULL, NULL, NULL, NULL, true FROM lanes WHERE is_stop
        ) found WHERE {guard}"
    ),
    types: &[
        Type::TEXT_ARRAY,
        Type::BYTEA_ARRAY,
        Type::INT2_ARRAY,
        Type::BYTEA_ARRAY,
        Type::INT8_ARRAY,
        Type::INT4_ARRAY,
        Type::INT4_ARRAY,
        Type::BYTEA_ARRAY,
        Type::INT8_ARRAY,
        Type::INT8_ARRAY,
    ],
};

/// Each `due` and key with a due message in the slot `place`. `$start` is the kind, and the `due`
/// and the key after which it begins. `$busy` has the busy receivers of that kind. `$3`, `$8`, `$12`
/// and `$13` are those of [`SCAN`].
///
/// The `state` is `ready` or `blocked`, or `unknown` if the first 32 lanes are all blocked.
macro_rules! fronts {
    ($start:literal, $busy:literal) => {
        concat!(
            "WITH RECURSIVE fronts (kind, due, key, is_ready, low, high) AS (
                SELECT ",
            $start,
            ", NULL::boolean, 1, 0
                UNION ALL
                SELECT fronts.kind, next.* FROM fronts LEFT JOIN LATERAL (
                    SELECT * FROM ",
            $busy,
            " receivers (slot, key, low, high)
                    WHERE place = ANY ($8) AND slot = place
                        AND (0, receivers.key) > (fronts.due, fronts.key) LIMIT 1
                ) busy ON true, LATERAL (
                    (SELECT due, key, ",
            is_ready!(),
            ", 1, 0 FROM {schema}.noex_message m
                        WHERE busy.key IS NULL AND (slot, kind) = (place, fronts.kind)
                            AND due <= $3 AND (due, key) > (fronts.due, fronts.key)
                        ORDER BY due, key, number LIMIT 1)
                    UNION ALL
                    (SELECT due, key, ",
            is_ready!(),
            ", 1, 0 FROM {schema}.noex_message m
                        WHERE busy.key IS NOT NULL
                            AND (slot, kind, due) = (place, fronts.kind, 0)
                            AND key < busy.key AND key >= CASE fronts.due
                                WHEN 0 THEN fronts.key || decode('00', 'hex') ELSE ''
                            END
                        ORDER BY key, number LIMIT 1)
                    UNION ALL
                    SELECT 0, busy.key, false, busy.low, busy.high WHERE busy.key IS NOT NULL
                    LIMIT 1
                ) next
            )
            SELECT due, key, coalesce(CASE
                WHEN is_ready THEN 'ready'
                WHEN due = ",
            stored!(due_at_once),
            " THEN (",
            lanes!(
                concat!("decode('", stored!(hex_before_senders), "', 'hex')"),
                "$12",
                "$13",
                32
            ),
            "SELECT CASE WHEN is_free THEN 'ready' ELSE 'unknown' END
                    FROM lanes WHERE is_free OR is_stop LIMIT 1)
                ELSE (
                    SELECT 'ready' FROM {schema}.noex_message m
                    WHERE (slot, kind, due, key) = (place, wanted.kind, wanted.due, wanted.key)
                        AND ",
            is_ready!(),
            " ORDER BY number LIMIT 1
                )
            END, 'blocked') state FROM fronts wanted WHERE is_ready IS NOT NULL"
        )
    };
}

/// Returns the first `$7` slots, `due`s and keys after `$4` to `$6` that have a message of kind `$1` in
/// the slots `$2` that is due by `$3`, each with its `state`. It takes one step for each of them, and
/// not for each message. A kind without messages needs one lookup, not one per slot.
///
/// `$8` and `$9` are the slots and keys of busy receivers, and `$10` to `$13` their cursors. The steps
/// jump over their messages, and their lanes are asked instead.
pub(crate) static SCAN: Statement<'_> = Statement {
    text: concat!(
        "SELECT place, due, key, state FROM unnest($2) place, LATERAL (",
        fronts!(
            "$1, CASE WHEN place = $4 THEN $5 ELSE -1 END, $6",
            "unnest($8, $9, $10, $11)"
        ),
        " LIMIT $7
        ) found
        WHERE {guard} AND (cardinality($8) > 0 OR (
            SELECT key FROM {schema}.noex_message WHERE kind = $1 ORDER BY key LIMIT 1
        ) IS NOT NULL)
        LIMIT $7"
    ),
    types: &[
        Type::TEXT,
        Type::INT2_ARRAY,
        Type::INT8,
        Type::INT2,
        Type::INT8,
        Type::BYTEA,
        Type::INT8,
        Type::INT2_ARRAY,
        Type::BYTEA_ARRAY,
        Type::INT4_ARRAY,
        Type::INT4_ARRAY,
        Type::BYTEA_ARRAY,
        Type::INT8_ARRAY,
    ],
};

/// Returns the index of each of the kinds `$1` for which [`SCAN`] may find a ready message. It gives up
/// after 64 blocked receivers. A kind has the elements `$4` to `$5` of the slots, and `$6` to `$7` of
/// the busy receivers.
///
/// For a single slot, the lookup of the kind would save nothing, and each queue of jobs would pass
/// over the removed rows of the other queues.
pub(crate) static DUE_MESSAGES: Statement<'_> = Statement {
    text: concat!(
        "SELECT n - 1 FROM unnest($1, $4, $5, $6, $7) WITH ORDINALITY
            sought (kind, first_slot, last_slot, first_busy, last_busy, n)
        WHERE {guard} AND CASE WHEN first_slot = last_slot OR first_busy <= last_busy OR (
            SELECT key FROM {schema}.noex_message WHERE kind = sought.kind ORDER BY key LIMIT 1
        ) IS NOT NULL THEN (
            SELECT true FROM (
                SELECT state, row_number() OVER (ROWS UNBOUNDED PRECEDING) step
                FROM unnest($2[first_slot:last_slot]) place, LATERAL (",
        fronts!(
            "sought.kind, -1::bigint, ''::bytea",
            "unnest($8[first_busy:last_busy], $9[first_busy:last_busy],
                $10[first_busy:last_busy], $11[first_busy:last_busy])"
        ),
        " LIMIT 64) found
            ) numbered WHERE state <> 'blocked' OR step = 64 LIMIT 1
        ) END"
    ),
    types: &[
        Type::TEXT_ARRAY,
        Type::INT2_ARRAY,
        Type::INT8,
        Type::INT4_ARRAY,
        Type::INT4_ARRAY,
        Type::INT4_ARRAY,
        Type::INT4_ARRAY,
        Type::INT2_ARRAY,
        Type::BYTEA_ARRAY,
        Type::INT4_ARRAY,
        Type::INT4_ARRAY,
        Type::BYTEA_ARRAY,
        Type::INT8_ARRAY,
    ],
};

/// Returns the number and the `due` of the first row of each lane that has one, and its length.
pub(crate) static LANES: Statement<'_> = Statement {
    text: "
    SELECT n - 1, number, due, length
    FROM unnest($1, $2, $3, $4, $5) WITH ORDINALITY wanted (kind, key, lane, lowest, size, n),
    LATERAL (
        SELECT number, due, count(*) OVER () length FROM (
            SELECT number, due FROM {schema}.noex_message
            WHERE (kind, key, lane) = (wanted.kind, wanted.key, wanted.lane) AND number >= lowest
            ORDER BY number LIMIT size
        ) front ORDER BY number LIMIT 1
    ) found WHERE {guard}",
    types: &[
        Type::TEXT_ARRAY,
        Type::BYTEA_ARRAY,
        Type::BYTEA_ARRAY,
        Type::INT8_ARRAY,
        Type::INT8_ARRAY,
    ],
};

/// Returns the first rows in each range of lanes.
pub(crate) static RANGES: Statement<'_> = Statement {
    text: first_answers!(
        "lane, number, due, since, failures, error, data, n - 1",
        "FROM unnest($1, $2, $3, $4, $5) WITH ORDINALITY
            wanted (kind, key, lowest, beyond, size, n),
        LATERAL (
            SELECT * FROM {schema}.noex_message
            WHERE (kind, key) = (wanted.kind, wanted.key) AND lane >= lowest AND lane < beyond
            ORDER BY lane, number LIMIT size
        ) found WHERE {guard}"
    ),
    types: &[
        Type::TEXT_ARRAY,
        Type::BYTEA_ARRAY,
        Type::BYTEA_ARRAY,
        Type::BYTEA_ARRAY,
        Type::INT8_ARRAY,
    ],
};

/// Lists the messages of kind `$1` after the key, lane and number `$2` to `$4`. It reads a stretch of
/// the rows that are `$indexed`, and returns those that are `$wanted`, and the last one.
macro_rules! list {
    ($indexed:literal, $wanted:expr) => {
        Statement {
            text: concat!(
                "SELECT lane, number, due, since, failures, error, data, slot, key, is_last FROM ",
                page!(
                    "data",
                    "SELECT * FROM ",
                    stretch!(
                        "SELECT * FROM {schema}.noex_message
                        WHERE kind = $1 AND (key, lane, number) > ($2, $3, $4) AND ",
                        $indexed,
                        " ORDER BY key, lane, number"
                    ),
                    " stretch WHERE is_last OR ",
                    $wanted,
                    " LIMIT 256"
                ),
                " found WHERE {guard}"
            ),
            types: &[Type::TEXT, Type::BYTEA, Type::BYTEA, Type::INT8],
        }
    };
}

pub(crate) static LIST: Statement<'_> = list!("true", "true");
pub(crate) static LIST_PARKED: Statement<'_> = list!("failures > 0", is_parked!());

/// Changes the messages with the kinds, keys, lanes and numbers `$1` to `$4`, if they meet the
/// `$condition`. It waits for no commit, so it can't deadlock with one.
macro_rules! settle {
    ($change:expr, $condition:expr) => {
        Statement {
            text: concat!(
                $change,
                " WHERE ctid = ANY (ARRAY(
                    SELECT (
                        SELECT ctid FROM {schema}.noex_message
                        WHERE (kind, key, lane) = (r.kind, r.key, r.lane)
                            AND number BETWEEN r.number AND r.number AND ",
                $condition,
                " ORDER BY number FOR UPDATE SKIP LOCKED
                    ) FROM unnest($1, $2, $3, $4) r (kind, key, lane, number)
                )) AND {guard} RETURNING 1"
            ),
            types: &[
                Type::TEXT_ARRAY,
                Type::BYTEA_ARRAY,
                Type::BYTEA_ARRAY,
                Type::INT8_ARRAY,
            ],
        }
    };
}

pub(crate) static PARK: Statement<'_> = settle!(
    concat!(
        "UPDATE {schema}.noex_message SET due = ",
        stored!(due_parked),
        ", failures = greatest(failures, 1)"
    ),
    concat!("due <> ", stored!(due_parked))
);
pub(crate) static RETRY: Statement<'_> = settle!(
    concat!(
        "UPDATE {schema}.noex_message SET failures = (error IS NOT NULL)::int,
        due = CASE WHEN error IS NOT NULL THEN ",
        stored!(due_retried),
        " WHEN number = ",
        stored!(no_number),
        " THEN greatest(since, ",
        stored!(due_earliest),
        ") ELSE ",
        stored!(due_at_once),
        " END"
    ),
    is_parked!()
);
pub(crate) static HASTEN: Statement<'_> = settle!(
    concat!(
        "UPDATE {schema}.noex_message SET due = ",
        stored!(due_hastened)
    ),
    concat!(
        "due > ",
        stored!(last_filed),
        " AND failures > 0 AND due <> ",
        stored!(due_running),
        " AND due < ",
        stored!(due_parked)
    )
);
pub(crate) static DISCARD: Statement<'_> =
    settle!("DELETE FROM {schema}.noex_message", is_parked!());
pub(crate) static GIVE_UP: Statement<'_> = settle!(
    concat!(
        "UPDATE {schema}.noex_message SET failures = 0, data = '', error = '",
        stored!(given_up),
        "', due = ",
        stored!(due_earliest),
        ", lane = set_byte(lane, 1, CASE get_byte(lane, 1) WHEN ",
        stored!(stage_again),
        " THEN ",
        stored!(stage_running),
        " ELSE ",
        stored!(stage_again),
        " END)"
    ),
    is_parked!()
);

/// The `trim` of the log `wanted`, and the `lowest` and the `highest` number above it. `start` is the
/// trim, or the number of the remnant if that is higher and the log is empty.
macro_rules! log_bounds {
    () => {
        "LATERAL (
            SELECT coalesce((
                SELECT first FROM {schema}.noex_trim
                WHERE kind = wanted.kind AND key BETWEEN wanted.key AND wanted.key ORDER BY key
            ), 1) AS trim OFFSET 0
        ) trimmed, LATERAL (
            SELECT (
                SELECT number FROM {schema}.noex_log
                WHERE (kind, key) = (wanted.kind, wanted.key) AND number >= trim
                ORDER BY number LIMIT 1
            ) lowest, (
                SELECT number FROM {schema}.noex_log
                WHERE (kind, key) = (wanted.kind, wanted.key) AND number >= trim
                ORDER BY number DESC LIMIT 1
            ) highest OFFSET 0
        ) bounds, LATERAL (
            SELECT greatest(trim, CASE WHEN highest IS NULL THEN (
                SELECT first FROM {schema}.noex_trim
                WHERE kind = wanted.kind AND key BETWEEN wanted.remnant AND wanted.remnant
                ORDER BY key
            ) END) AS start
        ) begun"
    };
}

/// Reads pages of logs, after or before the numbers `$3`, as `$4` says. `$6` are the keys of their
/// remnants. Each row has the bounds of its log. A page without entries has one row too.
pub(crate) static ENTRIES: Statement<'_> = Statement {
    text: first_answers!(
        "n - 1, start, lowest, highest, found.number, data",
        "FROM unnest($1, $2, $3, $4, $5, $6) WITH ORDINALITY
            wanted (kind, key, edge, is_after, size, remnant, n), ",
        log_bounds!(),
        " LEFT JOIN LATERAL ",
        page!(
            "data",
            "(SELECT number, data FROM {schema}.noex_log
                WHERE is_after AND (kind, key) = (wanted.kind, wanted.key)
                    AND number > greatest(edge, trim - 1)
                ORDER BY number LIMIT size)
            UNION ALL
            (SELECT number, data FROM {schema}.noex_log
                WHERE NOT is_after AND (kind, key) = (wanted.kind, wanted.key)
                    AND number >= trim AND number < edge
                ORDER BY number DESC LIMIT size)"
        ),
        " found ON true WHERE {replicated}"
    ),
    types: &[
        Type::TEXT_ARRAY,
        Type::BYTEA_ARRAY,
        Type::INT8_ARRAY,
        Type::BOOL_ARRAY,
        Type::INT8_ARRAY,
        Type::BYTEA_ARRAY,
    ],
};

/// The digest of the view `wanted`.
macro_rules! view_digest {
    () => {
        "LATERAL (
            SELECT digest FROM {schema}.noex_view
            WHERE kind = wanted.kind AND key BETWEEN wanted.key AND wanted.key ORDER BY key LIMIT 1
        ) found"
    };
}

pub(crate) static VIEW_DIGESTS: Statement<'_> = Statement {
    text: concat!(
        "SELECT n - 1, digest FROM unnest($1, $2) WITH ORDINALITY wanted (kind, key, n), ",
        view_digest!(),
        " WHERE {guard}"
    ),
    types: &[Type::TEXT_ARRAY, Type::BYTEA_ARRAY],
};

/// Reads states, and the bounds of logs, the digests of views and the receipts of starting servers. The
/// first column is the index of the question, and `source` names the table. Each part has the
/// columns of the states.
pub(crate) static STARTS: Statement<'_> = Statement {
    text: concat!(
        "SELECT * FROM (
        SELECT *, 'state' AS source FROM (",
        wanted_states!(),
        ") states
        UNION ALL
        SELECT n - 1, start, lowest, highest, NULL, NULL, NULL, 'log'
        FROM unnest($4, $5, $6) WITH ORDINALITY wanted (kind, key, remnant, n), ",
        log_bounds!(),
        " WHERE remnant IS NOT NULL
        UNION ALL
        SELECT n - 1, digest, NULL, NULL, NULL, NULL, NULL, 'view'
        FROM unnest($4, $5, $7) WITH ORDINALITY wanted (kind, key, has_view, n), ",
        view_digest!(),
        " WHERE has_view
        UNION ALL
        SELECT n - 1, part, digest, expires, reply, NULL, NULL, 'receipt'
        FROM unnest($8, $9, $10) WITH ORDINALITY wanted (kind, key, id, n), ",
        receipts!(),
        ") all_rows WHERE {replicated}"
    ),
    types: &[
        Type::TEXT_ARRAY,
        Type::BYTEA_ARRAY,
        Type::TEXT,
        Type::TEXT_ARRAY,
        Type::BYTEA_ARRAY,
        Type::BYTEA_ARRAY,
        Type::BOOL_ARRAY,
        Type::TEXT_ARRAY,
        Type::BYTEA_ARRAY,
        Type::BYTEA_ARRAY,
    ],
};

pub(crate) static VIEWS: Statement<'_> = Statement {
    text: concat!(
        "SELECT digest, json_text, key FROM ",
        page!(
            "json_text",
            "SELECT key, digest, view::text json_text FROM {schema}.noex_view
            WHERE kind = $1 AND key >= $2 ORDER BY key LIMIT $3"
        ),
        " found WHERE {replicated}"
    ),
    types: &[Type::TEXT, Type::BYTEA, Type::INT8],
};

/// Removes up to `$2` receipts that have expired by `$1`, or 16 MiB of them. Returns whether it has
/// reached a limit.
pub(crate) static PURGE_RECEIPTS: Statement<'_> = Statement {
    text: concat!(
        "WITH expired AS ",
        page!(
            16777216; "reply",
            "SELECT ctid place, reply FROM {schema}.noex_receipt WHERE expires <= $1 AND {guard}
            ORDER BY expires LIMIT $2 FOR UPDATE SKIP LOCKED"
        ),
        ", removed AS (
            DELETE FROM {schema}.noex_receipt WHERE ctid = ANY (ARRAY(SELECT place FROM expired))
        )
        SELECT (count(*) = $2 OR max(bytes) >= 16777216) IS TRUE FROM expired"
    ),
    types: &[Type::INT8, Type::INT8],
};

/// Removes up to `$2` trimmed entries, or 16 MiB of them. Returns whether more may be left.
///
/// A trim with nothing below it goes too, unless it is all that has the next number of a state's
/// log, or is a remnant that an earlier release has copied. The row of a deleted state counts for a
/// day. A trim that stays is looked at again a day after `$1`.
pub(crate) static PURGE_ENTRIES: Statement<'_> = Statement {
    text: concat!(
        "WITH trims AS (
            SELECT ctid place, kind, key, first FROM {schema}.noex_trim
            WHERE purge <= $1 AND {guard} ORDER BY purge LIMIT ($2 + 9) / 10
            FOR UPDATE SKIP LOCKED
        ), trimmed AS ",
        page!(
            16777216; "data",
            "SELECT entry, data FROM trims, LATERAL (
                SELECT ctid entry, data FROM {schema}.noex_log
                WHERE (kind, key) = (trims.kind, trims.key) AND number < first
                ORDER BY number LIMIT $2
            ) below LIMIT $2"
        ),
        ", removed AS (
            DELETE FROM {schema}.noex_log WHERE ctid = ANY (ARRAY(SELECT entry FROM trimmed))
        ), done AS (
            SELECT place, (
                SELECT number FROM {schema}.noex_log
                WHERE (kind, key) = (trims.kind, trims.key) AND number >= first
                ORDER BY number LIMIT 1
            ) IS NULL AND (
                SELECT deleted IS NULL OR deleted > now() - interval '1 day'
                FROM {schema}.noex_state
                WHERE kind = trims.kind AND key BETWEEN trims.key AND trims.key ORDER BY key
            ) IS TRUE OR length(key) = ",
        remnant_layout!(size),
        " AND substr(key, 1, 1) = decode('",
        remnant_layout!(hex_prefix),
        "', 'hex') is_needed
            FROM trims LEFT JOIN LATERAL (
                SELECT ctid entry FROM {schema}.noex_log
                WHERE (kind, key) = (trims.kind, trims.key) AND number < first
                ORDER BY number DESC LIMIT 1
            ) last ON true
            WHERE entry IS NULL OR entry IN (SELECT entry FROM trimmed)
        ), dropped AS (
            DELETE FROM {schema}.noex_trim
            WHERE ctid = ANY (ARRAY(SELECT place FROM done WHERE NOT is_needed))
        ), kept AS (
            UPDATE {schema}.noex_trim SET purge = least($1, 9223372036768375807) + 86400000
            WHERE ctid = ANY (ARRAY(SELECT place FROM done WHERE is_needed))
        )
        SELECT count(*) = ($2 + 9) / 10 OR count(*) > (SELECT count(*) FROM done) FROM trims"
    ),
    types: &[Type::INT8, Type::INT8],
};

/// Reads the page of a table that follows the kind `$1`, the key `$2`, the bytes `$3` and the number
/// `$4`.
macro_rules! export {
    ($value:literal, $rows:literal) => {
        Statement {
            text: concat!(
                "SELECT * FROM ",
                page!($value, $rows, " LIMIT 256"),
                " found WHERE {replicated}"
            ),
            types: &[Type::TEXT, Type::BYTEA, Type::BYTEA, Type::INT8],
        }
    };
}

pub(crate) static EXPORT_RECEIPTS: Statement<'_> = export!(
    "reply",
    "SELECT part, digest, expires, reply, kind, key, id FROM {schema}.noex_receipt
    WHERE (kind, key, id, part) > ($1, $2, $3, $4) ORDER BY kind, key, id, part"
);

pub(crate) static EXPORT_MESSAGES: Statement<'_> = export!(
    "data",
    "SELECT lane, number, due, since, failures, error, data, slot, kind, key
    FROM {schema}.noex_message
    WHERE (kind, key, lane, number) > ($1, $2, $3, $4) ORDER BY kind, key, lane, number"
);

pub(crate) static EXPORT_TRIMS: Statement<'_> = export!(
    "''::bytea",
    "SELECT first, kind, key FROM {schema}.noex_trim
    WHERE (kind, key) >= ($1, $2) AND (kind, key, 0) > ($1, $2, $4) ORDER BY kind, key"
);

/// Includes the trimmed entries, whose `number` is below `first`.
pub(crate) static EXPORT_ENTRIES: Statement<'_> = export!(
    "data",
    "SELECT number, data, kind, key,
        (SELECT (SELECT appended FROM (SELECT e.*) stored) FROM (SELECT NULL::bigint appended) absent),
        coalesce((
            SELECT first FROM {schema}.noex_trim
            WHERE kind = e.kind AND key BETWEEN e.key AND e.key ORDER BY key
        ), 0) AS first
    FROM {schema}.noex_log e WHERE (kind, key, number) > ($1, $2, $4) ORDER BY kind, key, number"
);

pub(crate) static EXPORT_VIEWS: Statement<'_> = export!(
    "json_text",
    "SELECT digest, view::text json_text, kind, key FROM {schema}.noex_view
    WHERE (kind, key) >= ($1, $2) AND (kind, key, 0) > ($1, $2, $4) ORDER BY kind, key"
);

/// Stores auxiliary rows without states, under lease `$1`.
pub(crate) static IMPORT: Frame = Frame {
    head: "
    WITH gate AS (
        SELECT '{}'::bigint[] skipped FROM {schema}.noex_lease WHERE id = $1 AND {guard}
        FOR KEY SHARE
    )",
    tail: " SELECT skipped FROM gate",
    types: &[Type::INT8, Type::INT8],
};

/// Also makes the numbers of later messages higher than `$2`. Only this needs rights on the sequence.
pub(crate) static IMPORT_MESSAGES: Frame = Frame {
    head: IMPORT.head,
    tail: "
    SELECT skipped, (SELECT setval(tableoid, greatest(last_value, $2)) FROM {schema}.noex_number)
    FROM gate",
    types: IMPORT.types,
};

macro_rules! clear {
    ($($table:literal: $value:literal),+) => {
        concat!(
            "WITH own AS (
                SELECT FROM {schema}.noex_lease WHERE id = $1 AND {guard} FOR KEY SHARE
            )",
            $(
                ", ", $table, "s AS (
                    DELETE FROM {schema}.noex_", $table, " WHERE ctid = ANY (ARRAY(
                        SELECT place FROM ",
                page!(
                    16777216; "stored",
                    "SELECT ctid place, ", $value, " AS stored FROM {schema}.noex_", $table,
                    " WHERE EXISTS (TABLE own) ORDER BY kind, key LIMIT 1000"
                ),
                " found
                    )) RETURNING 1
                )",
            )+
            " SELECT false", $(" OR EXISTS (TABLE ", $table, "s)",)+ " FROM own"
        )
    };
}

/// Removes some rows of each table under lease `$1`. Returns whether there were any, or no row if the
/// lease no longer exists.
pub(crate) static CLEAR: Statement<'_> = Statement {
    text: clear!("receipt": "reply", "message": "data", "log": "data", "trim": "''::bytea", "view": "''::bytea"),
    types: &[Type::INT8],
};
