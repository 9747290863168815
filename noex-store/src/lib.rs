//! The backends of `noex::store`: a local file, and PostgreSQL (with the `postgres` feature).
//!
//! This crate is part of `noex`. Programs depend on `noex`, not on this crate.
//!
//! `copy`, `backup`, `migrate`, `set_patches`, `keep_primary` and `Retirement` implement `noex store`
//! commands. The other commands, and the pre-deployment check, use `open_to_read` or `open_to_print`.
//!
//! A backend only executes requests. The logic for batches, retries, leases and claims is in
//! `noex-durable`.
//!
//! This crate deals with `noex_durable::backend`, files and databases. It is independent of
//! servers, their state types, the registry and the cluster.

mod open;
mod schema;
mod portable;
mod file;
#[cfg(feature = "postgres")]
mod postgres;
mod copy;
mod retirement;

pub use copy::{CopyError, Progress, Step, backup, copy};
pub use open::{
    OpenError, host_addrs, keep_primary, migrate, open, open_to_print, open_to_read, set_patches,
    show_progress, try_open,
};
pub use retirement::{Amounts, Retirement, RetirementError};
