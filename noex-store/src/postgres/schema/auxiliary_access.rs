//! `AuxiliaryAccess`: whether the tables of `auxiliary.sql` exist, and this user may use them.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use noex_core::report;
use noex_durable::backend::BackendError;
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_postgres::Row;

use crate::postgres::statements::session::{Parameters, Session};
use crate::postgres::statements::sql::Statement;
use crate::postgres::statements::{auxiliary_sql, row_security};

const MISSING: &str = "the store has no tables for request ids, durable messages, logs and views; \
    start a node as the owner of the store's tables, or have the owner run the `sql` that each node \
    logs at its start; running nodes need no restart";

/// For how long deletions don't ask again after an obstacle.
const DENIAL_TIME: Duration = Duration::from_secs(1);

/// The server is asked before each statement, until it grants access. It is asked again after an
/// error.
#[derive(Debug)]
pub(crate) struct AuxiliaryAccess {
    rights: &'static [&'static str],
    is_granted: AtomicBool,
    /// Whether access was ever granted. If the tables are missing then, a restore may bring them back.
    was_granted: AtomicBool,
    /// When a deletion has last met an obstacle.
    denied_at: Mutex<Option<Instant>>,
}

/// Why the tables can't be used.
#[derive(Debug)]
pub(crate) struct Obstacle {
    /// The cause, and what to do about it.
    pub(crate) remedy: String,
    pub(crate) is_missing: bool,
    /// Otherwise it is certain that they have no rows.
    pub(crate) may_have_rows: bool,
}

impl AuxiliaryAccess {
    pub(crate) const fn new(rights: &'static [&'static str]) -> Self {
        Self {
            rights,
            is_granted: AtomicBool::new(false),
            was_granted: AtomicBool::new(false),
            denied_at: Mutex::new(None),
        }
    }

    /// Returns `true` if the tables are known to be usable.
    pub(crate) fn is_granted(&self) -> bool {
        self.is_granted.load(Relaxed)
    }

    pub(crate) async fn obstacle(
        &self,
        session: &impl Session,
    ) -> Result<Option<Obstacle>, BackendError> {
        if self.is_granted() {
            return Ok(None);
        }

        let rows = session.run(&auxiliary_sql::ACCESS, &[&self.rights]).await?;
        let row = rows.first().expect("an aggregate has a row");
        let exists: bool = row.get(0);
        let is_granted: bool = row.get(1);
        let hidden: Option<Vec<String>> = row.get(5);
        if exists && is_granted && hidden.is_none() {
            self.is_granted.store(true, Relaxed);
            self.was_granted.store(true, Relaxed);
            return Ok(None);
        }

        let remedy = if let Some(tables) = hidden {
            row_security::remedy(&tables, row.get(4), self.rights)
        } else if exists {
            format!(
                "this user lacks rights on the store's tables for request ids, durable messages, \
                 logs and views; have their owner run: GRANT {} ON {} TO {};",
                self.rights.join(", "),
                row.get::<_, &str>(3),
                row.get::<_, &str>(4),
            )
        } else {
            MISSING.into()
        };

        let was_granted = self.was_granted.load(Relaxed);
        if was_granted {
            report!(
                warn,
                EventKind::StoreNotMigrated,
                error = remedy,
                "tables of the store can no longer be used: request ids, durable messages, logs and \
                 views wait or fail until they can"
            );
        }
        Ok(Some(Obstacle {
            remedy,
            is_missing: !exists,
            may_have_rows: was_granted || row.get(2),
        }))
    }

    /// Returns `true` if the deletion of a state can remove its auxiliary rows. A program that needs
    /// none of these tables must not pay a round trip for each deletion.
    pub(crate) async fn admits_deletions(
        &self,
        session: &impl Session,
    ) -> Result<bool, BackendError> {
        let denied_at = *self.denied_at.lock();
        if !self.is_granted() && denied_at.is_some_and(|time| time.elapsed() < DENIAL_TIME) {
            return Ok(false);
        }
        let is_denied = self.obstacle(session).await?.is_some();
        *self.denied_at.lock() = is_denied.then(Instant::now);
        Ok(!is_denied)
    }

    /// Fails with `BadData` if there is an obstacle.
    pub(crate) async fn check(&self, session: &impl Session) -> Result<(), BackendError> {
        match self.obstacle(session).await? {
            Some(obstacle) => Err(BackendError::BadData(obstacle.remedy)),
            None => Ok(()),
        }
    }

    /// Runs a statement that uses the tables. If it fails, they are checked before the next one.
    pub(crate) async fn run(
        &self,
        session: &impl Session,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        let rows = session.run(statement, parameters).await;
        // A lock says nothing about the rights. Any other error may come from a revoked right or a
        // dropped table.
        if let Err(error) = &rows
            && *error != BackendError::Locked
        {
            self.is_granted.store(false, Relaxed);
        }
        rows
    }
}
