//! `Prelude`: what a connection needs in order to use prepared statements behind a pooler.
//!
//! The [rewriter](crate::postgres::endpoint::rewriter) runs the two statements of the prelude before
//! each prepared statement. They set what must be set before the server locks tables or picks a plan.
//!
//! The prelude reads no table, so a node that freezes while it sends a large batch holds no lock.
//! Its settings last for one transaction, because those of a session would reach the pool's other
//! clients. A pooler in session mode is refused, because it looks like an idle older pooler in
//! transaction mode.

use noex_durable::backend::BackendError;
use tokio_postgres::{Client, Error, Statement};

use crate::postgres::endpoint::login::{Cause, LoginError};
use crate::postgres::endpoint::rewriter::{NAME_START, PRELUDE_MARKS};
use crate::postgres::statements::errors::unavailable;
use crate::postgres::statements::settings;

pub(super) const UNSUPPORTED: &str = "NOEX_STORE_PREPARED_STATEMENTS is on, but the pooler does \
    not keep track of prepared statements; use PgBouncer 1.21 or later with pool_mode = transaction \
    and max_prepared_statements above 0, or remove the variable";

/// Keeps the check in one session. The server ends the transaction if this node freezes.
const BEGIN: &str =
    "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = '5s'";

/// A number that changes whenever a column of a store is altered.
const COLUMNS_VERSION: &str = "(
    SELECT coalesce(sum(a.xmin::text::bigint), 0)::bigint FROM pg_attribute a
    WHERE attrelid = ANY (ARRAY(
        SELECT oid FROM pg_class WHERE relname ^@ 'noex_' AND relkind IN ('r', 'p')
    ))
)";

#[derive(Debug)]
pub(super) struct Prelude {
    /// Dropping a statement would close it.
    statements: Vec<Statement>,
    columns_version: i64,
}

impl Prelude {
    /// Prepares the prelude, and fails if the pooler does not keep track of prepared statements.
    pub(super) async fn prepare(client: &Client) -> Result<Self, LoginError> {
        match Self::prepare_and_check(client).await {
            Ok(Some(prelude)) => Ok(prelude),
            Ok(None) => Err(LoginError::new(Cause::Refused, UNSUPPORTED)),
            Err(error) => Err(unavailable(&error).into()),
        }
    }

    pub(super) async fn set_lock_timeout(
        &mut self,
        client: &Client,
        lock_timeout: &str,
    ) -> Result<(), BackendError> {
        let [_isolation, settings] = texts(lock_timeout);
        let statement = client
            .prepare(&settings)
            .await
            .map_err(|error| unavailable(&error))?;
        self.statements.push(statement);
        Ok(())
    }

    /// Adds the version of the columns to a statement.
    ///
    /// A prepared statement fails permanently once the type of its result has changed. The pooler
    /// identifies statements by their text, so a new connection would otherwise get the same one.
    pub(super) fn versioned(&self, text: &str) -> String {
        format!("{text} /* {} */", self.columns_version)
    }

    /// A pooler that keeps track of statements gives them its own names. So the check looks for
    /// itself under the original name. Unlike a trial run, this can't pass by chance on an idle pool.
    async fn prepare_and_check(client: &Client) -> Result<Option<Self>, Error> {
        let [isolation, settings] = texts(settings::LONG_LOCK_TIMEOUT);
        let check = format!(
            "SELECT {COLUMNS_VERSION} WHERE NOT EXISTS (
                SELECT FROM pg_prepared_statements
                WHERE name ^@ '{NAME_START}' AND statement = current_query()
            )"
        );
        let ((), isolation, settings, check) = tokio::try_join!(
            biased;
            client.batch_execute(BEGIN),
            client.prepare(&isolation),
            client.prepare(&settings),
            client.prepare(&check),
        )?;

        // Unneeded statements are closed before the `COMMIT`, while the session is still the same.
        let statements = vec![isolation, settings];
        let prelude = match client.query_opt(&check, &[]).await? {
            Some(row) => Some(Self {
                statements,
                columns_version: row.try_get(0)?,
            }),
            None => {
                drop(statements);
                None
            }
        };
        drop(check);
        client.batch_execute("COMMIT").await?;
        Ok(prelude)
    }
}

fn texts(lock_timeout: &str) -> [String; 2] {
    let [isolation_mark, settings_mark] = PRELUDE_MARKS;
    [
        format!("{isolation_mark} {}", settings::ISOLATION),
        format!("{settings_mark} {}", settings::for_prelude(lock_timeout)),
    ]
}
