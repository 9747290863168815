//! The store of a cluster: three tables in PostgreSQL, which `schema.sql` defines.

mod postgres_store;
mod sql;
mod channel;
mod connection;
mod address;
mod tls;

pub(crate) use postgres_store::PostgresStore;
