//! Reads the schema of a file, and migrates it.

use std::io;

use redb::{Error, ReadableDatabase, ReadableTable, TableDefinition, TableError, WriteTransaction};

use crate::schema::Schema;

/// The version and the revision of the schema. No release may change this table.
pub(super) const SCHEMA: TableDefinition<'_, (), (u32, u32)> = TableDefinition::new("noex_schema");

/// Returns the schema of the file. A newer version is an IO error that contains a
/// [`NewerSchema`](crate::schema::NewerSchema).
pub(super) fn schema_of(database: &impl ReadableDatabase) -> Result<Schema, Error> {
    let table = match database.begin_read()?.open_table(SCHEMA) {
        Err(TableError::TableDoesNotExist(_)) => return Ok(Schema::FIRST),
        table => table?,
    };
    let row = table.get(())?.map(|it| it.value());
    let (version, revision) = row.ok_or_else(|| Error::Corrupted("no schema version".into()))?;
    let schema = Schema { version, revision }.check();
    schema.map_err(|newer| io::Error::other(newer).into())
}

/// Brings the file to the current schema. The only migration records the schema.
pub(super) fn migrate(transaction: &WriteTransaction) -> Result<(), Error> {
    let Schema { version, revision } = Schema::CURRENT;
    transaction
        .open_table(SCHEMA)?
        .insert((), (version, revision))?;
    Ok(())
}
