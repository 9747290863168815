//! Reads the schema of a file, and migrates it.

use std::io;

use redb::{Error, ReadableDatabase, ReadableTable, TableDefinition, TableError, WriteTransaction};

use crate::schema::Schema;

/// The version and the revision of the schema. No release may change this table.
pub(super) const SCHEMA: TableDefinition<'_, (), (u32, u32)> = TableDefinition::new("noex_schema");

/// The version of a file from its first auxiliary row on. Earlier releases refuse it, because their
/// copies and backups would leave these rows out.
const AUXILIARY_VERSION: u32 = 2;

/// The version of a file while a lane of messages is only partly indexed. Earlier releases would
/// handle its messages out of order, or never. A file that was closed has no such lane.
const UNFINISHED_VERSION: u32 = 3;

/// Returns the schema of the file. A newer version is an IO error that contains a
/// [`NewerSchema`](crate::schema::NewerSchema).
pub(super) fn schema_of(database: &impl ReadableDatabase) -> Result<Schema, Error> {
    let table = match database.begin_read()?.open_table(SCHEMA) {
        Err(TableError::TableDoesNotExist(_)) => return Ok(Schema::FIRST),
        table => table?,
    };
    let row = table.get(())?.map(|guard| guard.value());
    let (version, revision) = row.ok_or_else(|| Error::Corrupted("no schema version".into()))?;
    Schema { version, revision }
        .check_up_to(UNFINISHED_VERSION)
        .map_err(|newer| io::Error::other(newer).into())
}

/// Brings the file to the current schema. The only migration records the schema.
pub(super) fn migrate(transaction: &WriteTransaction) -> Result<(), Error> {
    raise(transaction, Schema::CURRENT.version)
}

/// Records that the file has auxiliary rows.
pub(super) fn require_auxiliary(transaction: &WriteTransaction) -> Result<(), Error> {
    raise(transaction, AUXILIARY_VERSION)
}

/// Records whether the file, which has auxiliary rows, has lanes that are only partly indexed.
pub(super) fn record_unfinished_lanes(
    transaction: &WriteTransaction,
    has_some: bool,
) -> Result<(), Error> {
    let version = if has_some {
        UNFINISHED_VERSION
    } else {
        AUXILIARY_VERSION
    };
    let mut table = transaction.open_table(SCHEMA)?;
    let (old_version, revision) = table.get(())?.map_or((0, 0), |guard| guard.value());
    if old_version != version {
        table.insert((), (version, revision))?;
    }
    Ok(())
}

fn raise(transaction: &WriteTransaction, version: u32) -> Result<(), Error> {
    let mut table = transaction.open_table(SCHEMA)?;
    let (old_version, old_revision) = table.get(())?.map_or((0, 0), |guard| guard.value());
    let version = old_version.max(version);
    let revision = old_revision.max(Schema::CURRENT.revision);
    table.insert((), (version, revision))?;
    Ok(())
}
