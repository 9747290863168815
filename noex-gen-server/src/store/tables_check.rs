//! `Store::check_tables`: whether the store has the tables for logs and views.

use std::sync::atomic::Ordering;

use super::backend::BackendError;
use super::handle::{Store, StoreError};

impl Store {
    /// Fails with the remedy if this node can't use the tables of auxiliary rows. Waits while the store
    /// is unavailable. After the first success, this sends no request.
    #[doc(hidden)]
    pub async fn check_tables(&self) -> Result<(), StoreError> {
        let is_checked = &self.connection.has_tables;
        if is_checked.load(Ordering::Relaxed) {
            return Ok(());
        }
        // Without a lease no server starts, and the first start checks again.
        let Some(lease) = self.lease() else {
            return Ok(());
        };
        match lease.until_known(|| lease.auxiliary().check()).await {
            Ok(()) => is_checked.store(true, Ordering::Relaxed),
            Err(BackendError::BadData(remedy)) => return Err(StoreError::Invalid(remedy)),
            Err(BackendError::LeaseLost | BackendError::Unavailable(_)) => {}
        }
        Ok(())
    }
}
