//! The shell around the protocol: sockets, tasks, and the cluster's own thread.
//!
//! Handshakes, control connections and the membership machine run on a thread of their own, so a
//! node still sends heartbeats while the application keeps its runtime busy. If that runtime is
//! blocked completely, the node stops its heartbeats. Lanes, the connections that carry signals,
//! run on the application's runtime, where the processes are.

mod identity;
mod rate_limiter;
mod tcp_timeouts;
mod stream;
mod keep_alive;
mod driver_event;
mod lane;
mod control;
mod session;
mod key_memory;
mod happy_eyeballs;
mod dialer;
mod accept;
mod clock;
mod handshake_limiter;
mod operator_log;
mod commands;
mod initial_sync;
mod stall_detector;
mod peer_reporter;
mod driver;
mod thread;
mod secret_watch;

pub(crate) use commands::Command;
pub(crate) use identity::Identity;
pub(crate) use initial_sync::InitialSync;
#[cfg(any(test, fuzzing, feature = "testing"))]
pub(crate) use lane::Inflow;
pub(crate) use lane::{Budget, LaneQueue, Limits, default_budget};
pub(crate) use operator_log::{log_guessed_host, log_start, log_status};
pub(crate) use secret_watch::SecretWatch;
pub(crate) use thread::{Thread, ThreadParts};
#[cfg(feature = "testing")]
pub(crate) use {
    commands::Commands,
    lane::{Gate, Work, deliver, report_shortages},
    peer_reporter::PeerReporter,
    stream::{FrameSource, StreamError},
};
