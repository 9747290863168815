//! Logs that an entity type without a protocol name seems to have moved to another module.

use std::time::Duration;

use noex_core::{EventKind, LocalNode, report, task};
use noex_registry::Registry;
use tokio::time::sleep;

use crate::entity::address::host_name;
use crate::host::{hosts_named, local_name};

/// The pauses before the checks, in seconds. A node that finds its cluster in the store only joins it
/// after its hosts have started.
const PAUSES: [u64; 6] = [0, 1, 2, 4, 8, 16];

/// Warns if other nodes host a type of the same name as the one at `path`, but in another module. In a
/// deployment, each key would then have two entities, and no state would move to the new one.
pub(super) fn warn_if_renamed(node: &LocalNode, path: &'static str) {
    let weak = node.downgrade();
    // The task ends by itself.
    // A panic only loses log lines.
    drop(task::spawn_on(node.runtime(), async move {
        for seconds in PAUSES {
            sleep(Duration::from_secs(seconds)).await;
            if let Some(node) = weak.upgrade()
                && let Some(other) = other_path(&node, path)
            {
                return report!(
                    warn,
                    node,
                    EventKind::ProgrammingError,
                    entity = path,
                    other,
                    "entity type has another path on other nodes: it shares no keys and no states \
                     with them; if the type has moved to another module, set its `protocol` to \
                     the older of the two paths, and otherwise to a name of its own"
                );
            }
        }
    }));
}

fn other_path(node: &LocalNode, path: &str) -> Option<String> {
    let registry = Registry::of(node)?;
    let prefix = local_name(&host_name(""));
    let own_hosts = hosts_named(&registry, &host_name(path));
    let own_nodes = Vec::from_iter(own_hosts.iter().map(|host| host.creation()));
    for group in registry.groups() {
        let Some(other) = group.strip_prefix(&prefix) else {
            continue;
        };
        if other == path || without_modules(other) != without_modules(path) {
            continue;
        }
        // If one node uses both, they are different types.
        let hosts = registry.members(&group);
        let is_used_with_it = node.entity_tables().any(|table| table.name() == other)
            || hosts
                .iter()
                .any(|host| own_nodes.contains(&host.creation()));
        if !is_used_with_it {
            return Some(other.into());
        }
    }
    None
}

/// Returns the parts of a type's name, such as `Room<` and `Item>` for `shop::Room<shop::Item>`.
fn without_modules(path: &str) -> Vec<&str> {
    path.split_inclusive(['<', '(', '[', ',', '&'])
        .filter_map(|part| part.rsplit("::").next())
        .collect()
}
