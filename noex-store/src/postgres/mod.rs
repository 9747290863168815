//! The store for a cluster: the PostgreSQL tables of `schema/schema.sql` and `schema/auxiliary.sql`.
//!
//! Each module imports only those that are declared before it.

mod formats;
mod statements;
mod libpq;
mod endpoint;
mod connecting;
mod prefetching;
mod schema;
mod reading;
mod writing;
mod store;
mod tools;

pub(crate) use endpoint::host_addrs::host_addrs;
pub(crate) use schema::existing::check_exists;
pub(crate) use statements::progress::show_progress;
pub(crate) use store::postgres_store::PostgresStore;
pub(crate) use tools::keep_primary::keep_primary;
pub(crate) use tools::manual_migration::migrate;
pub(crate) use tools::patch_switch::set_patches;
pub(crate) use tools::postgres_rows::PostgresRows;
