//! What the crates above this one need to host servers: as entities, and as distributed children.
//! This is not part of the public API.

#[doc(hidden)]
pub mod entity;
mod any_hook;
pub(crate) mod server_process;
pub(crate) mod start_watch;
#[doc(hidden)]
pub mod moving;
#[doc(hidden)]
pub mod mail;
#[doc(hidden)]
pub mod holding_address;
#[doc(hidden)]
pub mod placed_types;
