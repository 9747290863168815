//! `StandbyWait`: how a read waits for the synchronous standby, if the server has one.
//!
//! Otherwise a read could return a commit that the standby lacks, because its wait was cancelled or
//! the server has restarted. And a former primary would answer with stale states.
//!
//! PostgreSQL only waits for the standby after a write. So once per batch of reads, noex commits an
//! empty logical decoding message, which uses a transaction ID. Without the privilege to call
//! `pg_logical_emit_message`, it locks a row instead, which uses up multixact IDs, and makes
//! autovacuum freeze tables more often.

/// A condition that is true if this user may use [`StandbyWait::Message`], as all may by default.
pub(crate) const MAY_EMIT: &str = "(
    SELECT bool_and(has_function_privilege(oid, 'EXECUTE')) IS TRUE FROM pg_proc
    WHERE proname = 'pg_logical_emit_message'
)";

/// What a read adds to the write-ahead log, after all that it can see. A commit only waits if its
/// transaction has written something there.
#[derive(Debug, Clone, Copy)]
pub(crate) enum StandbyWait {
    /// An empty message.
    Message,
    /// A lock on a row. Each read that overlaps with another one uses up a multixact id.
    RowLock,
    /// Nothing, so the read needs no right to write, and works on a standby.
    Never,
}

impl StandbyWait {
    /// Returns a true condition that causes the wait.
    ///
    /// `walproposer` is the storage of Neon. It is no standby: a server only starts with what is
    /// there.
    pub(crate) const fn condition(self) -> &'static str {
        match self {
            Self::Message => {
                "{guard} AND (SELECT CASE
                    WHEN current_setting('synchronous_standby_names') IN ('', 'walproposer')
                    THEN true
                    ELSE pg_logical_emit_message(true, 'noex', ''::text) IS NOT NULL
                END)"
            }
            Self::RowLock => {
                "{guard} AND (SELECT count(*) >= 0 FROM (
                    SELECT FROM {schema}.noex_store
                    WHERE current_setting('synchronous_standby_names') NOT IN ('', 'walproposer')
                    FOR KEY SHARE
                ) locked)"
            }
            Self::Never => "{guard}",
        }
    }
}
