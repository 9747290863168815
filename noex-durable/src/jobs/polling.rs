//! Wakes the queues of this node that have rows due soon, with one request for all of them. Their
//! wake-ups may have been lost, and a job that an operator retries has none.

use std::sync::Arc;

use noex_core::task;
use tokio::time::sleep;

use super::address::receiver_of;
use crate::SCAN_INTERVAL;
use crate::backend::auxiliary::JOB_KINDS;
use crate::backend::{NO_LEASE, due_of};
use crate::leases::{LEAD_TIME, Lease};

/// Polls until the lease ends, unless that is done already.
pub(super) fn poll_queues(lease: &Arc<Lease>) {
    if !lease.scanned_kinds.lock().insert(JOB_KINDS.into()) {
        return;
    }
    let weak_lease = Arc::downgrade(lease);
    drop(task::spawn(&lease.node, async move {
        sleep(SCAN_INTERVAL).await;
        while let Some(lease) = weak_lease.upgrade()
            && !lease.has_ended()
        {
            poll(&lease).await;
            let pause = lease.node.sleep_or_rest(SCAN_INTERVAL);
            drop(lease);
            pause.await;
        }
    }));
}

async fn poll(lease: &Lease) {
    let queues = lease.keys_with_prefix(JOB_KINDS);
    if queues.is_empty() {
        return;
    }
    let reads = Vec::from_iter(queues.iter().map(|key| receiver_of(key.clone()).into()));
    let due_by = due_of(lease.now() + LEAD_TIME);
    // All pages together may be too large for one request. Then each queue reads by itself.
    let pages = lease.auxiliary().messages(NO_LEASE, &reads, due_by).await;
    for (index, queue) in queues.iter().enumerate() {
        if !pages.as_ref().is_ok_and(|pages| pages[index].is_empty()) {
            lease.wake(queue);
        }
    }
}
