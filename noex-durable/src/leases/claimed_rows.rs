//! States of noex itself that no server loads. The holder of a claim reads and writes their rows.

use std::sync::Arc;

use tokio::sync::mpsc;

use super::claim::Claim;
use crate::backend::{BackendError, Key, Row, StoreError};

#[doc(hidden)]
impl Claim {
    /// Reads rows that only the holder of this claim writes.
    pub async fn read_rows(&self, keys: Vec<Key>) -> Result<Vec<Option<Row>>, StoreError> {
        let mut rows = Vec::new();
        for stored in self.lease.read_all(keys).await? {
            rows.push(stored.map(|stored| stored.row));
        }
        Ok(rows)
    }

    /// Writes rows with different keys, and waits until each has an outcome. After an error, some
    /// of them may be stored.
    pub async fn write_rows(&self, rows: Vec<Row>) -> Result<(), StoreError> {
        let mut outcomes = Vec::new();
        for row in rows {
            let (tx, rx) = mpsc::channel::<Result<(), String>>(1);
            self.lease.write(row.into(), Arc::new(tx))?;
            outcomes.push(rx);
        }

        let mut result = Ok(());
        for mut outcome in outcomes {
            match outcome.recv().await {
                Some(Ok(())) => {}
                Some(Err(cause)) => result = Err(StoreError::Invalid(cause)),
                None => result = Err(BackendError::LeaseLost.into()),
            }
        }
        result
    }
}
