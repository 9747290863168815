//! `Session`: what runs statements, and the rights that it needs.

use noex_durable::backend::BackendError;
use tokio_postgres::types::ToSql;

use super::sql::Statement;

pub(crate) const READER: &[&str] = &["SELECT"];

pub(crate) const WRITER: &[&str] = &["SELECT", "INSERT", "UPDATE", "DELETE"];

pub(crate) type Parameters<'a> = &'a [&'a (dyn ToSql + Sync)];

/// Runs statements.
pub(crate) trait Session: Sync {
    fn run(
        &self,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
    ) -> impl Future<Output = Result<Vec<tokio_postgres::Row>, BackendError>> + Send;

    /// Counts the connections that have replaced the first one.
    fn reconnects(&self) -> u64 {
        0
    }
}
