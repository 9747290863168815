//! Logs each client of the database that has blocked this node with a lock for a second.

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use noex_core::sorted::{Entry, SortedMap};
use noex_core::{EventKind, report};
use tokio::time::{Instant, sleep};

use super::lease::Lease;
use crate::backend::Blocker;

/// Each request that waits for a lock is sent at least once in this time.
const ROUND: Duration = Duration::from_secs(1);

/// The pause between two looks. It is shorter than the time for which a request waits.
const LOOK_PAUSE: Duration = Duration::from_millis(20);

/// The minimum time between two log lines about the same client.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

pub(super) async fn watch_blockers(lease: &Lease) -> Infallible {
    let backend = lease.backend();
    if backend.lock_timeouts().is_none() {
        return pending().await;
    }

    let mut reported = SortedMap::new();
    loop {
        let before = backend.lock_timeouts();
        sleep(ROUND).await;
        // A renewal has no time-out for locks.
        if backend.lock_timeouts() == before && lease.is_valid() {
            continue;
        }

        reported.retain(|_, at: &mut Instant| at.elapsed() < REPORT_INTERVAL);
        let began = Instant::now();
        // The store logs its own outages.
        while began.elapsed() < ROUND
            && let Ok(blockers) = backend.blockers().await
        {
            for blocker in blockers {
                if let Entry::Vacant(entry) = reported.entry(blocker.pid) {
                    entry.insert(Instant::now());
                    report_blocker(lease, &blocker);
                }
            }
            sleep(LOOK_PAUSE).await;
        }
    }
}

fn report_blocker(lease: &Lease, blocker: &Blocker) {
    let keys = lease.with(|state| {
        let keys = state.writes.keys_aside();
        (keys.len(), keys.first().cloned())
    });
    let (commits, first) = keys.unwrap_or_default();
    let kind = first.as_ref().map(|first| &*first.kind);
    let key = first.as_ref().map(|first| format!("{:?}", first.key));
    report!(
        warn,
        lease.node,
        EventKind::StoreLocked,
        #[unfolded]
        blocker_pid = blocker.pid,
        user = blocker.user,
        application = blocker.application,
        commits,
        kind,
        key?,
        "another client of the database holds a lock: the servers that need it wait until its \
         transaction ends"
    );
}
