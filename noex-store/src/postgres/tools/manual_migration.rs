//! `noex store migrate`: does to the tables what the start of a node does, and grants them.

use noex_durable::backend::{BackendError, StoreError};

use crate::postgres::connecting::connection::{Connection, within};
use crate::postgres::connecting::locate::locate;
use crate::postgres::connecting::primary::open_primary;
use crate::postgres::connecting::timeouts::OPEN_TIMEOUT;
use crate::postgres::endpoint::address::Address;
use crate::postgres::schema::migrations::{self, ONE_AT_A_TIME, WITHOUT_AUXILIARY, script_after};
use crate::postgres::schema::remedies::grants;

/// Lists the tables that the database schema `$1` lacks.
const MISSING: &str = "
    SELECT 'noex_' || name FROM unnest('{lease,state,receipt,message,log,trim,view}'::text[]) name
    WHERE to_regclass($1 || '.noex_' || name) IS NULL";

/// Returns what the role `$1` still lacks. A `GRANT` that has no effect only causes a warning.
const NOT_GRANTED: &str = "
    SELECT 'only the owner of the tables can grant them'
    WHERE NOT has_table_privilege($1::name, 'noex_state', 'DELETE')
    UNION ALL
    SELECT format('have the owner of the schema run: GRANT USAGE ON SCHEMA %s TO %I;',
        relnamespace::regnamespace, $1) FROM pg_class
    WHERE oid = 'noex_state'::regclass AND NOT has_schema_privilege($1::name, relnamespace, 'USAGE')";

/// Warns of each store outside the database schema `$1`.
const OTHER_STORES: &str = "
    SELECT format('warning: the schema %s has a store too; if the nodes use that one, '
        'run this again with their search_path', relnamespace::regnamespace)
    FROM pg_class WHERE relname = 'noex_store' AND relkind = 'r'
        AND relnamespace <> $1::text::regnamespace ORDER BY 1";

pub(crate) async fn migrate(
    url: &str,
    roles: &[String],
    is_dry_run: bool,
) -> Result<String, StoreError> {
    let address = Box::pin(locate(url)).await?;
    let work = async {
        let connection = open_primary(address.clone()).await?;
        let mut script = Vec::from_iter(pending(&connection, &address).await?);
        let is_new = migrations::find(&connection, &address).await?.is_none();
        let action = if is_new {
            "created"
        } else if script.is_empty() {
            "granted"
        } else {
            "migrated"
        };
        script.extend(roles.iter().map(|role| grants(role)));
        if !is_dry_run {
            let namespace = apply(&connection, &address, roles).await?;
            if !script.is_empty() {
                script = vec![format!("{action} the tables in the schema {namespace}")];
            }
            if is_new {
                script.extend(connection.list(OTHER_STORES, &namespace).await?);
            }
        }
        connection.close().await;
        Ok(script.join("\n"))
    };
    within(OPEN_TIMEOUT, Box::pin(work))
        .await
        .map_err(|error| StoreError::Unavailable(format!("{address:?}: {error}")))
}

/// Returns the script that the tables need, if any.
async fn pending(
    connection: &Connection,
    address: &Address,
) -> Result<Option<String>, BackendError> {
    let Some((tables, schema)) = migrations::find(connection, address).await? else {
        return Ok(Some(migrations::creation()));
    };
    if let Err(newer) = schema.check() {
        return Err(BackendError::Unavailable(newer.to_string()));
    }

    // Empty tables would hide the loss.
    let missing = connection.list(MISSING, &tables.namespace).await?;
    if schema.revision > WITHOUT_AUXILIARY.revision && !missing.is_empty() {
        let text = format!("tables are gone, so restore them: {}", missing.join(", "));
        return Err(BackendError::Unavailable(text));
    }
    if !schema.needs_migration() {
        return Ok(None);
    }
    Ok(Some(script_after(schema, &tables.namespace)))
}

/// Returns the database schema of the tables.
async fn apply(
    connection: &Connection,
    address: &Address,
    roles: &[String],
) -> Result<String, BackendError> {
    // `prepare` only logs the error of a migration. The second attempt returns it.
    let (tables, schema) = migrations::prepare(connection, address, None).await?;
    if schema.needs_migration() {
        migrations::run(connection, &tables.namespace, schema).await?;
    }

    for role in roles {
        // Of two grants on one table at the same time, one would fail.
        let script = format!("{ONE_AT_A_TIME} {}", grants(role));
        connection.run_script(&script).await?;
        if let Some(remedy) = connection.list(NOT_GRANTED, role).await?.first() {
            let text = format!("{role} can't use the tables yet; {remedy}");
            return Err(BackendError::Unavailable(text));
        }
    }
    Ok(tables.namespace)
}
