//! The default logging setup, and building blocks for a custom setup. Panics are also logged as
//! events.
//! <span class="stab portability">Requires the `logging` feature (on by default)</span>
//!
//! `#[noex::main]` writes log events to standard error. The `RUST_LOG` variable sets the filter, as
//! in `RUST_LOG=warn` or `RUST_LOG=info,noex_cluster=debug`. The default is `info`. With
//! `NOEX_LOG=json`, each line is a JSON object.
//!
//! # Escaping, merging and panics
//! noex escapes line breaks and terminal control codes, so client input can't forge a log line. It
//! truncates each field of its own lines at 4 kB, except for backtraces and SQL that an operator
//! has to run.
//!
//! Warnings are merged if they differ only in their key, their pid, or the keys and numbers in
//! their reason. Beyond 64 sources of one warning, or 8 causes per source, different causes are
//! merged too, into a line with `mixed_causes=true`. Nodes joining or leaving, lost or rejected
//! states, missing tables, name conflicts, parked messages and operator actions are never merged.
//!
//! With `NOEX_LOG_OVERFLOW=drop`, the queue holds 2 MiB of log lines. It doesn't cover `println!`
//! or `eprintln!`.
//!
//! If your subscriber panics on one of noex's lines or spans, that line or span is lost, and the
//! node keeps running. From then on, all panics are printed to standard error instead of being
//! logged. Until then, `#[noex::main]` logs panics from the panic hook, and Rust aborts the program
//! if your subscriber panics there.

mod set_up;
mod layer;
mod sink;
mod queue;
mod panic_hook;

pub use layer::layer;
pub use panic_hook::log_panics;
pub use queue::flush;

pub(crate) use queue::flush_overflow;
pub(crate) use set_up::init;
