//! The targets of the log lines of this crate.
//!
//! Users filter on them, so they are the module paths of the release that first had these lines.
//! [`noex_core::server_name`] does the same for the names of the servers.

pub(crate) const HOST: &str = "noex_supervisor::distributed::server";
pub(crate) const TRANSFERS: &str = "noex_supervisor::distributed::transfers";
pub(crate) const CHILDREN: &str = "noex_supervisor::distributed::children";
pub(crate) const PROBLEMS: &str = "noex_entity::problems";
pub(crate) const COURIER: &str = "noex_entity::routing";
pub(crate) const MEMORY: &str = "noex_entity::memory";

#[cfg(feature = "entities")]
pub(crate) mod entity {
    pub(crate) const SLOTS: &str = "noex_entity::slots";
    pub(crate) const LIFE: &str = "noex_entity::life";
}
