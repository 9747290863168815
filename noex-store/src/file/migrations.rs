//! Reads the schema of a file, and migrates it.

use std::io;

use redb::{Error, ReadableDatabase, ReadableTable, TableDefinition, TableError, WriteTransaction};

use crate::schema::Schema;

/// The version and the revision of the schema. No release may change this table.
pub(super) const SCHEMA: TableDefinition<'_, (), (u32, u32)> = TableDefinition::new("noex_schema");

/// The version of a file from its first auxiliary row on. Earlier releases refuse it, because their
/// copies and backups would leave these rows out.
const AUXILIARY_VERSION: u32 = 2;

/// Returns the schema of the file. A newer version is an IO error that contains a
/// [`NewerSchema`](crate::schema::NewerSchema).
pub(super) fn schema_of(database: &impl ReadableDatabase) -> Result<Schema, Error> {
    let table = match database.begin_read()?.open_table(SCHEMA) {
        Err(TableError::TableDoesNotExist(_)) => return Ok(Schema::FIRST),
        table => table?,
    };
    let row = table.get(())?.map(|guard| guard.value());
    let (version, revision) = row.ok_or_else(|| Error::Corrupted("no schema version".into()))?;
    let schema = Schema { version, revision }.check_up_to(AUXILIARY_VERSION);
    schema.map_err(|newer| io::Error::other(newer).into())
}

/// Brings the file to the current schema. The only migration records the schema.
pub(super) fn migrate(transaction: &WriteTransaction) -> Result<(), Error> {
    raise(transaction, Schema::CURRENT.version)
}

/// Records that the file has auxiliary rows.
pub(super) fn require_auxiliary(transaction: &WriteTransaction) -> Result<(), Error> {
    raise(transaction, AUXILIARY_VERSION)
}

fn raise(transaction: &WriteTransaction, version: u32) -> Result<(), Error> {
    let mut table = transaction.open_table(SCHEMA)?;
    let (old_version, old_revision) = table.get(())?.map_or((0, 0), |guard| guard.value());
    let version = old_version.max(version);
    let revision = old_revision.max(Schema::CURRENT.revision);
    table.insert((), (version, revision))?;
    Ok(())
}
