//! What the tests of several crates need: other programs, faults, waits and seeds.
//!
//! | to get | use |
//! |---|---|
//! | any program, and what it prints | [`Process`], [`Output`], [`example`], [`cli`] |
//! | nodes | [`NodeCommand`], [`NodeGroup`], [`free_port`] |
//! | a database | [`PostgresServer`]; with the feature `postgres-client`, a pair or PgBouncer |
//! | faults of the network | [`Proxy`], [`TamperingProxy`]; as root, [`Namespace`], [`Network`] |
//! | a web server and its client | [`start_nginx`], [`Browser`] |
//! | a condition | [`eventually`]; outside of a runtime, [`block_until`], [`poll`] |
//! | an upper bound on the real clock | [`assert_in_time!`] in [`retry_after_stall`] |
//! | the seeds of a random test | [`seeds`] |
//! | fewer seeds and shorter runs by default | [`quick_or_thorough`] |
//! | nodes of `noex-core` that are connected without sockets | [`memory`] |
//!
//! Dropping a value ends its processes, and a test that fails shows what they have printed. No
//! function returns an error: it panics, and so fails the test.
//!
//! The crate knows the environment variables of a node, but no crate of the workspace besides
//! `noex-core`. Signals, PostgreSQL, nginx and the browser only exist on Unix, and namespaces
//! only work on Linux.

#![expect(
    clippy::disallowed_methods,
    reason = "separate processes run in real time"
)]
#![expect(
    clippy::missing_panics_doc,
    clippy::panic,
    clippy::unwrap_used,
    reason = "every failure is a failure of the test"
)]
#![expect(
    clippy::exhaustive_enums,
    clippy::exhaustive_structs,
    reason = "the crate is not published"
)]

mod wait;
mod stall;
mod seeds;
mod sizes;
mod machine;
mod program;
mod output;
mod process;
mod node_command;
mod node_group;
#[cfg(unix)]
mod postgres;
mod proxy;
mod tampering_proxy;
#[cfg(unix)]
mod namespace;
#[cfg(unix)]
mod network;
#[cfg(unix)]
mod nginx;
#[cfg(unix)]
mod browser;
pub mod memory;

#[cfg(unix)]
pub use self::browser::Browser;
pub use self::machine::{free_port, raise_open_files_limit};
#[cfg(unix)]
pub use self::namespace::Namespace;
#[cfg(unix)]
pub use self::network::{Change, Network, host_address};
#[cfg(unix)]
pub use self::nginx::start_nginx;
pub use self::node_command::{NodeCommand, SECRET};
pub use self::node_group::NodeGroup;
pub use self::output::Output;
#[cfg(all(unix, feature = "postgres-client"))]
pub use self::postgres::{PgBouncer, PostgresPair, Replication, connect};
#[cfg(unix)]
pub use self::postgres::{PostgresServer, postgres_program, postgres_url};
pub use self::process::Process;
pub use self::program::{cli, example, repository, run};
pub use self::proxy::{Cut, Proxy};
pub use self::seeds::{SEEDS, extra_connections, parallel_seeds, seeds};
pub use self::sizes::{is_long_run, quick_or_thorough};
pub use self::stall::{retry_after_stall, retry_after_stall_of, retry_after_stall_on};
pub use self::tampering_proxy::{Fault, Side, TamperingProxy};
pub use self::wait::{TIMEOUT, block_on, block_until, eventually, eventually_within, poll};
