//! Removes the receipts that have expired, and the entries that are trimmed.

use std::convert::Infallible;
use std::time::Duration;

use tokio::time::sleep;

use crate::backend::StoredTime;
use crate::leases::{Lease, RecentReadings};

/// The pause after a purge that has left nothing, and after one that has.
const PURGE_INTERVAL: Duration = Duration::from_secs(10);
const PURGE_PAUSE: Duration = Duration::from_millis(20);

pub(super) async fn purge(lease: &Lease) -> Infallible {
    // A program may never run for long enough to trust its clock, so it relies on its earlier runs.
    // After an error, the next start or a later purge finds the same rows.
    if let Ok(Some(passed)) = lease
        .auxiliary()
        .passed_time(StoredTime::ceil(lease.now()))
        .await
    {
        purge_by(lease, passed).await;
    }
    let mut readings = RecentReadings::default();
    loop {
        lease.node.sleep_or_rest(PURGE_INTERVAL).await;
        let now = match lease.backend().clock() {
            Some(now) => now,
            None => readings.handle_reading(lease.node.uptime(), lease.node.wall_clock()),
        };
        purge_by(lease, StoredTime::ceil(now)).await;
    }
}

async fn purge_by(lease: &Lease, now: StoredTime) {
    // After an error, the next purge finds the same rows.
    while lease.auxiliary().purge(now).await == Ok(true) {
        sleep(PURGE_PAUSE).await;
    }
}
