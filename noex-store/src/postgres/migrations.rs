//! Creates the tables, and migrates those of an earlier release.

use noex_gen_server::store::backend::BackendError;

use super::address::Address;
use super::connection::Connection;
use super::sql;
use crate::schema::Schema;

/// The tables of [`Schema::FIRST`].
const TABLES: &str = include_str!("schema.sql");

/// Each migration records the schema that it leads to, and fails if it runs a second time.
const MIGRATIONS: [&str; Schema::CURRENT.revision as usize] = [
    "ALTER TABLE noex_store ADD version integer NOT NULL DEFAULT 1, \
     ADD revision integer NOT NULL DEFAULT 1;",
];

/// While a migration waits for a lock, for example that of a backup, the statements of running
/// nodes wait for the migration. So it gives up long before they would time out.
const LOCK_TIMEOUT: &str = "SET LOCAL lock_timeout = '250ms';";

/// Creates or migrates the tables if necessary. Returns the id and the schema of the store.
///
/// If several nodes do this at once, one succeeds. The others wait for its transaction, fail, and
/// then read what it has stored.
pub(super) async fn prepare(
    connection: &Connection,
    address: &Address,
) -> Result<(i64, Schema), BackendError> {
    match connection.store().await {
        Ok((_, schema)) if schema.check().is_ok() && schema.needs_migration() => {
            migrate(connection, schema).await
        }
        Ok(store) => Ok(store),
        Err(_no_tables) => create(connection, address).await,
    }
}

async fn create(connection: &Connection, address: &Address) -> Result<(i64, Schema), BackendError> {
    let script = format!("{TABLES}{}", statements_after(Schema::FIRST));
    match (
        connection.run_script(&script).await,
        connection.store().await,
    ) {
        (Err(not_created), Err(not_read)) => Err(BackendError::Unavailable(format!(
            "the tables can't be read ({not_read}) or created ({not_created}); have the owner of \
             the database run this:\n\n{script}\n{} {:?};",
            sql::GRANT,
            address.user(),
        ))),
        (_, store) => store,
    }
}

/// A failed migration does not fail the start, because this release works with every revision.
async fn migrate(connection: &Connection, from: Schema) -> Result<(i64, Schema), BackendError> {
    let statements = statements_after(from);
    let outcome = connection
        .run_script(&format!("{LOCK_TIMEOUT} {statements}"))
        .await;
    let (id, to) = connection.store().await?;
    match outcome {
        Ok(()) => tracing::info!(%from, %to, "store migrated"),
        Err(error) if to.needs_migration() => {
            let namespace: String = connection.query(sql::NAMESPACE, &[]).await?[0].get(0);
            let sql = format!(
                "BEGIN; SET LOCAL search_path = {namespace}; {LOCK_TIMEOUT} {statements} COMMIT;"
            );
            tracing::warn!(
                %error, %sql,
                "store not migrated: this node works without that, and the next start tries \
                 again; if its user may not change the tables, have their owner run `sql`"
            );
        }
        Err(_migrated_by_another_node) => {}
    }
    Ok((id, to))
}

fn statements_after(schema: Schema) -> String {
    MIGRATIONS[schema.revision as usize..].join(" ")
}
