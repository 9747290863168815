//! The default logging setup, and building blocks for a custom setup. Panics are also logged as
//! events.
//! <span class="stab portability">Requires the `logging` feature (on by default)</span>
//!
//! `#[noex::main]` writes log events to standard error. The `RUST_LOG` variable sets the filter, as
//! in `RUST_LOG=warn` or `RUST_LOG=info,noex_cluster=debug`. The default is `info`. With
//! `NOEX_LOG=json`, each line is a JSON object.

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
