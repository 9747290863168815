//! The claim of one key: it lets a server continue after its node has released the claim of its
//! item.
//!
//! A node takes the claim of a key only while it has the claim of the item, and a server loads its
//! state only under the claim of the item, if no other lease has that of the key. So at any time,
//! one of the two claims keeps a running server from starting on another node.
//!
//! The row never has data, so no scan lists it, and the store removes it a day after its last
//! write, even if its node has crashed. Its format number says whether the key is claimed.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use noex_core::{EventKind, Pid, report};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::time::{Instant, sleep, timeout};

use super::claim::{KEY_CLAIM, RETRY_DELAY_MAX, Wanted, retry_delay};
use super::claim_wait::ClaimWait;
use super::lease::Lease;
use crate::backend::{Key, LeaseId, Row, StoredRow, Version};

/// The format numbers of the row.
pub(super) const FREE: u32 = 0;
pub(super) const CLAIMED: u32 = 1;

/// How often the row is written again, so that the store does not remove it.
pub(crate) const REFRESH_INTERVAL: Duration = Duration::from_hours(1);

/// Returns the key of the row with the claim on the state `key`.
pub(crate) fn row_key(key: &Key) -> Key {
    // No kind contains 0xff, because that is not valid UTF-8.
    Key::claim(&[&[KEY_CLAIM], key.kind.as_bytes(), &[0xff], &key.key.0].concat())
}

/// Returns the lease that has the claim in this row.
pub(super) fn owner(stored: Option<&StoredRow>) -> Option<LeaseId> {
    stored.filter(|stored| stored.row.format == CLAIMED)?.lease
}

/// Returns `true` if the claim in this row belongs to another lease than `own`.
pub(crate) fn is_taken(stored: Option<&StoredRow>, own: &Lease) -> bool {
    owner(stored).is_some_and(|lease| lease != own.number)
}

/// The key of a state that another node has claimed.
#[derive(Debug)]
pub(crate) struct TakenKey {
    pub(crate) lease: Arc<Lease>,
    pub(crate) key: Key,
}

impl TakenKey {
    /// Waits until the other node has released the key, or one of the two has lost its lease.
    pub(crate) async fn released(self) {
        let since = Instant::now();
        let mut wait = ClaimWait::default();
        loop {
            sleep(retry_delay(since)).await;
            let Ok(stored) = self.lease.read(row_key(&self.key)).await else {
                return;
            };
            let Some(other) = owner(stored.as_ref()).filter(|other| *other != self.lease.number)
            else {
                return;
            };
            if wait.handle_taken(other, self.lease.beats().as_ref()) {
                let Key { kind, key } = &self.key;
                report!(
                    warn, self.lease.node, EventKind::ClaimTaken, %kind, ?key,
                    "server not started yet: another node still runs this key; check for a long \
                     handler, or a network partition"
                );
            }
        }
    }
}

/// The task that takes the claim of a running server's key, and releases it after the server.
pub(crate) struct KeyClaimant {
    pub(crate) lease: Arc<Lease>,
    /// The key of the claim's row.
    pub(crate) key: Key,
    pub(crate) pid: Pid,
    /// Keeps the claim of the item, until that of the key is stored.
    pub(crate) item: Option<Wanted>,
    /// Closed when the server has ended, and all its writes have an outcome.
    pub(crate) ended: oneshot::Receiver<Infallible>,
}

impl KeyClaimant {
    /// Returns `None` if the lease ends first.
    pub(crate) async fn run(mut self) -> Option<()> {
        // The task of the key's previous server may still be releasing the claim.
        self.lease.lock_key(&self.key, self.pid).await.ok()?;
        while self.ended.try_recv() == Err(TryRecvError::Empty) {
            let stored = self.lease.read(self.key.clone()).await.ok()?;
            if is_taken(stored.as_ref(), &self.lease) || !self.write(stored, CLAIMED).await? {
                sleep(RETRY_DELAY_MAX).await;
                continue;
            }
            self.item = None;
            if timeout(REFRESH_INTERVAL, &mut self.ended).await.is_ok() {
                break;
            }
        }
        self.item = None;
        let stored = self.lease.read(self.key.clone()).await.ok()?;
        if owner(stored.as_ref()) == Some(self.lease.number) {
            let _refused_if_no_longer_owned = self.write(stored, FREE).await?;
        }
        self.lease.unlock_key(&self.key);
        Some(())
    }

    /// Returns `false` if the row is no longer the `stored` one.
    async fn write(&self, stored: Option<StoredRow>, format: u32) -> Option<bool> {
        let last = stored.map_or(Version::NONE, |stored| stored.row.version);
        let row = Row {
            format,
            ..Row::deleted(self.key.clone(), last.next())
        };
        self.lease.write_and_wait(row).await
    }
}
