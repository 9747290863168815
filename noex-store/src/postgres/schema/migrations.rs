//! Creates the tables, and migrates those of an earlier release.

use std::sync::Arc;
use std::time::Duration;

use noex_core::report;
use noex_durable::backend::{BackendError, Row};
use tokio::time::sleep;

use super::auxiliary_access::Obstacle;
use super::remedies::{explain_not_created, explain_not_read};
use crate::postgres::connecting::connection::{Connection, Tables, within};
use crate::postgres::connecting::database::Database;
use crate::postgres::connecting::primary::open_patiently;
use crate::postgres::connecting::timeouts::OPEN_TIMEOUT;
use crate::postgres::endpoint::address::Address;
use crate::postgres::statements::{row_security, sql};
use crate::schema::Schema;

/// The tables of [`Schema::FIRST`].
const TABLES: &str = include_str!("schema.sql");

/// By default, a few busy states leave a fifth of a large table dead before it is vacuumed.
macro_rules! vacuum_earlier {
    () => {
        "ALTER TABLE noex_state SET (autovacuum_vacuum_scale_factor = 0.02, \
         toast.autovacuum_vacuum_scale_factor = 0.02);"
    };
}

/// Each migration records the schema that it leads to, and fails or changes nothing if it runs a
/// second time.
const MIGRATIONS: [&str; Schema::CURRENT.revision as usize] = [
    "ALTER TABLE noex_store ADD version integer NOT NULL DEFAULT 1, \
     ADD revision integer NOT NULL DEFAULT 1;",
    concat!(
        vacuum_earlier!(),
        " UPDATE noex_store SET revision = 2 WHERE revision < 2;"
    ),
    concat!(
        include_str!("auxiliary.sql"),
        include_str!("row_security.sql"),
        "UPDATE noex_store SET revision = 3 WHERE revision < 3;"
    ),
    // The default gives a time to the entries of each release, and none to the stored ones.
    "ALTER TABLE IF EXISTS noex_log ADD IF NOT EXISTS appended bigint; \
     ALTER TABLE IF EXISTS noex_log ALTER appended SET DEFAULT floor(date_part('epoch', now()) * 1000); \
     UPDATE noex_store SET revision = 4 WHERE revision < 4;",
];

/// For each migration, a statement that locks the tables that it alters against a vacuum. Reads and
/// writes don't wait for such a lock. Only `ALTER` takes it on the table of large values too.
const STOP_VACUUM: [&str; Schema::CURRENT.revision as usize] = [
    "LOCK noex_store IN SHARE UPDATE EXCLUSIVE MODE;",
    vacuum_earlier!(),
    "",
    "DO $$ BEGIN IF to_regclass('noex_log') IS NOT NULL THEN \
     LOCK noex_log IN SHARE UPDATE EXCLUSIVE MODE; END IF; END $$;",
];

/// An autovacuum yields to a statement that has waited for `deadlock_timeout`.
const VACUUM_TIMEOUT: &str = "SET LOCAL statement_timeout = '30s'; \
    SELECT set_config('lock_timeout', least(setting::int + 1000, 10000)::text, true) \
    FROM pg_settings WHERE name = 'deadlock_timeout';";

/// The pause before a failed migration is tried again. It doubles, up to the second value.
const RETRY_DELAY: Duration = Duration::from_secs(5);
const RETRY_DELAY_MAX: Duration = Duration::from_mins(10);

/// The last schema without the tables of `auxiliary.sql`.
pub(crate) const WITHOUT_AUXILIARY: Schema = Schema {
    version: 1,
    revision: 2,
};

/// Makes a node wait for the migration of another one, however long [`LOCK_TIMEOUT`] is, so that it
/// starts with the new tables. The number is "noex" in ASCII. No other statement takes this lock.
pub(crate) const ONE_AT_A_TIME: &str = "SELECT pg_advisory_xact_lock(1852794232, 0);";

/// While a migration waits for a lock, for example that of a backup, the statements of running
/// nodes wait for the migration. So it gives up long before they would time out.
const LOCK_TIMEOUT: &str = "SET LOCAL lock_timeout = '250ms';";

/// Creates or migrates the tables if necessary. Returns them, and their schema. New tables have
/// the row `copy_mark` from the start.
///
/// If several nodes do this at once, one succeeds. The others wait for its transaction, fail, and
/// then read what it has stored.
pub(crate) async fn prepare(
    connection: &Connection,
    address: &Address,
    copy_mark: Option<&Row>,
) -> Result<(Tables, Schema), BackendError> {
    let mut store = find(connection, address).await?;
    if store.is_none() {
        create(connection, address, copy_mark).await?;
        store = find(connection, address).await?;
    }
    match store {
        Some((tables, schema)) if schema.check().is_ok() && schema.needs_migration() => {
            migrate(connection, &tables.namespace, schema).await
        }
        Some(store) => Ok(store),
        None => Err(BackendError::Unavailable("the new tables are gone".into())),
    }
}

/// Returns the tables and their schema, or `None` if they have to be created.
pub(crate) async fn find(
    connection: &Connection,
    address: &Address,
) -> Result<Option<(Tables, Schema)>, BackendError> {
    let (_, Some(namespace)) = connection.location().await? else {
        check_no_store_is_locked(connection, address.user()).await?;
        return Ok(None);
    };
    connection.check_visible(&namespace).await?;
    match connection.store(&namespace).await {
        Ok(store) => Ok(Some(store)),
        Err(error) => Err(BackendError::Unavailable(
            explain_not_read(connection, &namespace, &error).await,
        )),
    }
}

/// Returns the script that creates the tables in the first database schema of the `search_path`.
pub(crate) fn creation() -> String {
    format!("{TABLES}{}", statements_after(Schema::FIRST))
}

/// Repeats a migration that has failed at the start, until some node has succeeded.
pub(crate) async fn keep_trying(database: Arc<Database>, mut schema: Schema) {
    let namespace = &database.tables.namespace;
    let attempt = || async {
        let connection = open_patiently(&database.address, database.primary().host).await?;
        let (tables, from) = connection.store(namespace).await?;
        let mut to = from;
        if tables.id == database.tables.id && from.check().is_ok() && from.needs_migration() {
            run(&connection, namespace, from).await?;
            to = Schema::CURRENT;
        }
        connection.close().await;
        Ok(to)
    };
    let mut delay = RETRY_DELAY;
    while schema.needs_migration() {
        sleep(delay).await;
        delay = RETRY_DELAY_MAX.min(delay * 2);
        // The start has logged why the migration fails.
        if let Ok(found) = within(OPEN_TIMEOUT, Box::pin(attempt())).await {
            schema = found;
        }
    }
}

/// Warns if the auxiliary tables can't be used, unless a failed migration has already explained that.
pub(crate) fn warn_of(obstacle: &Obstacle, tables: &Tables, schema: Schema) {
    if !obstacle.is_missing {
        report!(
            warn,
            EventKind::StoreNotMigrated,
            error = obstacle.remedy,
            "tables of the store not granted: this node works without request ids, durable \
             messages, logs and views until they are"
        );
    } else if schema.revision > WITHOUT_AUXILIARY.revision {
        let script = script_after(WITHOUT_AUXILIARY, &tables.namespace);
        let sql = format!("BEGIN; {script} COMMIT;");
        report!(
            warn, EventKind::StoreNotMigrated,
            "tables of the store are gone: this node works without request ids, durable messages, \
             logs and views; restore them, or have the owner run `sql` to begin with empty ones";
            %sql
        );
    }
}

/// Warns if roles that should be shut out can use tables. They are not changed, because an operator may
/// have opened them, and the queries of these roles would find no rows without an error.
pub(crate) async fn warn_of_exposed(
    connection: &Connection,
    Tables { namespace, .. }: &Tables,
) -> Result<(), BackendError> {
    let tables = connection
        .list(row_security::EXPOSED, namespace)
        .await?
        .join(", ");
    if !tables.is_empty() {
        let protect = one_line(row_security::PROTECT);
        let sql =
            format!("BEGIN; SET LOCAL search_path = {namespace}; {LOCK_TIMEOUT} {protect} COMMIT;");
        report!(
            warn, EventKind::UnsafeSetting, tables,
            "tables of the store lack row security: roles that are shut out of the states, or the \
             public roles of an API, can use them; have their owner run `sql`";
            %sql
        );
    }
    Ok(())
}

async fn create(
    connection: &Connection,
    address: &Address,
    copy_mark: Option<&Row>,
) -> Result<(), BackendError> {
    let script = creation();
    let mark = copy_mark.map(insert).unwrap_or_default();
    let outcome = connection.run_script(&format!("{script} {mark}")).await;
    match (outcome, connection.location().await?) {
        (Ok(()), (database, schema)) => {
            noex_core::info!(?address, database, schema, "store created");
        }
        (Err(_created_by_another_node), (_, Some(_))) => {}
        (Err(error), (_, None)) => {
            let text = explain_not_created(connection, address.user(), &script, &error).await?;
            return Err(BackendError::Unavailable(text));
        }
    }
    Ok(())
}

/// The server skips a database schema that the user may not use. A new store in the next one would
/// make all states read as missing.
async fn check_no_store_is_locked(connection: &Connection, user: &str) -> Result<(), BackendError> {
    match connection.list(sql::LOCKED_SCHEMAS, user).await?.first() {
        None => Ok(()),
        Some(namespace) => Err(BackendError::Unavailable(format!(
            "this user may not use the schema with the store; have its owner run: \
             GRANT USAGE ON SCHEMA {namespace} TO {user:?};"
        ))),
    }
}

/// A failed migration does not fail the start, because this release works with every revision.
async fn migrate(
    connection: &Connection,
    namespace: &str,
    from: Schema,
) -> Result<(Tables, Schema), BackendError> {
    let outcome = run(connection, namespace, from).await;
    let (tables, to) = connection.store(namespace).await?;
    if let Err(error) = outcome
        && to.needs_migration()
    {
        let sql = format!("BEGIN; {} COMMIT;", script_after(to, namespace));
        let lacking = if to.revision > WITHOUT_AUXILIARY.revision {
            "the times of new entries"
        } else {
            "request ids, durable messages, logs and views"
        };
        report!(
            warn, EventKind::StoreNotMigrated, %error, lacking,
            "store not migrated: this node works without that, except for what is `lacking`, and \
             tries again later; if its user may not change the tables, have their owner run `sql`, \
             or `noex store migrate`";
            %sql
        );
    }
    Ok((tables, to))
}

pub(crate) async fn run(
    connection: &Connection,
    namespace: &str,
    from: Schema,
) -> Result<(), BackendError> {
    let script = format!("{ONE_AT_A_TIME} {}", script_after(from, namespace));
    connection.alter_tables(namespace, &script).await?;
    noex_core::info!(%from, to = %Schema::CURRENT, "store migrated");
    Ok(())
}

/// Returns a script that runs `statements` like a migration that locks `noex_state`.
pub(crate) fn altering(namespace: &str, statements: &str) -> String {
    format!(
        "{ONE_AT_A_TIME} SET LOCAL search_path = {namespace}; {VACUUM_TIMEOUT} \
         LOCK noex_store, noex_lease, noex_state IN SHARE UPDATE EXCLUSIVE MODE; \
         {LOCK_TIMEOUT} {statements}"
    )
}

/// Returns a statement that inserts a row without a format number or an alarm. A script can't have
/// parameters.
fn insert(row: &Row) -> String {
    let [kind, key, data] = [
        row.key.kind.as_bytes(),
        &row.key.key.0[..],
        row.data.as_deref().unwrap_or_default(),
    ]
    .map(|bytes| {
        let digits = Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}")));
        format!("decode('{}', 'hex')", digits.concat())
    });
    format!(
        "INSERT INTO noex_state (kind, key, version, format, data, lease) \
         VALUES (convert_from({kind}, 'UTF8'), {key}, {}, 0, {data}, 0);",
        row.version
    )
}

/// Returns the migrations in one line, so that they can be copied from a log.
pub(crate) fn script_after(schema: Schema, namespace: &str) -> String {
    let stop_vacuum = STOP_VACUUM[schema.revision as usize..].join(" ");
    let statements = statements_after(schema);
    let script = one_line(&format!(
        "{VACUUM_TIMEOUT} {stop_vacuum} {LOCK_TIMEOUT} {statements}"
    ));
    format!("SET LOCAL search_path = {namespace}; {script}")
}

fn one_line(statements: &str) -> String {
    let code = statements
        .lines()
        .map(|line| line.split_once("--").map_or(line, |(code, _comment)| code));
    Vec::from_iter(code.flat_map(str::split_whitespace)).join(" ")
}

fn statements_after(schema: Schema) -> String {
    MIGRATIONS[schema.revision as usize..].join("\n")
}
