//! Finds out why the tables can't be created or read, and which SQL changes that.

use noex_durable::backend::BackendError;

use crate::postgres::connecting::connection::{Connection, NO_ROW};
use crate::postgres::statements::sql;

/// Returns the remedy if the `search_path` has no database schema that the user `$1` may use, or
/// if it begins with an unusable one and the user may not create tables in the next.
const NO_SCHEMA: &str = r#"
    SELECT remedy FROM coalesce((
        SELECT format(CASE WHEN oid IS NULL
            THEN 'have the owner of the database run: CREATE SCHEMA %I AUTHORIZATION %I;'
            ELSE 'have the owner of the schema run: GRANT USAGE, CREATE ON SCHEMA %I TO %I;'
        END, named, $1)
        FROM regexp_matches(current_setting('search_path'), '"((?:[^"]|"")+)"|([^ ,"]+)', 'g')
            WITH ORDINALITY entry (parts, place)
        CROSS JOIN replace(coalesce(replace(parts[1], '""', '"'), lower(parts[2])), '$user', $1) named
        LEFT JOIN pg_namespace ON nspname = named
        WHERE current_schema() IS NULL OR place = 1 AND named NOT IN ($1, current_schema())
            AND NOT has_schema_privilege(current_schema()::text, 'CREATE')
        ORDER BY oid IS NULL, place LIMIT 1
    ), CASE WHEN current_schema() IS NULL THEN 'name a schema in the `search_path`' END) remedy
    WHERE remedy IS NOT NULL"#;

/// Returns the database schema for new tables, if the user `$1` may not create them there.
const CLOSED_SCHEMA: &str = "
    SELECT quote_ident(current_schema())
    WHERE NOT has_schema_privilege($1::name, current_schema()::text, 'CREATE')";

/// Grants the tables that the database schema `$1` has, if this user may not read the first one.
const GRANT_TABLES: &str = "
    SELECT format('GRANT SELECT, UPDATE%s ON %s.%I TO %I;',
        CASE relkind WHEN 'r' THEN ', INSERT, DELETE' END, $1, relname, current_user)
    FROM pg_class WHERE relnamespace = $1::regnamespace
        AND relname ~ '^noex_(store|lease|state|receipt|message|log|trim|view|number)$'
        AND NOT has_table_privilege($1 || '.noex_store', 'SELECT')";

/// Gives the tables in `$1` their row. Those before revision 4 get the default, and are migrated.
const INSERT_ROW: &str = "
    SELECT format('INSERT INTO %1$s.noex_store SELECT (random() * 2 ^ 62)::bigint%2$s '
        'WHERE NOT EXISTS (SELECT FROM %1$s.noex_store);', $1, (
            SELECT ', 1, 4' FROM pg_attribute
            WHERE attrelid = to_regclass($1 || '.noex_log') AND attname = 'appended'
        ))";

/// Explains why the `script` that creates the tables has failed.
pub(crate) async fn explain_not_created(
    connection: &Connection,
    user: &str,
    script: &str,
    cause: &BackendError,
) -> Result<String, BackendError> {
    let problem = format!("the tables can't be created ({cause})");
    if let Some(remedy) = connection.list(NO_SCHEMA, user).await?.pop() {
        return Ok(format!("{problem}; {remedy}"));
    }
    let Some(namespace) = connection.list(CLOSED_SCHEMA, user).await?.pop() else {
        return Ok(problem);
    };
    Ok(format!(
        "{problem}; have the owner of the database use `noex store migrate`, or \
         `SET search_path = {namespace}` and run this:\n\n{script}\n{}",
        grants(user)
    ))
}

/// Explains why the row of the store in the database schema `namespace` was not read.
pub(crate) async fn explain_not_read(
    connection: &Connection,
    namespace: &str,
    cause: &BackendError,
) -> String {
    let (query, advice) = if *cause == BackendError::Unavailable(NO_ROW.into()) {
        (INSERT_ROW, "restore the data too, or begin a new store")
    } else {
        (GRANT_TABLES, "grant them")
    };
    let problem = format!("the tables can't be read ({cause})");
    match connection.list(query, namespace).await {
        Ok(sql) if !sql.is_empty() => {
            format!(
                "{problem}; {advice}: have their owner run: {}",
                sql.join(" ")
            )
        }
        _no_known_remedy => problem,
    }
}

/// Returns the statements that give `role` the rights of a node.
pub(crate) fn grants(role: &str) -> String {
    let role = role.replace('"', "\"\"");
    sql::GRANTS
        .map(|grant| format!("{grant} \"{role}\";"))
        .join("\n")
}
