//! Logs that an entity type without a protocol name seems to have moved to another module.

use noex_core::{EventKind, LocalNode, report};
use noex_registry::Registry;

use super::names::host_name;
use crate::host::local_name;
use crate::log_target::PROBLEMS as LOG;

/// Warns if other nodes host a type of the same name as the one at `path`, but in another module. In a
/// deployment, each key would then have two entities, and no state would move to the new one.
pub(super) fn warn_if_renamed(node: &LocalNode, path: &str) {
    let Some(registry) = Registry::of(node) else {
        return;
    };
    let prefix = local_name(&host_name(""));
    let own_hosts = registry.members(&local_name(&host_name(path)));
    let mut own_nodes = Vec::from_iter(own_hosts.iter().map(|host| host.creation()));
    own_nodes.push(node.creation());
    for group in registry.groups() {
        let Some(previous) = group.strip_prefix(&prefix) else {
            continue;
        };
        if previous == path || without_modules(previous) != without_modules(path) {
            continue;
        }
        // If one node hosts both, they are different types.
        let hosts = registry.members(&group);
        if hosts
            .iter()
            .any(|host| own_nodes.contains(&host.creation()))
        {
            continue;
        }
        report!(
            target: LOG, warn, node, EventKind::ProgrammingError, entity = path, previous,
            "entity type has another path on other nodes: it shares no keys and no states with \
             them; if the type has moved to another module, set its `protocol` to `previous`, and \
             otherwise to a name of its own"
        );
    }
}

/// Returns the parts of a type's name, such as `Room<` and `Item>` for `shop::Room<shop::Item>`.
fn without_modules(path: &str) -> Vec<&str> {
    let parts = path.split_inclusive(['<', '(', '[', ',', '&']);
    parts.filter_map(|part| part.rsplit("::").next()).collect()
}
