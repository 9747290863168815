//! Finds out whether a durable server has defined its protocol name.
//!
//! The name itself does not show that, because a server may define the one that equals the default.

use std::cell::Cell;

thread_local! {
    static HAS_RUN: Cell<bool> = const { Cell::new(false) };
}

/// The default of [`GenServer::protocol`](crate::GenServer::protocol) calls this for durable
/// servers.
pub(crate) fn note_default_protocol() {
    HAS_RUN.set(true);
}

/// Fails if `protocol` is the default implementation.
pub(super) fn check_protocol(protocol: fn() -> &'static str) -> Result<(), String> {
    HAS_RUN.set(false);
    let name = protocol();
    if !HAS_RUN.get() {
        return Ok(());
    }
    Err(format!(
        "the durable server `{name}` must define its protocol name, or it would lose its stored \
         states when the type is renamed or moved. To keep the states that it has, add `fn \
         protocol() -> &'static str {{ {name:?} }}` to its `impl GenServer`"
    ))
}
