//! The workloads, written once. A peer supplies the primitives (spawn, call, cast, stop), so that
//! every peer does exactly the same work and is timed in the same way.
//!
//! One line per figure on stdout: peer \t runtime \t figure \t value \t unit

mod local;
mod measure;
mod remote;
mod server_process;

pub use local::{Local, local_main};
pub use measure::{arg, emit, pct, rss_bytes, scaled, timed, tokio_builder, tokio_rt, wanted};
pub use remote::{Remote, remote_main};
pub use server_process::ready;
