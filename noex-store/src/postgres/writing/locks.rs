//! Finds the locks of other clients, without waiting for them.

use std::collections::BTreeSet;

use noex_durable::backend::auxiliary::MessageId;
use noex_durable::backend::{BackendError, Blocker, Commit, Key};
use tokio_postgres::types::Type;

use super::writes::Writer;
use crate::postgres::connecting::channel::Channel;
use crate::postgres::statements::columns::{column, kind_of, number};
use crate::postgres::statements::session::Parameters;
use crate::postgres::statements::sql::Statement;

/// Lists the tables that can't be written, because such a lock is granted or is first in the queue.
static TABLES: Statement<'_> = Statement {
    text: "
    SELECT relname::text FROM pg_locks JOIN pg_class ON pg_class.oid = relation
    WHERE locktype = 'relation'
        AND mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
        AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
        AND relnamespace = (
            SELECT relnamespace FROM pg_class WHERE oid = (SELECT tableoid FROM {schema}.noex_store)
        ) AND {guard}",
    types: &[],
};

/// Returns the indexes of those `$wanted` rows of a `$table` that exist, and can't be locked.
macro_rules! locked_rows {
    ($table:literal, $wanted:literal, $condition:literal, $types:expr) => {
        Statement {
            text: concat!(
                "SELECT n - 1 FROM ",
                $wanted,
                " WHERE {guard} AND (
                    SELECT true FROM {schema}.",
                $table,
                " WHERE ",
                $condition,
                " LIMIT 1
                ) AND (
                    SELECT true FROM {schema}.",
                $table,
                " WHERE ",
                $condition,
                "
                    LIMIT 1 FOR NO KEY UPDATE SKIP LOCKED
                ) IS NULL"
            ),
            types: $types,
        }
    };
    ($table:literal) => {
        locked_rows!(
            $table,
            "unnest($1, $2) WITH ORDINALITY wanted (kind, key, n)",
            "kind = wanted.kind AND key BETWEEN wanted.key AND wanted.key ORDER BY key",
            &[Type::TEXT_ARRAY, Type::BYTEA_ARRAY]
        )
    };
}

static STATES: Statement<'_> = locked_rows!("noex_state");
static VIEWS: Statement<'_> = locked_rows!("noex_view");
static TRIMS: Statement<'_> = locked_rows!("noex_trim");
static MESSAGES: Statement<'_> = locked_rows!(
    "noex_message",
    "unnest($1, $2, $3, $4) WITH ORDINALITY wanted (kind, key, lane, number, n)",
    "(kind, key, lane) = (wanted.kind, wanted.key, wanted.lane)
        AND number BETWEEN wanted.number AND wanted.number ORDER BY number",
    &[
        Type::TEXT_ARRAY,
        Type::BYTEA_ARRAY,
        Type::BYTEA_ARRAY,
        Type::INT8_ARRAY
    ]
);

/// Returns a row if lease `$1` exists, and a write would wait for it.
static LEASE: Statement<'_> = Statement {
    text: "
    SELECT FROM {schema}.noex_lease WHERE id = $1 AND {guard}
        AND NOT EXISTS (SELECT FROM {schema}.noex_lease WHERE id = $1 FOR KEY SHARE SKIP LOCKED)",
    types: &[Type::INT8],
};

/// Lists the clients that requests of this application wait for. Any user may see these columns.
static BLOCKERS: Statement<'_> = Statement {
    text: "
    WITH waiting AS (
        SELECT pid FROM pg_stat_activity
        WHERE wait_event_type = 'Lock' AND datname = current_database() AND usename = session_user
            AND application_name = current_setting('application_name')
    )
    SELECT DISTINCT blocker::bigint, coalesce(usename::text, ''), coalesce(application_name, '')
    FROM waiting, unnest(pg_blocking_pids(waiting.pid)) blocker
        LEFT JOIN pg_stat_activity activity ON activity.pid = blocker
    WHERE blocker NOT IN (TABLE waiting) AND {guard}",
    types: &[],
};

pub(crate) async fn blockers(channel: &Channel) -> Result<Vec<Blocker>, BackendError> {
    let rows = channel.try_execute(&BLOCKERS, &[]).await?;
    Ok(column(&rows, |row| Blocker {
        pid: number(row, 0) as u32,
        user: row.get(1),
        application: row.get(2),
    }))
}

impl Writer<'_> {
    /// Returns the keys of the commits that need a table or a row that is locked.
    pub(crate) async fn locked(self, all: &[Commit]) -> Result<BTreeSet<Key>, BackendError> {
        let mut locked = BTreeSet::from_iter(all.iter().map(|commit| commit.row.key.clone()));
        match self.unlocked(all).await {
            Ok(free) => {
                for commit in free {
                    locked.remove(&commit.row.key);
                }
            }
            // This is a table that all commits need, or a lock that has just begun.
            Err(BackendError::Locked) => {}
            Err(error) => return Err(error),
        }
        Ok(locked)
    }

    async fn unlocked(self, all: &[Commit]) -> Result<Vec<&Commit>, BackendError> {
        let lease: Parameters<'_> = &[&self.lease.cast_signed()];
        if !self.channel.try_execute(&LEASE, lease).await?.is_empty() {
            return Ok(Vec::new());
        }
        let tables = self.channel.try_execute(&TABLES, &[]).await?;
        let mut free = Vec::from_iter(all);
        for table in &tables {
            free.retain(|commit| !writes_to(commit, table.get(0)));
        }
        let mut locked = self.locked_rows(&STATES, "noex_state", &free).await?;
        // Without access to these tables, the write says what is wrong.
        if free.iter().any(|commit| commit.auxiliary.is_some())
            && self.access.obstacle(self.channel).await?.is_none()
        {
            locked.extend(self.locked_rows(&VIEWS, "noex_view", &free).await?);
            locked.extend(self.locked_rows(&TRIMS, "noex_trim", &free).await?);
            locked.extend(self.locked_messages(&free).await?);
        }
        free.retain(|commit| !locked.contains(&commit.row.key));
        Ok(free)
    }

    /// Asks a `table` that has one row for each key.
    async fn locked_rows<'a>(
        self,
        statement: &Statement<'_>,
        table: &str,
        commits: &[&'a Commit],
    ) -> Result<BTreeSet<&'a Key>, BackendError> {
        let mut keys = Vec::new();
        for &commit in commits {
            if writes_to(commit, table) {
                keys.push(&commit.row.key);
            }
        }
        if keys.is_empty() {
            return Ok(BTreeSet::new());
        }

        let parameters: Parameters<'_> = &[
            &column(&keys, |server| kind_of(&server.kind)),
            &column(&keys, |server| &*server.key.0),
        ];
        let rows = self.channel.try_execute(statement, parameters).await?;
        Ok(rows
            .iter()
            .map(|row| keys[number(row, 0) as usize])
            .collect())
    }

    async fn locked_messages<'a>(
        self,
        commits: &[&'a Commit],
    ) -> Result<Vec<&'a Key>, BackendError> {
        let mut wanted: Vec<(&Key, &MessageId)> = Vec::new();
        for &commit in commits {
            if let Some(auxiliary) = &commit.auxiliary {
                wanted.extend(auxiliary.own.keys().map(|id| (&commit.row.key, id)));
            }
        }
        if wanted.is_empty() {
            return Ok(Vec::new());
        }

        let parameters: Parameters<'_> = &[
            &column(&wanted, |(server, _)| kind_of(&server.kind)),
            &column(&wanted, |(server, _)| &*server.key.0),
            &column(&wanted, |(_, id)| &*id.lane),
            &column(&wanted, |(_, id)| id.number.to_stored().cast_signed()),
        ];
        let rows = self.channel.try_execute(&MESSAGES, parameters).await?;
        Ok(column(&rows, |row| {
            let (key, _) = wanted[number(row, 0) as usize];
            key
        }))
    }
}

fn writes_to(commit: &Commit, table: &str) -> bool {
    let is_deletion = commit.row.data.is_none();
    match (table, commit.auxiliary.as_deref()) {
        ("noex_state", _) => true,
        ("noex_receipt", Some(rows)) => !rows.receipts.is_empty(),
        ("noex_message", Some(rows)) => {
            is_deletion || !rows.sent.is_empty() || !rows.own.is_empty()
        }
        ("noex_log", Some(rows)) => !rows.entries.is_empty(),
        ("noex_trim", Some(rows)) => rows.first.is_some(),
        ("noex_view", Some(rows)) => is_deletion || rows.view.is_some(),
        _ => false,
    }
}
