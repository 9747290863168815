//! Pure: tells the servers of noex from those of a program, by the names of their types.

/// Returns `true` for a server of noex that runs no code of the user, so that its casts are not
/// those of a program.
#[doc(hidden)]
#[must_use]
pub fn is_internal(server: &str) -> bool {
    const MODULES: [&str; 5] = [
        "noex_registry::",
        "noex_durable::",
        "noex_supervisor::",
        "noex_placement::",
        "noex_observe::",
    ];
    MODULES.iter().any(|module| server.starts_with(module))
}
