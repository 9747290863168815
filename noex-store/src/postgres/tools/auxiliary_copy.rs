//! Exports, imports and removes all auxiliary rows, for a copy of a store.

use std::sync::Arc;

use noex_durable::backend::auxiliary::{Receiver, ReceiverSlot};
use noex_durable::backend::{Answer, BackendError, Key, LeaseId, StoredTime};
use tokio_postgres::Row;

use crate::portable::{AuxiliaryRow, AuxiliaryTable, Export, Portable};
use crate::postgres::reading::auxiliary_client::{
    IfDenied, bytes_of, listed_receipt, message_of, view_of,
};
use crate::postgres::statements::auxiliary_sql as sql;
use crate::postgres::statements::columns::{number, optional_number};
use crate::postgres::statements::session::Parameters;
use crate::postgres::statements::sql::Statement;
use crate::postgres::store::postgres_store::PostgresStore;
use crate::postgres::writing::auxiliary_writes::{AuxiliaryWrites, MessageRow};

/// The position of a row: its kind and key, and what else orders the rows of its table.
struct Position<'a> {
    kind: &'a str,
    key: &'a [u8],
    bytes: &'a [u8],
    number: i64,
}

impl Position<'_> {
    /// The position before all rows.
    const START: Self = Self {
        kind: "",
        key: &[],
        bytes: &[],
        number: -1,
    };
}

impl Export for PostgresStore {
    fn export<'a>(
        &'a self,
        table: AuxiliaryTable,
        after: Option<&'a AuxiliaryRow>,
    ) -> Answer<'a, Vec<AuxiliaryRow>> {
        Box::pin(async move {
            let statement = match table {
                AuxiliaryTable::Receipts => &sql::EXPORT_RECEIPTS,
                AuxiliaryTable::Messages => &sql::EXPORT_MESSAGES,
                AuxiliaryTable::Trims => &sql::EXPORT_TRIMS,
                AuxiliaryTable::Entries => &sql::EXPORT_ENTRIES,
                AuxiliaryTable::Views => &sql::EXPORT_VIEWS,
            };
            let after = after.map_or(Position::START, position_of);
            let mut rows = self.export_page(statement, after).await?;
            if matches!(table, AuxiliaryTable::Entries) {
                rows = self.skip_trimmed(rows).await?;
            }
            rows.iter().map(|row| row_of(table, row)).collect()
        })
    }
}

impl PostgresStore {
    /// Returns the entries of `page` that are not trimmed, or else those of the next page that has any.
    async fn skip_trimmed(&self, mut page: Vec<Row>) -> Result<Vec<Row>, BackendError> {
        let is_trimmed = |row: &Row| row.get::<_, i64>("number") < row.get::<_, i64>("first");
        while page.iter().all(is_trimmed)
            && let Some(last) = page.pop()
        {
            let last_trimmed = Position {
                kind: last.get("kind"),
                key: last.get("key"),
                bytes: &[],
                number: last.get::<_, i64>("first") - 1,
            };
            page = self.export_page(&sql::EXPORT_ENTRIES, last_trimmed).await?;
        }
        page.retain(|row| !is_trimmed(row));
        Ok(page)
    }

    async fn export_page(
        &self,
        statement: &Statement<'_>,
        after: Position<'_>,
    ) -> Result<Vec<Row>, BackendError> {
        let parameters: Parameters<'_> = &[&after.kind, &after.key, &after.bytes, &after.number];
        self.auxiliary
            .scan(IfDenied::Fail, statement, parameters)
            .await
    }
}

impl Portable for PostgresStore {
    fn import(&self, lease: LeaseId, rows: Arc<[AuxiliaryRow]>) -> Answer<'_, ()> {
        Box::pin(async move {
            let mut all = AuxiliaryWrites::default();
            for row in &*rows {
                match row {
                    AuxiliaryRow::Receipt(key, receipt) => all.receipts.push(1, key, receipt),
                    AuxiliaryRow::Message(to, message) => {
                        all.put.push(
                            1,
                            &to.key,
                            MessageRow {
                                slot: to.slot,
                                id: &message.id,
                                message,
                            },
                        );
                    }
                    AuxiliaryRow::Trim(key, first) if key.is_remnant() => {
                        all.remnants.push(1, key, (key.key.clone(), *first));
                    }
                    AuxiliaryRow::Trim(key, first) => all.trims.push(1, key, *first),
                    AuxiliaryRow::Entry(key, number, data, time) if self.is_migrated => {
                        all.copied_entries.push(1, key, (*number, data, *time));
                    }
                    AuxiliaryRow::Entry(key, number, data, _) => {
                        all.entries.push(1, key, (*number, data));
                    }
                    AuxiliaryRow::View(key, view) => all.views.push(1, key, view),
                }
            }

            let highest = all.put.values().map(|row| row.id.number).max();
            let frame = match highest {
                Some(number) if number.is_assigned() => &sql::IMPORT_MESSAGES,
                Some(_) | None => &sql::IMPORT,
            };
            let highest = highest.map(|number| number.to_stored().cast_signed());
            let parameters: Parameters<'_> = &[&lease.cast_signed(), &highest];
            self.writer(lease).run(frame, parameters, all).await?;
            Ok(())
        })
    }

    fn clear(&self, lease: LeaseId) -> Answer<'_, bool> {
        Box::pin(async move {
            let obstacle = self
                .auxiliary
                .access
                .obstacle(&*self.auxiliary.scans)
                .await?;
            if obstacle.is_some_and(|obstacle| !obstacle.may_have_rows) {
                return Ok(false);
            }
            let parameters: Parameters<'_> = &[&lease.cast_signed()];
            let rows = self.auxiliary.scan(IfDenied::Fail, &sql::CLEAR, parameters);
            Ok(rows.await?.first().ok_or(BackendError::LeaseLost)?.get(0))
        })
    }
}

fn position_of(row: &AuxiliaryRow) -> Position<'_> {
    let (key, bytes, number): (_, &[u8], _) = match row {
        AuxiliaryRow::Receipt(key, receipt) => (key, &receipt.id, receipt.part.into()),
        AuxiliaryRow::Message(to, message) => {
            (&to.key, &message.id.lane, message.id.number.to_stored())
        }
        AuxiliaryRow::Entry(key, number, ..) => (key, &[], *number),
        AuxiliaryRow::Trim(key, _) | AuxiliaryRow::View(key, _) => (key, &[], 0),
    };
    Position {
        kind: &key.kind,
        key: &key.key.0,
        bytes,
        number: number.cast_signed(),
    }
}

fn row_of(table: AuxiliaryTable, row: &Row) -> Result<AuxiliaryRow, BackendError> {
    let key = Key::new(
        row.get::<_, &str>("kind"),
        row.get::<_, &[u8]>("key").into(),
    );
    Ok(match table {
        AuxiliaryTable::Receipts => AuxiliaryRow::Receipt(key, listed_receipt(row)?),
        AuxiliaryTable::Messages => {
            let slot = ReceiverSlot::from_stored(row.get("slot"));
            AuxiliaryRow::Message(Receiver { key, slot }, message_of(row))
        }
        AuxiliaryTable::Trims => AuxiliaryRow::Trim(key, number(row, 0)),
        AuxiliaryTable::Entries => {
            let time = optional_number(row, 4).map(StoredTime::from_millis);
            AuxiliaryRow::Entry(key, number(row, 0), bytes_of(row, 1), time)
        }
        AuxiliaryTable::Views => AuxiliaryRow::View(key, view_of(row)),
    })
}
