//! The SQL statements. Each runs as its own transaction, so that a frozen node holds no locks.
//!
//! A lookup of one row has `BETWEEN` and `ORDER BY` for the last column of the primary key, so only that
//! index fits. With `=`, a user's index on `(kind, …)` looks as good while the table is small.

use tokio_postgres::types::Type;

use super::standby_wait::StandbyWait;
use super::stretch::stretch;
use crate::postgres::formats::layouts::patch_layout;

/// A statement, with the types of its parameters. Its text can contain these placeholders:
///
/// - `{schema}`: the database schema of the tables.
/// - `{guard}`: a true condition, which sets up the transaction if there is a pooler, and fails
///   the statement if it would change the wrong rows.
/// - `{replicated}`: the guard, and the condition of a [`StandbyWait`].
///
/// The server evaluates both conditions once, even if there are no rows.
#[derive(Debug)]
pub(crate) struct Statement<'a> {
    pub(crate) text: &'a str,
    pub(crate) types: &'a [Type],
}

/// The beginning and the end of a statement that writes states. The parts that write auxiliary rows go
/// in between.
///
/// The head defines `gate`. It has no row if the lease can't be used. Otherwise, `skipped` has the
/// positions of the states that were not written, counted from 1.
#[derive(Debug)]
pub(crate) struct Frame {
    pub(crate) head: &'static str,
    pub(crate) tail: &'static str,
    pub(crate) types: &'static [Type],
}

impl Statement<'_> {
    /// Returns `true` if the statement writes views, and so evaluates the application's indexes.
    pub(crate) fn runs_foreign_code(&self) -> bool {
        self.text.contains("INSERT INTO {schema}.noex_view")
    }

    pub(crate) fn text(&self, namespace: &str, guard: &str, wait: StandbyWait) -> String {
        self.text
            .replace("{replicated}", wait.condition())
            .replace("{guard}", guard)
            .replace("{schema}", namespace)
    }
}

/// The rights that a node needs. Those on the sequence are for the target of a copy.
pub(crate) const GRANTS: [&str; 2] = [
    "GRANT SELECT, INSERT, UPDATE, DELETE ON noex_store, noex_lease, noex_state, noex_receipt, \
     noex_message, noex_log, noex_trim, noex_view TO",
    "GRANT SELECT, UPDATE ON SEQUENCE noex_number TO",
];

/// [`SERVER`] as a literal.
macro_rules! server {
    () => {
        "(extract(epoch FROM pg_postmaster_start_time()) * 1e6)::bigint"
    };
}
pub(crate) use server;

/// Identifies a server, by the time at which it started. A primary and a former primary have the
/// same store id.
pub(crate) const SERVER: &str = server!();

/// Returns a row if a request of this application has been waiting for the standby for most of the
/// shortest time-out.
pub(crate) const STALLED: &str = "
    SELECT FROM pg_stat_activity
    WHERE wait_event = 'SyncRep' AND query_start < now() - interval '1.5 s'
        AND usename = session_user AND application_name = current_setting('application_name')
    LIMIT 1";

/// Returns the database, and the quoted name of the database schema with the tables, if the
/// `search_path` has one.
pub(crate) const LOCATION: &str = "
    SELECT current_database()::text,
        (SELECT relnamespace::regnamespace::text FROM pg_class
         WHERE oid = to_regclass('noex_store'))";

/// Lists the database schemas with a store that the `search_path` names for the user `$1`, but
/// leaves out because that user may not use them.
pub(crate) const LOCKED_SCHEMAS: &str = r#"
    SELECT relnamespace::regnamespace::text
    FROM pg_class, unnest(string_to_array(current_setting('search_path'), ',')) entry
    WHERE relname = 'noex_store' AND NOT has_schema_privilege(relnamespace, 'USAGE')
        AND btrim(relnamespace::regnamespace::text, '"') = replace(btrim(entry, ' "'), '$user', $1)"#;

/// Returns the id and the schema. The first schema does not have the last two columns.
pub(crate) static STORE: Statement<'_> = Statement {
    text: "
    SELECT id, (to_jsonb(s) ->> 'version')::bigint, (to_jsonb(s) ->> 'revision')::bigint
    FROM {schema}.noex_store s",
    types: &[],
};

/// Succeeds only on a server that can commit.
pub(crate) static CONFIRM: Statement<'_> = Statement {
    text: "SELECT WHERE {replicated}",
    types: &[],
};

/// Creates lease `$1`, and returns the first four columns of [`RENEW`]. Its `beat` tells it from the
/// leases of releases that can't read patches, which begin at 0.
pub(crate) static BEGIN_LEASE: Statement<'_> = Statement {
    text: "
    INSERT INTO {schema}.noex_lease SELECT $1, 1000000000000 WHERE {guard}
    RETURNING id, beat, (extract(epoch FROM clock_timestamp()) * 1e6)::bigint, ctid::text",
    types: &[Type::INT8],
};

pub(crate) static END_LEASE: Statement<'_> = Statement {
    text: "DELETE FROM {schema}.noex_lease WHERE id = $1 AND {guard} RETURNING id",
    types: &[Type::INT8],
};

/// Renews lease `$1`, deletes the expired leases `$2`, and returns all remaining leases. An expired
/// lease is kept if it was renewed in the meantime, or is locked by a running write. Returns no
/// rows unless lease `$1` exists with at least the count `$4`. Each row ends with the time, in
/// microseconds since 1970, the `ctid`, and for lease `$1` the name of the database.
pub(crate) static RENEW: Statement<'_> = Statement {
    text: "
    WITH own AS (
        UPDATE {schema}.noex_lease SET beat = beat + 1 WHERE id = $1 AND beat >= $4 AND {guard}
        RETURNING id, beat, ctid::text place
    ), removed AS (
        DELETE FROM {schema}.noex_lease WHERE EXISTS (SELECT FROM own) AND id IN (
            SELECT id FROM {schema}.noex_lease
            JOIN unnest($2::bigint[], $3::bigint[]) expired (id, beat) USING (id, beat)
            WHERE id <> $1 FOR UPDATE OF noex_lease SKIP LOCKED
        ) RETURNING id
    ), clock AS (
        SELECT (extract(epoch FROM clock_timestamp()) * 1e6)::bigint micros FROM own
    )
    SELECT id, beat, (TABLE clock), place, current_database()::text FROM own UNION ALL
    SELECT id, beat, (TABLE clock), ctid::text, NULL FROM {schema}.noex_lease
    WHERE EXISTS (SELECT FROM own) AND id <> $1 AND id NOT IN (SELECT id FROM removed)",
    types: &[Type::INT8, Type::INT8_ARRAY, Type::INT8_ARRAY, Type::INT8],
};

/// The types of the parameters of a [`Fence`](crate::postgres::writing::history::Fence), and then these.
macro_rules! fenced {
    ($($other:expr),* $(,)?) => {
        &[
            Type::INT8,
            Type::INT8,
            Type::TEXT,
            Type::TEXT_ARRAY,
            Type::BYTEA_ARRAY,
            Type::INT8_ARRAY,
            $($other),*
        ]
    };
}

/// The condition that each witness of the fence is stored, or has a successor.
macro_rules! has_witnesses {
    () => {
        "NOT EXISTS (
            SELECT FROM unnest($4, $5, $6) witness (kind, key, version) WHERE (
                SELECT (version, lease = $1) >= (witness.version, true) FROM {schema}.noex_state
                WHERE kind = witness.kind AND key BETWEEN witness.key AND witness.key ORDER BY key
            ) IS NOT TRUE
        )"
    };
}

/// Locks the lease, and defines `own`, which has its id if the fence holds.
macro_rules! own {
    () => {
        concat!(
            "
    WITH own AS (
        SELECT $1 id WHERE {guard} AND coalesce(
            (SELECT beat FROM {schema}.noex_lease WHERE ctid = $3::tid AND id = $1 FOR KEY SHARE),
            (SELECT beat FROM {schema}.noex_lease WHERE id = $1 FOR KEY SHARE)
        ) >= $2 AND ",
            has_witnesses!(),
            "
    )"
        )
    };
}

/// Returns whether the store has all that the fence requires, or no row if it lacks the lease.
pub(crate) static CHECK: Statement<'_> = Statement {
    text: concat!(
        "SELECT beat >= $2 AND ",
        has_witnesses!(),
        " FROM {schema}.noex_lease WHERE id = $1 AND {replicated}"
    ),
    types: fenced![],
};

/// Returns a row for each [`Trace`](crate::postgres::writing::history::Trace) of lease `$1` that is not stored and has
/// no successor, unless [`PURGE`] may have removed it.
pub(crate) static LOST_TRACES: Statement<'_> = Statement {
    text: "
    SELECT FROM unnest($2, $3, $4, $5) trace (kind, key, version, micros)
    WHERE to_timestamp(micros / 1e6) > now() - interval '1 day' AND (
        SELECT (version, lease = $1) >= (trace.version, true) FROM {schema}.noex_state
        WHERE kind = trace.kind AND key BETWEEN trace.key AND trace.key ORDER BY key
    ) IS NOT TRUE AND {replicated}",
    types: &[
        Type::INT8,
        Type::TEXT_ARRAY,
        Type::BYTEA_ARRAY,
        Type::INT8_ARRAY,
        Type::INT8_ARRAY,
    ],
};

/// Writes a batch of states behind a [`Fence`](crate::postgres::writing::history::Fence). Returns an array with the indexes of the refused
/// states in the batch, or no row if the fence does not hold.
pub(crate) static WRITE: Statement<'_> = Statement {
    text: concat!(
        own!(),
        ", written AS (
        INSERT INTO {schema}.noex_state AS stored
            (kind, key, version, format, due, data, lease, deleted)
        SELECT batch.*, own.id, CASE WHEN data IS NULL THEN now() END
        FROM own,
            unnest($7::text[], $8::bytea[], $9::bigint[], $10::bigint[], $11::bigint[], $12::bytea[])
            batch (kind, key, version, format, due, data)
        ON CONFLICT (kind, key) DO UPDATE
        SET version = excluded.version, format = excluded.format, due = excluded.due,
            data = excluded.data, lease = excluded.lease, deleted = excluded.deleted
        WHERE stored.version = excluded.version - 1
            OR stored.lease = excluded.lease AND stored.version <= excluded.version
        RETURNING kind, key
    )
    SELECT ARRAY(
        SELECT number - 1 FROM unnest($7, $8) WITH ORDINALITY batch (kind, key, number)
        WHERE (SELECT count(*) FROM written) < cardinality($7)
            AND (kind, key) NOT IN (SELECT kind, key FROM written)
    ) FROM own"
    ),
    types: fenced![
        Type::TEXT_ARRAY,
        Type::BYTEA_ARRAY,
        Type::INT8_ARRAY,
        Type::INT8_ARRAY,
        Type::INT8_ARRAY,
        Type::BYTEA_ARRAY,
    ],
};

/// A [`COMMIT`] that also writes the `$column` of states, from the `$parameter`.
macro_rules! commit {
    ($column:literal, $parameter:literal, $set:expr, $check:literal, [$($type:expr)?]) => {
        Frame {
            head: concat!(
                own!(),
                ", batch AS NOT MATERIALIZED (
        SELECT * FROM unnest($7, $8, $9, $13) WITH ORDINALITY batch (kind, key, version, is_plain, n)
    ), written AS (
        INSERT INTO {schema}.noex_state AS stored
            (kind, key, version, format, due, data", $column, ", lease, deleted)
        SELECT new.*, own.id, CASE WHEN data IS NULL THEN now() END
        FROM own, unnest($7, $8, $9, $10, $11, $12", $parameter, ")
            new (kind, key, version, format, due, data)
        ON CONFLICT (kind, key) DO UPDATE
        SET version = excluded.version, format = excluded.format, due = excluded.due,
            data = excluded.data, lease = excluded.lease, deleted = excluded.deleted", $set, "
        WHERE stored.version = excluded.version - 1
            OR stored.lease = excluded.lease AND stored.version <= excluded.version
                AND (stored.kind, stored.key) IN (SELECT kind, key FROM batch WHERE is_plain)
        RETURNING kind, key", $check, "
    ), rest AS (
        SELECT * FROM batch WHERE (SELECT count(*) FROM written) < cardinality($7)
            AND (kind, key) NOT IN (SELECT kind, key FROM written)
    ), repeated AS (
        INSERT INTO {schema}.noex_state AS stored (kind, key, version, format, lease)
        SELECT kind, key, version, 0, own.id FROM own, rest
        ON CONFLICT (kind, key) DO UPDATE SET lease = stored.lease
        WHERE (stored.lease, stored.version) = (excluded.lease, excluded.version)
        RETURNING kind, key
    ), gate AS (
        SELECT ARRAY(SELECT n FROM rest) skipped FROM own
    )"
            ),
            tail: "
    SELECT ARRAY(SELECT n - 1 FROM rest WHERE (kind, key) NOT IN (TABLE repeated)) FROM own",
            types: fenced![
                Type::TEXT_ARRAY,
                Type::BYTEA_ARRAY,
                Type::INT8_ARRAY,
                Type::INT8_ARRAY,
                Type::INT8_ARRAY,
                Type::BYTEA_ARRAY,
                Type::BOOL_ARRAY,
                $($type)?
            ],
        }
    };
}

/// Like [`WRITE`], for a batch with auxiliary rows. `$13` says which commits have none.
///
/// The snapshot of the statement may lack a copy of the batch that is committing right now. So only
/// `ON CONFLICT`, which sees the latest version, decides which commits are written or repeated.
/// `gate` locks all states, in the order of their keys, before any auxiliary row is touched.
pub(crate) static COMMIT: Frame = commit!("", "", "", "", []);

/// The error of a write whose patch lacks its base or finds patches turned off. It is also the name
/// of the constraint that refuses a whole state beside a base.
pub(crate) const PATCH_CONFLICT: &str = "noex_patch";

/// Like [`COMMIT`], for a store that has the column `base`. `$14` has `NULL` for a whole state. For
/// a [patch](crate::postgres::formats::patch), it has the new base, or no bytes if the row must have the base already.
pub(crate) static COMMIT_WITH_BASES: Frame = commit!(
    ", base",
    ", $14",
    concat!(
        ", base = CASE
        WHEN excluded.base = '' AND stored.base IS NOT NULL
            AND substr(stored.data, ",
        patch_layout!(base_digest_at),
        ", ",
        patch_layout!(digest_size),
        ") = substr(excluded.data, ",
        patch_layout!(base_digest_at),
        ", ",
        patch_layout!(digest_size),
        ")
        THEN stored.base ELSE excluded.base END"
    ),
    ", (CASE WHEN base IS NULL OR base <> '' AND (SELECT patches FROM {schema}.noex_store)
        THEN 'true' ELSE 'noex_patch' END)::boolean",
    [Type::BYTEA_ARRAY]
);

/// A [`REPLACE`] that also does `$set`.
macro_rules! replace {
    ($set:literal) => {
        Frame {
            head: concat!(
                own!(),
                ", locked AS (
        SELECT batch.*, place
        FROM own, unnest($7, $8, $9, $10, $11, $12, $13, $14, $15, $16) WITH ORDINALITY
            batch (kind, key, old_version, old_format, old_data, version, format, due, data,
                old_head, number),
            LATERAL (
                SELECT ctid place FROM {schema}.noex_state s
                WHERE s.kind = batch.kind AND s.key BETWEEN batch.key AND batch.key
                    AND (s.version, s.format) = (old_version, old_format)
                    AND (s.data = old_data OR substr(s.data, 1, ", patch_layout!(head_size), ") = old_head)
                ORDER BY s.key LIMIT 1 FOR UPDATE SKIP LOCKED
            ) found
    ), replaced AS (
        UPDATE {schema}.noex_state stored
        SET version = locked.version, format = locked.format, due = locked.due, data = locked.data,
            lease = CASE WHEN locked.version = old_version THEN stored.lease ELSE 0 END,
            deleted = CASE WHEN locked.data IS NULL THEN now() END", $set, "
        FROM locked WHERE stored.ctid = place
        RETURNING number
    ), gate AS (
        SELECT ARRAY(
            SELECT number FROM generate_series(1, cardinality($7)::bigint) number
            WHERE number NOT IN (SELECT number FROM replaced)
        ) skipped FROM own
    )"
            ),
            tail: " SELECT ARRAY(SELECT unnest(skipped) - 1) FROM gate",
            types: fenced![
                Type::TEXT_ARRAY,
                Type::BYTEA_ARRAY,
                Type::INT8_ARRAY,
                Type::INT8_ARRAY,
                Type::BYTEA_ARRAY,
                Type::INT8_ARRAY,
                Type::INT8_ARRAY,
                Type::INT8_ARRAY,
                Type::BYTEA_ARRAY,
                Type::BYTEA_ARRAY,
            ],
        }
    };
}

/// Replaces the states that are still as they were read, behind a fence. Returns the same as
/// [`WRITE`]. It waits for no state, so it can't deadlock with the batch of another node. `$16` has
/// the beginning of a patch for each old state.
pub(crate) static REPLACE: Frame = replace!("");

/// Like [`REPLACE`], for a store that has the column `base`.
pub(crate) static REPLACE_WITH_BASES: Frame = replace!(", base = NULL");

/// The base of the row `s`. If the table lacks this column, the name refers to that of `absent`.
macro_rules! base {
    () => {
        "(SELECT (SELECT base FROM (SELECT s.*) stored) FROM (SELECT NULL::bytea base) absent)"
    };
}
pub(crate) use base;

/// The beginning of a statement that lists states. A patch has the size of its state.
macro_rules! list_states {
    () => {
        concat!(
            "
    SELECT key, version, format, due, CASE WHEN ",
            base!(),
            " IS NULL THEN octet_length(data)
        ELSE ('x' || encode(substr(data, ",
            patch_layout!(state_size_at),
            ", ",
            patch_layout!(state_size_size),
            "), 'hex'))::bit(32)::bigint END size
    FROM {schema}.noex_state s"
        )
    };
}

/// Reads the states with the kinds `$1` and the keys `$2`. `LIMIT 1` keeps the query planner from
/// turning the lookups into a join that scans the whole index. `$3` is where the reader's lease may be.
macro_rules! wanted_states {
    () => {
        concat!(
            "
    SELECT number - 1, version, format, due, data, coalesce(
        (SELECT id FROM {schema}.noex_lease WHERE ctid = $3::tid AND id = lease),
        (SELECT id FROM {schema}.noex_lease WHERE id = lease)
    ), ",
            $crate::postgres::statements::sql::base!(),
            " base
    FROM unnest($1::text[], $2::bytea[]) WITH ORDINALITY wanted (kind, key, number),
    LATERAL (
        SELECT * FROM {schema}.noex_state
        WHERE kind = wanted.kind AND key BETWEEN wanted.key AND wanted.key ORDER BY key LIMIT 1
    ) s"
        )
    };
}
pub(crate) use wanted_states;

pub(crate) static READ: Statement<'_> = Statement {
    text: concat!(wanted_states!(), " WHERE {replicated}"),
    types: &[Type::TEXT_ARRAY, Type::BYTEA_ARRAY, Type::TEXT],
};

/// Lists up to `$3` states in the stretch from the key `$2` on. The last row of the stretch is listed
/// even if it is a tombstone, which has no size.
pub(crate) static STATES: Statement<'_> = Statement {
    text: concat!(
        "SELECT * FROM ",
        stretch!(
            list_states!(),
            " WHERE kind = $1 AND key >= $2 ORDER BY key"
        ),
        " stretch WHERE (size IS NOT NULL OR is_last) AND {replicated} LIMIT $3"
    ),
    types: &[Type::TEXT, Type::BYTEA, Type::INT8],
};

pub(crate) static ALARMS: Statement<'_> = Statement {
    text: concat!(
        list_states!(),
        "
    WHERE kind = $1 AND (due, key) >= ($4, $2) AND due <= $5 AND data IS NOT NULL AND {replicated}
    ORDER BY due, key LIMIT $3"
    ),
    types: &[Type::TEXT, Type::BYTEA, Type::INT8, Type::INT8, Type::INT8],
};

/// Lists the distinct kinds, with one index lookup per kind instead of a full scan.
pub(crate) static KINDS: Statement<'_> = Statement {
    text: "
    WITH RECURSIVE kinds (kind) AS (
        (SELECT kind FROM {schema}.noex_state ORDER BY kind LIMIT 1) UNION ALL
        SELECT (SELECT kind FROM {schema}.noex_state WHERE kind > kinds.kind ORDER BY kind LIMIT 1)
        FROM kinds WHERE kind IS NOT NULL
    )
    SELECT kind FROM kinds WHERE kind IS NOT NULL AND {replicated} ORDER BY kind",
    types: &[],
};

/// Removes up to `$1` rows of states that were deleted more than a day ago.
pub(crate) static PURGE: Statement<'_> = Statement {
    text: "
    DELETE FROM {schema}.noex_state WHERE {guard} AND ctid = ANY (ARRAY(
        SELECT ctid FROM {schema}.noex_state WHERE deleted < now() - interval '1 day'
        ORDER BY deleted LIMIT $1 FOR UPDATE SKIP LOCKED
    )) RETURNING 1",
    types: &[Type::INT8],
};

/// Lists the other transactions that have locked a table of the store in the database schema `$1`.
/// Each row has an id of the transaction, and a description of its client.
pub(crate) const TRANSACTIONS: &str = "
    SELECT DISTINCT virtualtransaction, CASE WHEN pid IS NULL THEN 'one in pg_prepared_xacts'
        ELSE format('pid %s (user %I, application %I)',
            pid, coalesce(usename, ''), coalesce(application_name, '')) END
    FROM pg_locks JOIN pg_class ON pg_class.oid = relation LEFT JOIN pg_stat_activity USING (pid)
    WHERE granted AND pid IS DISTINCT FROM pg_backend_pid()
        AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
        AND relnamespace = $1::regnamespace AND relname ^@ 'noex_'";
