//! The workloads of latency: calls to a quiet server, the *probes*, while its node is busy.
//!
//! The main thread directs a workload, and another thread begins the probes. Neither belongs to
//! the measured runtime.

mod bench;
mod probes;
mod local;
mod fairness;
#[cfg(feature = "remote")]
mod remote;

pub use bench::{Bench, PATIENCE, wait_until};
pub use fairness::{Stage, Work};
pub use local::{Casts, Entities, Server, Timers, count_timer};
#[cfg(feature = "remote")]
pub use remote::{BACKLOG, Handler, RemoteServer, handled};

#[cfg(feature = "remote")]
pub use crate::server_process::{ServerProcess, port_to_serve};
