//! Whether a worker may move without its running attempts, which then stay as *residents*.
//!
//! A host of release 0.1.5 would begin these again. So the hosts that know residents are in a group.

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
    let registry = Registry::of(node).expect("a host checks that first");
    registry.join(&group(name), host).map_err(ExitReason::error)
}

/// Returns `true` if there is another host than `host`, and all of them know residents.
pub(super) fn can_leave(node: &LocalNode, host: Pid, name: &str) -> bool {
    let Some(registry) = Registry::of(node) else {
        return false;
    };
    let mut others = hosts_named(&registry, name);
    others.retain(|other| *other != host);
    let able = registry.members(&group(name));
    !others.is_empty() && others.iter().all(|other| able.contains(other))
}

fn group(name: &str) -> String {
    format!("noex.residents/{name}")
}
