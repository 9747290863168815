//! Detects row security that hides rows from this user. The server reports no error for them, so
//! they would read as missing.
//!
//! A policy is accepted if its condition is `true`. What any other one hides is not known.

use tokio_postgres::error::{DbError, SqlState};

use super::sql::Statement;

/// Gives the tables of `auxiliary.sql` the row security of the states. It can run again.
pub(crate) const PROTECT: &str = include_str!("../schema/row_security.sql");

/// A condition that is true if this user is subject to the row security of a table of any store.
pub(crate) const IS_ACTIVE: &str =
    "EXISTS (SELECT FROM pg_class WHERE relname ^@ 'noex_' AND row_security_active(oid))";

/// Lists the tables that [`PROTECT`] would close to other roles. `$1` is the quoted name of the
/// database schema.
pub(crate) const EXPOSED: &str = "
    SELECT DISTINCT relname::text FROM pg_class, aclexplode(relacl)
    WHERE relnamespace = $1::regnamespace AND relname ^@ 'noex_' AND relkind = 'r'
        AND NOT relrowsecurity AND grantee <> relowner AND (
            grantee::regrole::text IN ('anon', 'authenticated')
                AND relname IN ('noex_store', 'noex_lease', 'noex_state', 'noex_receipt',
                    'noex_message', 'noex_log', 'noex_trim', 'noex_view')
            OR relname IN ('noex_receipt', 'noex_message', 'noex_log', 'noex_trim', 'noex_view')
                AND (SELECT relrowsecurity FROM pg_class WHERE oid = to_regclass($1 || '.noex_state'))
        )
    ORDER BY 1";

const TABLES: [&str; 8] = [
    "noex_store",
    "noex_lease",
    "noex_state",
    "noex_receipt",
    "noex_message",
    "noex_log",
    "noex_trim",
    "noex_view",
];

/// What the error of [`guarded`] contains.
const MARK: &str = "noex_row_security";

/// A condition that is true if rows of the table with the oid `$table` are hidden from one of the
/// commands in the array `$rights`, such as `SELECT`.
macro_rules! hides {
    ($table:literal, $rights:literal) => {
        concat!(
            "(row_security_active(", $table, ") AND EXISTS (
                SELECT FROM unnest(", $rights, ") command WHERE (
                    SELECT bool_or(polpermissive AND is_true) AND bool_and(polpermissive OR is_true)
                    FROM pg_policy, LATERAL (
                        SELECT pg_get_expr(coalesce(polqual, polwithcheck), polrelid) = 'true' is_true
                    ) shown
                    WHERE polrelid = ", $table, " AND polcmd::text IN ('*', CASE command
                        WHEN 'SELECT' THEN 'r' WHEN 'INSERT' THEN 'a' WHEN 'UPDATE' THEN 'w' ELSE 'd'
                    END) AND EXISTS (
                        SELECT FROM unnest(polroles) role WHERE role = 0 OR pg_has_role(role, 'USAGE')
                    )
                ) IS NOT TRUE
            ))"
        )
    };
}
pub(crate) use hides;

/// Returns the quoted names of the tables of states and leases that hide rows from the commands `$2`,
/// and that of the user. `$1` is the quoted name of the database schema.
pub(crate) const HIDDEN: &str = concat!(
    "SELECT array_agg(relnamespace::regnamespace || '.' || relname), quote_ident(current_user)
    FROM pg_class
    WHERE relnamespace = $1::regnamespace AND relname IN ('noex_store', 'noex_lease', 'noex_state')
        AND ",
    hides!("pg_class.oid", "$2")
);

/// Returns the cause and the remedy, if `tables` hide rows from `user`.
pub(crate) fn remedy(tables: &[String], user: &str, rights: &[&str]) -> String {
    let command = if let [only] = rights { only } else { &"ALL" };
    let mut remedy = format!(
        "row security can hide rows of {} from this user; let no restrictive policy apply to it, \
         and have their owner run:",
        tables.join(", ")
    );
    let name = format!("\"noex for {}\"", user.replace('"', ""));
    for table in tables {
        let policy =
            format!(" CREATE POLICY {name} ON {table} FOR {command} TO {user} USING (true);");
        remedy.push_str(&policy);
    }
    remedy
}

/// Returns `text`, which is that of `statement`, so that it fails if one of its tables hides rows.
/// A statement that writes is not changed: the server refuses the rows of a hidden table itself.
///
/// Unless row security `was_active` at the login, any row security fails it, which takes less time.
/// The check is in `OFFSET`, because the planner drops all conditions if no row can be visible.
pub(crate) fn guarded(
    statement: &Statement<'_>,
    text: String,
    namespace: &str,
    was_active: bool,
) -> String {
    let start = statement.text.trim_start();
    if !start.starts_with("SELECT") && !start.starts_with("WITH RECURSIVE") {
        return text;
    }

    let check = if was_active {
        hides!("{table}", "'{SELECT}'::text[]")
    } else {
        "row_security_active({table})"
    };
    let mut checks = Vec::new();
    for table in TABLES {
        if statement.text.contains(&format!("{{schema}}.{table}")) {
            let oid = format!("$noex${namespace}.{table}$noex$::regclass");
            checks.push(check.replace("{table}", &oid));
        }
    }
    if checks.is_empty() {
        return text;
    }

    format!(
        "SELECT * FROM ({text}) answer
        OFFSET (SELECT (CASE WHEN {} THEN '{MARK}' ELSE '0' END)::bigint)",
        checks.join(" OR ")
    )
}

/// Returns `true` if the check of [`guarded`] has raised this error.
pub(crate) fn is_from_guard(error: &DbError) -> bool {
    *error.code() == SqlState::INVALID_TEXT_REPRESENTATION && error.message().contains(MARK)
}
