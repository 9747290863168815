//! Wakes the named servers of this node that have messages or timers due soon. Their wake-ups may
//! have been lost, and a timer that is far ahead has none.

use std::sync::Arc;
use std::time::Duration;

use noex_core::task;
use tokio::time::sleep;

use super::message_scanner::MessageScanner;
use crate::backend::Key;
use crate::backend::auxiliary::ReceiverSlot;
use crate::leases::Lease;

/// The pause between two scans.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// Scans for the named servers of this `kind` until the lease ends, unless that is done already.
pub(crate) fn scan_for_names(lease: &Arc<Lease>, kind: &Arc<str>) {
    if !lease.scanned_kinds.lock().insert(Arc::clone(kind)) {
        return;
    }
    let (weak, kind) = (Arc::downgrade(lease), Arc::clone(kind));
    drop(task::spawn(&lease.node, async move {
        loop {
            sleep(SCAN_INTERVAL).await;
            let Some(lease) = weak.upgrade().filter(|it| !it.has_ended()) else {
                return;
            };
            let mut scanner = MessageScanner::new(&lease.node, &kind, vec![ReceiverSlot::NAMED]);
            while let Some(page) = scanner.next(lease.auxiliary()).await {
                for found in page {
                    let (kind, key) = (Arc::clone(&kind), found.key);
                    lease.wake(&Key { kind, key });
                }
            }
        }
    }));
}
