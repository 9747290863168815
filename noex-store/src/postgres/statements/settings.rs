//! The settings of the server that noex relies on, and how it sets or checks them.
//!
//! A direct connection sets them once, for its session. Behind a pooler, the session belongs to
//! other clients too, so each statement sets them for its own transaction.

use tokio_postgres::error::{DbError, SqlState};

/// The settings that make a commit durable, each with an expression for its value.
const DURABLE: [(&str, &str); 2] = [
    (
        "synchronous_commit",
        "CASE current_setting('synchronous_commit') WHEN 'remote_apply' THEN 'remote_apply' \
         ELSE 'on' END",
    ),
    // A warning is the only sign of a cancelled wait for the standby.
    ("client_min_messages", "'warning'"),
];

const SESSION: &str = "
    SET default_transaction_isolation = 'read committed';
    SET statement_timeout = '5s';
    -- Older servers don't have all of these.
    SELECT set_config(name, '0', false)
    FROM unnest(
        '{lock_timeout, idle_session_timeout, transaction_timeout, enable_incremental_sort}'::text[]
    ) name
    WHERE current_setting(name, true) IS NOT NULL;
    -- The server closes the connections of a lost machine.
    SET tcp_keepalives_idle = 5;
    SET tcp_keepalives_interval = 1;
    SET tcp_keepalives_count = 5;
    -- Each statement is planned once, and uses an index even if the table is still empty then.
    SET plan_cache_mode = force_generic_plan;
    SET enable_indexscan = on;
    SET enable_seqscan = off;
    SET enable_bitmapscan = off;
    SET enable_sort = off;
    SET jit = off";

/// Set and reset the time limit for a large commit, which can't be divided.
pub(crate) const LONG_TIMEOUT: &str = "SET statement_timeout = '60s'";
pub(crate) const USUAL_TIMEOUT: &str = "SET statement_timeout = '5s'";

/// How long a statement for states waits for a lock. Those after it on its connection wait too.
pub(crate) const LOCK_TIMEOUT: &str = "50ms";

/// How long the other statements wait for a lock behind a pooler.
pub(crate) const LONG_LOCK_TIMEOUT: &str = "5s";

/// Applies only to the current transaction. Unlike `SET TRANSACTION`, it needs no `BEGIN`.
pub(crate) const ISOLATION: &str = "SET transaction_isolation = 'read committed'";

/// Lists what no client can set, and makes the server lose commits in a crash. `$1` is the quoted
/// name of the database schema. The storage of Neon and of Aurora does not depend on the two settings.
pub(crate) const HAZARDS: &str = "
    SELECT name || ' is off' FROM unnest('{fsync, full_page_writes}'::text[]) name
    WHERE current_setting(name) = 'off'
        AND current_setting('synchronous_standby_names') <> 'walproposer'
        AND to_regprocedure('aurora_version()') IS NULL
    UNION ALL
    SELECT relname::text || ' is unlogged' FROM pg_class
    WHERE relname IN ('noex_store', 'noex_lease', 'noex_state', 'noex_receipt', 'noex_message',
            'noex_log', 'noex_trim', 'noex_view')
        AND relpersistence = 'u' AND relnamespace::regnamespace::text = $1";

/// Returns the encoding of the database, unless it is `$1` or stores any bytes.
pub(crate) const OTHER_ENCODING: &str = "
    SELECT name FROM current_setting('server_encoding') name WHERE name NOT IN ($1, 'SQL_ASCII')";

/// Returns the statements that set up the session of a direct connection.
pub(crate) fn for_session() -> String {
    format!("SELECT {}; {SESSION}", durable("false"))
}

/// Returns the first statements of a script.
pub(crate) fn for_script() -> String {
    format!(
        "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL statement_timeout = '5s'; \
         SELECT {};",
        durable("true")
    )
}

/// Returns what precedes a statement for states or auxiliary rows behind a pooler. A statement locks
/// its tables and is planned before it can change a setting. The server ends the transaction if this
/// node freezes before it has sent the `COMMIT`.
///
/// The estimated cost of a scan is so high that the server would compile it each time, which can
/// take seconds. And with outdated statistics, it would sort all rows of a kind to find the first ones.
pub(crate) fn for_transaction(lock_timeout: &str) -> String {
    format!(
        "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = '{lock_timeout}'; \
         SET LOCAL idle_in_transaction_session_timeout = '2s'; SET LOCAL jit = off; \
         SET LOCAL enable_indexscan = on; SET LOCAL enable_seqscan = off; \
         SET LOCAL enable_bitmapscan = off; SET LOCAL enable_sort = off"
    )
}

/// Returns what precedes the scan of a prefetch, in a script. Only a bitmap scan reads ahead. A
/// server that can't read ahead has the default 0 for that setting, and refuses any other value.
///
/// With outdated statistics, the planner would rather read a whole kind than look up many keys. If
/// indexes cost nothing, it takes the one that selects the fewest rows.
pub(crate) fn for_prefetch() -> String {
    format!(
        "SET LOCAL statement_timeout = '1s'; SET LOCAL lock_timeout = '{LOCK_TIMEOUT}'; \
         SELECT set_config(name, '64', true) FROM pg_settings \
         WHERE name = 'effective_io_concurrency' AND boot_val <> '0'; \
         SET LOCAL enable_bitmapscan = on; \
         SET LOCAL enable_indexscan = off; SET LOCAL enable_seqscan = off; \
         SET LOCAL random_page_cost = 0; SET LOCAL cpu_index_tuple_cost = 0; \
         SET LOCAL cpu_operator_cost = 0; SET LOCAL max_parallel_workers_per_gather = 0; \
         SET LOCAL jit = off"
    )
}

/// Returns a query without rows that precedes a prepared statement behind a pooler. The server can
/// plan the statement again at any time, so each transaction needs the plan settings of [`SESSION`].
pub(crate) fn for_prelude(lock_timeout: &str) -> String {
    format!(
        "SELECT WHERE num_nonnulls(
            set_config('lock_timeout', '{lock_timeout}', true),
            set_config('plan_cache_mode', 'force_generic_plan', true),
            set_config('enable_indexscan', 'on', true),
            set_config('enable_seqscan', 'off', true),
            set_config('enable_bitmapscan', 'off', true),
            set_config('enable_sort', 'off', true),
            set_config('jit', 'off', true),
            CASE WHEN current_setting('enable_incremental_sort', true) IS NOT NULL
                THEN set_config('enable_incremental_sort', 'off', true) END
        ) = 0"
    )
}

/// Returns a condition that is true, and sets up the transaction that evaluates it. Unless
/// `required` is true, it fails with the error `undefined_object`: plain SQL has no `RAISE`, so it
/// reads a setting that does not exist.
///
/// A running statement can't change its `statement_timeout` or its isolation. So `lock_timeout`
/// limits its waits, and the connection repeats it after a serialization failure.
pub(crate) fn for_statement(required: &str, lock_timeout: &str) -> String {
    let durable = durable("true");
    guard(
        &format!("{durable}, set_config('lock_timeout', '{lock_timeout}', true)"),
        required,
    )
}

/// Like [`for_statement`], for a statement that follows [`for_prelude`].
pub(crate) fn for_prepared_statement(required: &str) -> String {
    guard(&durable("true"), required)
}

/// Returns `true` if the condition of [`for_statement`] has raised this error.
pub(crate) fn is_from_guard(error: &DbError) -> bool {
    *error.code() == SqlState::UNDEFINED_OBJECT && error.message().contains("noex_guard")
}

fn guard(calls: &str, required: &str) -> String {
    format!(
        "(SELECT ROW({calls},
            current_setting(CASE WHEN {required} THEN 'lock_timeout' ELSE 'noex_guard' END)
        ) IS NOT NULL)"
    )
}

fn durable(is_local: &str) -> String {
    let calls = DURABLE.map(|(name, value)| format!("set_config('{name}', {value}, {is_local})"));
    calls.join(", ")
}
