//! The workloads, written once. A peer supplies the primitives (spawn, call, cast, stop), so that
//! every peer does exactly the same work and is timed in the same way.
//!
//! One line per figure on stdout: peer \t runtime \t figure \t value \t unit

mod events;
mod local;
mod measure;
mod overload;
mod patterns;
pub mod latency;
#[cfg(feature = "remote")]
mod remote;
#[cfg(feature = "remote")]
mod server_process;

pub use events::{Events, Meter, Reading, events_main};
pub use local::{Local, local_main};
pub use measure::{
    arg, emit, pct, processor_time, rss_bytes, rss_bytes_of, scaled, timed, tokio_builder,
    tokio_rt, wanted,
};
pub use overload::{Overload, overload_main, work};
pub use patterns::{Amount, Patterns, patterns_main};
#[cfg(feature = "remote")]
pub use remote::{Remote, remote_main};
#[cfg(feature = "remote")]
pub use server_process::ready;
