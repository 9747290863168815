//! Whether a worker may move without its running attempts, which then stay as *residents*.

use std::sync::Arc;

use noex_core::{ExitReason, LocalNode, Pid};
use noex_durable::Residences;
use noex_registry::Registry;

use crate::host::{WorkerHosts, hosts_named};

/// Tells this node and the others that the `host` with this `name` has workers. It must not accept
/// items before that.
pub(super) fn announce(
    node: &LocalNode,
    host: Pid,
    name: &Arc<str>,
    residences: Residences,
) -> Result<(), ExitReason> {
    let hosts = node.extension_or_default::<WorkerHosts>();
    hosts.0.lock().insert(Arc::clone(name), residences);

    // A queue of release 0.1.6 only leaves residents if all other hosts are in this group.
    let group = format!("noex.residents/{name}");
    let registry = Registry::of(node).expect("a host checks that first");
    registry.join(&group, host).map_err(ExitReason::error)
}

/// Returns `true` if there is another host than `host`.
pub(super) fn can_leave(node: &LocalNode, host: Pid, name: &str) -> bool {
    let Some(registry) = Registry::of(node) else {
        return false;
    };
    hosts_named(&registry, name)
        .iter()
        .any(|other| *other != host)
}
