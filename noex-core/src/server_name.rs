//! The names of server types, as inspection, logs and metrics show them.

use std::any::type_name;

/// The servers of noex that have moved since a release: the path of each type, and the path under
/// which it was released. Dashboards and alerts select by the released one.
const MOVED: [(&str, &str); 3] = [
    (
        "noex_gen_server::hosting::entity::AnyEntity",
        "noex_gen_server::entity::AnyEntity",
    ),
    (
        "noex_placement::host::server::DistributedSupervisor",
        "noex_supervisor::distributed::server::DistributedSupervisor",
    ),
    (
        "noex_placement::entity::jobs::queues::QueueServer",
        "noex_placement::entity::job_queues::QueueServer",
    ),
];

/// Returns the name of the server type `S`: its path, or its released path if it has moved.
#[must_use]
pub fn server_name<S: ?Sized>() -> &'static str {
    released_path(type_name::<S>())
}

/// Returns `true` for a server of noex that runs no code of the user, so that its casts are not
/// those of a program. The server of a dropped subscription, for example, ends with unread values.
#[doc(hidden)]
#[must_use]
pub fn is_internal(server: &str) -> bool {
    const MODULES: [&str; 6] = [
        "noex_registry::",
        "noex_durable::",
        "noex_gen_server::store::",
        "noex_supervisor::",
        "noex_placement::",
        "noex_observe::",
    ];
    MODULES.iter().any(|module| server.starts_with(module))
}

fn released_path(path: &'static str) -> &'static str {
    for (current, released) in MOVED {
        if current == path {
            return released;
        }
    }
    path
}
