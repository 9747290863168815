//! `noex store patches`: turns patches on or off, while nodes run.
//!
//! `on` sets the schema's version to 3, and fails while a release that can't read patches has a
//! lease. `off` clears the switch, stores each state whole, and only then lowers the version. So it
//! needs no node, and can be repeated after an interruption. It ends with one scan of all states,
//! which has no timeout.

use std::time::Duration;

use noex_durable::backend::{BackendError, Key, StoreError};
use tokio::time::sleep;
use tokio_postgres::types::Type;

use super::postgres_rows::ToolSession;
use crate::postgres::connecting::connection::within;
use crate::postgres::connecting::locate::locate;
use crate::postgres::connecting::primary::open_primary;
use crate::postgres::connecting::timeouts::OPEN_TIMEOUT;
use crate::postgres::formats::layouts::patch_layout;
use crate::postgres::formats::patch::head_of;
use crate::postgres::reading::reads;
use crate::postgres::schema::existing::no_store;
use crate::postgres::schema::migrations::altering;
use crate::postgres::statements::columns::column;
use crate::postgres::statements::session::Session;
use crate::postgres::statements::sql::Statement;
use crate::schema::Schema;

/// The leases of earlier releases have a lower `beat` than [`BEGIN_LEASE`](crate::postgres::statements::sql::BEGIN_LEASE)
/// gives them. The first release reads no version, so a constraint keeps its nodes out.
const TURN_ON: &str = concat!(
    r#"
    LOCK noex_lease;
    DO $$ BEGIN
        IF EXISTS (SELECT FROM noex_lease WHERE beat < 1000000000000) THEN
            RAISE 'a node of an earlier release has a lease; upgrade it first, or, if it was '
                'killed, let a node of this release run for some seconds';
        END IF;
    END $$;
    ALTER TABLE noex_lease DROP CONSTRAINT IF EXISTS "run `noex store patches STORE off` first",
        ADD CONSTRAINT "run `noex store patches STORE off` first" CHECK (beat >= 1000000000000);
    ALTER TABLE noex_state ADD IF NOT EXISTS base bytea;
    ALTER TABLE noex_state ALTER base SET STORAGE EXTERNAL, DROP CONSTRAINT IF EXISTS noex_patch,
        ADD CONSTRAINT noex_patch CHECK (
            base IS NULL OR (substr(data, 1, "#,
    patch_layout!(mark_size),
    r#") = decode('"#,
    patch_layout!(hex_mark),
    r#"', 'hex')) IS TRUE
        ) NOT VALID;
    ALTER TABLE noex_store ADD IF NOT EXISTS patches boolean;
    UPDATE noex_store SET patches = true, version = 3;"#
);

/// The lock waits for the writes that have seen the old value.
const STOP_PATCHES: &str = "LOCK noex_state IN SHARE MODE; UPDATE noex_store SET patches = false;";

const ADMIT_EARLIER_RELEASES: &str = r#"
    UPDATE noex_store SET version = 1;
    SET LOCAL statement_timeout = 0;
    DO $$ BEGIN
        IF (SELECT patches FROM noex_store) OR EXISTS (SELECT FROM noex_state WHERE base IS NOT NULL)
        THEN
            RAISE 'patches were turned on again';
        END IF;
    END $$;
    ALTER TABLE noex_lease DROP CONSTRAINT IF EXISTS "run `noex store patches STORE off` first";"#;

/// Lists the keys from `$1` and `$2` on, and whether they have a patch.
static KEYS: Statement<'_> = Statement {
    text: "
    SELECT kind, key, base IS NOT NULL FROM {schema}.noex_state
    WHERE (kind, key) >= ($1, $2) AND {guard} ORDER BY kind, key LIMIT 1000",
    types: &[Type::TEXT, Type::BYTEA],
};

/// Replaces each patch with its state, if it still leads to that state. It waits for no row, so it
/// can't deadlock with the batch of a node.
static FOLD: Statement<'_> = Statement {
    text: concat!(
        "
    WITH locked AS (
        SELECT place, state FROM unnest($1, $2, $3, $4) batch (kind, key, head, state), LATERAL (
            SELECT ctid place FROM {schema}.noex_state
            WHERE kind = batch.kind AND key BETWEEN batch.key AND batch.key
                AND substr(data, 1, ",
        patch_layout!(head_size),
        ") = head
            ORDER BY key LIMIT 1 FOR NO KEY UPDATE SKIP LOCKED
        ) found WHERE {guard}
    )
    UPDATE {schema}.noex_state SET data = state, base = NULL FROM locked WHERE ctid = place"
    ),
    types: &[
        Type::TEXT_ARRAY,
        Type::BYTEA_ARRAY,
        Type::BYTEA_ARRAY,
        Type::BYTEA_ARRAY,
    ],
};

/// The number of states that one statement folds.
const FOLD_ROWS: usize = 16;

/// How often a step is tried that can meet a lock, and the pause in between.
const ATTEMPTS_MAX: usize = 5;
const RETRY_DELAY: Duration = Duration::from_millis(200);

pub(crate) async fn set_patches(url: &str, are_on: bool) -> Result<(), StoreError> {
    let address = Box::pin(locate(url)).await?;
    let failed = |error| StoreError::Unavailable(format!("{address:?}: {error}"));
    let connection = within(OPEN_TIMEOUT, Box::pin(open_primary(address.clone())))
        .await
        .map_err(failed)?;

    let (_, namespace) = connection.location().await.map_err(failed)?;
    let namespace = namespace.ok_or_else(|| no_store(&address))?;
    connection
        .check_visible(&namespace)
        .await
        .map_err(|error| failed(error.into()))?;
    let (tables, schema) = connection.store(&namespace).await.map_err(failed)?;
    let schema = schema
        .check()
        .map_err(|newer| StoreError::Invalid(format!("{address:?}: {newer}")))?;

    let session = ToolSession { connection, tables };
    if are_on {
        alter(&session, TURN_ON).await.map_err(failed)?;
    } else if schema.version == Schema::PATCHED_VERSION {
        Box::pin(turn_off(&session)).await.map_err(failed)?;
    }
    session.connection.close().await;
    Ok(())
}

async fn turn_off(session: &ToolSession) -> Result<(), BackendError> {
    alter(session, STOP_PATCHES).await?;
    let mut attempts = 0;
    while let Some(Key { kind, key }) = fold_all(session).await? {
        attempts += 1;
        if attempts == ATTEMPTS_MAX {
            return Err(BackendError::Unavailable(format!(
                "the state of {kind} {key:?} is locked or damaged, and keeps its patch"
            )));
        }
        sleep(RETRY_DELAY).await;
    }
    alter(session, ADMIT_EARLIER_RELEASES).await
}

/// Tries to fold each patch. Returns the last key that had one.
async fn fold_all(session: &ToolSession) -> Result<Option<Key>, BackendError> {
    let mut found = None;
    let mut kind = String::new();
    let mut key: Vec<u8> = Vec::new();
    loop {
        let page = session.run(&KEYS, &[&kind, &key]).await?;
        let Some(last) = page.last() else {
            return Ok(found);
        };
        kind = last.get(0);
        key = last.get(1);
        // This is the smallest key that is greater.
        key.push(0);

        let mut keys = Vec::new();
        for row in page.iter().filter(|row| row.get(2)) {
            keys.push(Key::new(
                row.get::<_, &str>(0),
                row.get::<_, &[u8]>(1).into(),
            ));
        }
        for keys in keys.chunks(FOLD_ROWS) {
            fold(session, keys).await?;
        }
        found = keys.pop().or(found);
    }
}

async fn fold(session: &ToolSession, keys: &[Key]) -> Result<(), BackendError> {
    let stored = reads::read(session, keys, None).await?;
    let states = column(&stored, |stored| stored.as_ref()?.row.data.as_deref());
    let kinds = column(keys, |server| &*server.kind);
    let keys = column(keys, |server| &*server.key.0);
    let heads = column(&states, |state| state.map(head_of));
    session
        .run(&FOLD, &[&kinds, &keys, &heads, &states])
        .await?;
    Ok(())
}

async fn alter(session: &ToolSession, statements: &str) -> Result<(), BackendError> {
    let namespace = &session.tables.namespace;
    let script = altering(namespace, statements);
    for _attempt in 1..ATTEMPTS_MAX {
        if session.connection.run_script(&script).await.is_ok() {
            return Ok(());
        }
        sleep(RETRY_DELAY).await;
    }
    session.connection.alter_tables(namespace, &script).await
}
