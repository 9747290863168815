//! PostgreSQL: a server, a primary with its standby, and a pooler.

mod installation;
mod server;
#[cfg(feature = "postgres-client")]
mod client;
#[cfg(feature = "postgres-client")]
mod pair;
#[cfg(feature = "postgres-client")]
mod pgbouncer;

#[cfg(feature = "postgres-client")]
pub use self::client::connect;
pub use self::installation::postgres_program;
#[cfg(feature = "postgres-client")]
pub use self::pair::{PostgresPair, Replication};
#[cfg(feature = "postgres-client")]
pub use self::pgbouncer::PgBouncer;
pub use self::server::{PostgresServer, postgres_url};
