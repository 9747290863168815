//! `PostgresRows`: one connection that only reads. It needs no other right than `SELECT`.

use std::sync::Arc;
use std::time::Duration;

use noex_durable::backend::auxiliary_tables::AuxiliaryTables;
use noex_durable::backend::pages::{Reading, Rows};
use noex_durable::backend::{BackendError, Key, Scan, StateInfo, StoreError, StoredRow, Usage};

use super::usage;
use crate::postgres::connecting::connection::{Connection, Tables, within};
use crate::postgres::connecting::locate::locate;
use crate::postgres::connecting::primary::open_primary;
use crate::postgres::connecting::timeouts::OPEN_TIMEOUT;
use crate::postgres::reading::auxiliary_client::AuxiliaryClient;
use crate::postgres::reading::reads;
use crate::postgres::schema::auxiliary_access::AuxiliaryAccess;
use crate::postgres::schema::existing::no_store;
use crate::postgres::statements::session::{Parameters, READER, Session};
use crate::postgres::statements::sql::Statement;

/// Longer than that of a node, because no call waits for the answer, and it is not retried.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(crate) struct PostgresRows {
    session: Arc<ToolSession>,
    auxiliary: AuxiliaryClient<ToolSession>,
}

/// The connection of a tool.
#[derive(Debug)]
pub(super) struct ToolSession {
    pub(super) connection: Connection,
    pub(super) tables: Tables,
}

impl PostgresRows {
    pub(crate) async fn open(url: &str) -> Result<Self, StoreError> {
        let mut address = Box::pin(locate(url)).await?;
        address.allow_read_only();
        let connect = async {
            let connection = open_primary(address.clone()).await?.read_only();
            let store = match connection.location().await? {
                (_, Some(namespace)) => {
                    connection.check_visible(&namespace).await?;
                    Some(connection.store(&namespace).await?)
                }
                (_, None) => None,
            };
            Ok((connection, store))
        };
        let (connection, store) = within(OPEN_TIMEOUT, Box::pin(connect))
            .await
            .map_err(|error| StoreError::Unavailable(format!("{address:?}: {error}")))?;

        let (tables, schema) = store.ok_or_else(|| no_store(&address))?;
        schema
            .check()
            .map_err(|newer| StoreError::Invalid(format!("{address:?}: {newer}")))?;

        let session = Arc::new(ToolSession { connection, tables });
        let auxiliary = AuxiliaryClient::new(
            AuxiliaryAccess::new(READER),
            Arc::clone(&session),
            Arc::clone(&session),
        );
        Ok(Self { session, auxiliary })
    }

    pub(crate) fn id(&self) -> u64 {
        self.session.tables.id.cast_unsigned()
    }
}

impl Session for ToolSession {
    async fn run(
        &self,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
    ) -> Result<Vec<tokio_postgres::Row>, BackendError> {
        let Self { connection, tables } = self;
        connection
            .query(tables, statement, parameters, REQUEST_TIMEOUT)
            .await
    }
}

impl Rows for PostgresRows {
    fn read<'a>(&'a self, keys: &'a [Key]) -> Reading<'a, Vec<Option<StoredRow>>> {
        Box::pin(async { Ok(reads::read(&*self.session, keys, None).await?) })
    }

    fn scan<'a>(&'a self, scan: &'a Scan) -> Reading<'a, Vec<StateInfo>> {
        Box::pin(async { Ok(reads::scan(&*self.session, scan).await?) })
    }

    fn kinds(&self) -> Reading<'_, Vec<String>> {
        Box::pin(async { Ok(reads::kinds(&*self.session).await?) })
    }

    fn usage(&self) -> Reading<'_, Usage> {
        Box::pin(async { Ok(usage::measure(&self.auxiliary).await?) })
    }

    fn auxiliary(&self) -> &dyn AuxiliaryTables {
        &self.auxiliary
    }
}
