//! `TaskClaim`: a [claim of a key](super::key_claim) that only one task ever takes. It shows other
//! nodes that the task may still run, and may still store rows for them.

use std::sync::Arc;

use tokio::time::sleep;

use super::claim::RETRY_DELAY_MAX;
use super::key_claim::{CLAIMED, FREE, owner, row_key};
use super::lease::Lease;
use crate::backend::auxiliary::{AuxiliaryRows, Message, Receiver};
use crate::backend::{BackendError, Commit, Key, Row, Version};

/// It lasts until it is [released](Self::release), or its lease ends.
#[derive(Debug)]
pub(crate) struct TaskClaim {
    lease: Arc<Lease>,
    /// The key of its row, and the version that is stored.
    key: Key,
    version: Version,
}

impl TaskClaim {
    /// Returns `None` if the lease ends first, or if `key` was used before.
    pub(crate) async fn take(lease: &Arc<Lease>, key: &Key) -> Option<Self> {
        let mut claim = Self {
            lease: Arc::clone(lease),
            key: row_key(key),
            version: Version::NONE,
        };
        if claim.write(None).await {
            Some(claim)
        } else {
            None
        }
    }

    /// Returns for each key whether its claim is free. A later read finds all that was written
    /// under such a claim.
    pub(crate) async fn are_free(lease: &Lease, keys: &[Key]) -> Result<Vec<bool>, BackendError> {
        let rows = lease.read_all(keys.iter().map(row_key).collect()).await?;
        Ok(Vec::from_iter(
            rows.iter().map(|row| owner(row.as_ref()).is_none()),
        ))
    }

    /// Writes the claim again, in one commit with a row that is `sent`. That is due at least once
    /// in each [`REFRESH_INTERVAL`](super::REFRESH_INTERVAL). Returns `false` if the store refuses
    /// the commit, or the lease has ended.
    pub(crate) async fn write(&mut self, sent: Option<(Receiver, Message)>) -> bool {
        self.version = self.version.next();
        let row = self.row(CLAIMED);
        let auxiliary = sent.map(|sent| {
            Arc::new(AuxiliaryRows {
                sent: vec![sent],
                ..AuxiliaryRows::default()
            })
        });
        self.lease.write_and_wait(Commit { row, auxiliary }).await == Some(true)
    }

    /// Returns when the claim is free, or the lease has ended.
    pub(crate) async fn release(mut self) {
        // After a refused commit, the stored version is not known.
        while let Ok(Some(stored)) = self.lease.read(self.key.clone()).await
            && owner(Some(&stored)) == Some(self.lease.number)
        {
            self.version = stored.row.version.next();
            if self.lease.write_and_wait(self.row(FREE)).await == Some(true) {
                return;
            }
            sleep(RETRY_DELAY_MAX).await;
        }
    }

    fn row(&self, format: u32) -> Row {
        Row {
            format,
            ..Row::deleted(self.key.clone(), self.version)
        }
    }
}
