//! Creates the tables, and migrates those of an earlier release.

use noex_core::report;
use noex_durable::backend::{BackendError, Row};

use super::address::Address;
use super::auxiliary_access::Obstacle;
use super::connection::{Connection, Tables};
use super::dialer::LOGIN_TIME_MAX;
use super::sql;
use crate::schema::Schema;

/// The tables of [`Schema::FIRST`].
const TABLES: &str = include_str!("schema.sql");

/// Each migration records the schema that it leads to, and fails or changes nothing if it runs a
/// second time.
const MIGRATIONS: [&str; Schema::CURRENT.revision as usize] = [
    "ALTER TABLE noex_store ADD version integer NOT NULL DEFAULT 1, \
     ADD revision integer NOT NULL DEFAULT 1;",
    // By default, a few busy states leave a fifth of a large table dead before it is vacuumed.
    "ALTER TABLE noex_state SET (autovacuum_vacuum_scale_factor = 0.02, \
     toast.autovacuum_vacuum_scale_factor = 0.02); \
     UPDATE noex_store SET revision = 2 WHERE revision < 2;",
    concat!(
        include_str!("auxiliary.sql"),
        "UPDATE noex_store SET revision = 3 WHERE revision < 3;"
    ),
];

/// The last schema without the tables of `auxiliary.sql`.
const WITHOUT_AUXILIARY: Schema = Schema {
    version: 1,
    revision: 2,
};

/// Makes a node wait for the migration of another one, however long [`LOCK_TIMEOUT`] is, so that it
/// starts with the new tables. The number is "noex" in ASCII. No other statement takes this lock.
const ONE_AT_A_TIME: &str = "SELECT pg_advisory_xact_lock(1852794232, 0);";

/// While a migration waits for a lock, for example that of a backup, the statements of running
/// nodes wait for the migration. So it gives up long before they would time out.
const LOCK_TIMEOUT: &str = "SET LOCAL lock_timeout = '250ms';";

/// Creates or migrates the tables if necessary. Returns them, and their schema. New tables have
/// the row `copy_mark` from the start.
///
/// If several nodes do this at once, one succeeds. The others wait for its transaction, fail, and
/// then read what it has stored.
pub(super) async fn prepare(
    connection: &Connection,
    address: &Address,
    copy_mark: Option<&Row>,
) -> Result<(Tables, Schema), BackendError> {
    let script = format!("{TABLES}{}", statements_after(Schema::FIRST));
    let advice = |problem: String| {
        let grants = sql::GRANTS.map(|grant| format!("{grant} {:?};", address.user()));
        BackendError::Unavailable(format!(
            "{problem}; have the owner of the database run this:\n\n{script}\n{}",
            grants.join("\n"),
        ))
    };
    let create = format!("{script} {}", copy_mark.map(insert).unwrap_or_default());
    let namespace = match connection.location().await? {
        (_, Some(namespace)) => namespace,
        (_, None) => match (
            connection.run_script(&create).await,
            connection.location().await?,
        ) {
            (Ok(()), (database, Some(schema))) => {
                tracing::info!(?address, database, schema, "store created");
                schema
            }
            (Err(_created_by_another_node), (_, Some(namespace))) => namespace,
            (outcome, (_, None)) => {
                let cause = match outcome {
                    Ok(()) => "not found".into(),
                    Err(error) => error.to_string(),
                };
                return Err(advice(format!("the tables can't be created ({cause})")));
            }
        },
    };
    let store = connection.store(&namespace).await;
    match store.map_err(|error| advice(format!("the tables can't be read ({error})")))? {
        (_, schema) if schema.check().is_ok() && schema.needs_migration() => {
            migrate(connection, &namespace, schema).await
        }
        store => Ok(store),
    }
}

/// Waits until the server has shown that it can commit, unless it has no store that this release
/// can use. [`prepare`] deals with that case.
pub(super) async fn confirm_primary(connection: &Connection) -> Result<(), BackendError> {
    if let (_, Some(namespace)) = connection.location().await?
        && let Ok((tables, schema)) = connection.store(&namespace).await
        && schema.check().is_ok()
    {
        let confirm = connection.query(&tables, &sql::CONFIRM, &[], LOGIN_TIME_MAX);
        confirm.await?;
    }
    Ok(())
}

/// Warns if the auxiliary tables can't be used, unless a failed migration has already explained that.
pub(super) fn warn_of(obstacle: &Obstacle, tables: &Tables, schema: Schema) {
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

/// A failed migration does not fail the start, because this release works with every revision.
async fn migrate(
    connection: &Connection,
    namespace: &str,
    from: Schema,
) -> Result<(Tables, Schema), BackendError> {
    let script = format!("{ONE_AT_A_TIME} {}", script_after(from, namespace));
    let outcome = connection.run_script(&script).await;
    let (tables, to) = connection.store(namespace).await?;
    match outcome {
        Ok(()) => tracing::info!(%from, %to, "store migrated"),
        Err(error) if to.needs_migration() => {
            let sql = format!("BEGIN; {} COMMIT;", script_after(to, namespace));
            report!(
                warn, EventKind::StoreNotMigrated, %error,
                "store not migrated: this node works without that, except for request ids, durable \
                 messages, logs and views, and the next start tries again; if its user may not \
                 change the tables, have their owner run `sql`";
                %sql
            );
        }
        Err(_migrated_by_another_node) => {}
    }
    Ok((tables, to))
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
fn script_after(schema: Schema, namespace: &str) -> String {
    let statements = statements_after(schema);
    let lines = statements.lines();
    let code = lines.map(|line| line.split_once("--").map_or(line, |(code, _comment)| code));
    let statements = Vec::from_iter(code.flat_map(str::split_whitespace)).join(" ");
    format!("SET LOCAL search_path = {namespace}; {LOCK_TIMEOUT} {statements}")
}

fn statements_after(schema: Schema) -> String {
    MIGRATIONS[schema.revision as usize..].join("\n")
}
