//! Wakes the named servers of this node that have messages or timers due soon. Their wake-ups may
//! have been lost, and a timer that is far ahead has none.

use std::sync::Arc;

use noex_core::task;
use tokio::time::sleep;

use crate::leases::Lease;
use crate::store::Store;
use crate::{DueScan, SCAN_INTERVAL, Sought};

/// Scans for the named servers of this `kind` until the lease ends, unless that is done already.
pub(crate) fn scan_for_names(lease: &Arc<Lease>, kind: &Arc<str>) {
    if !lease.scanned_kinds.lock().insert(Arc::clone(kind)) {
        return;
    }
    let weak_lease = Arc::downgrade(lease);
    let kind = Arc::clone(kind);
    drop(task::spawn(&lease.node, async move {
        sleep(SCAN_INTERVAL).await;
        while let Some(lease) = weak_lease.upgrade()
            && !lease.has_ended()
            && let Ok(store) = Store::of(&lease.node)
        {
            let mut scan = DueScan::new(&store, &lease.node, &kind, Sought::MessagesOfNames);
            // The scan wakes the servers that run here. A message starts no named server.
            while let Some(_not_running) = scan.next_page().await {}
            let pause = lease.node.sleep_or_rest(SCAN_INTERVAL);
            drop((store, lease));
            pause.await;
        }
    }));
}
