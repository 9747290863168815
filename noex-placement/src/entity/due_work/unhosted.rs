//! Logs that durable messages wait for an entity type that no node hosts.

use std::sync::atomic::Ordering;
use std::time::Duration;

use noex_core::{EventKind, LocalNode, report};
use noex_durable::Store;
use noex_registry::Registry;
use tokio::time::sleep;

use crate::clock::now;
use crate::courier::SLOTS;
use crate::entity::table::Common;
use crate::host::hosts_named;

/// How long a type may have no host without a warning. A program starts its hosts one after the
/// other, and a deployment can replace the only one.
const REPORT_DELAY: Duration = Duration::from_secs(30);

const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Returns `true` if some node hosts the type, even if it has no slots yet.
pub(super) fn has_host(node: &LocalNode, common: &Common) -> bool {
    if (0..SLOTS).any(|slot| common.holder(slot).is_some()) {
        return true;
    }
    Registry::of(node).is_some_and(|registry| !hosts_named(&registry, &common.host_name).is_empty())
}

/// Logs [`Common::unhosted`], unless a host of `kind` appears or this node stops first. Resets it in any
/// case.
pub(super) async fn report_unless_hosted_soon(node: &LocalNode, common: &Common, kind: &str) {
    let deadline = now() + REPORT_DELAY;
    while now() < deadline {
        sleep(CHECK_INTERVAL).await;
        if has_host(node, common) || node.is_draining() {
            common.unhosted.store(0, Ordering::Relaxed);
            return;
        }
    }
    let entity = common.name;
    let count = common.unhosted.swap(0, Ordering::Relaxed);
    if are_handled_elsewhere(node, kind).await {
        return;
    }
    report!(
        warn,
        node,
        EventKind::EntityUnavailable,
        entity,
        count,
        "durable messages wait in the store: no node hosts their entity type; they are handled \
         when one does"
    );
}

/// Returns `true` if no message for `kind` has waited for long. Its hosts may only share the store with
/// this node.
async fn are_handled_elsewhere(node: &LocalNode, kind: &str) -> bool {
    if let Ok(store) = Store::of(node)
        && let Ok(backlogs) = store.backlog().await
    {
        let own = backlogs.iter().find(|backlog| backlog.kind == kind);
        return own.is_none_or(|backlog| backlog.oldest < REPORT_DELAY / 2);
    }
    false
}
