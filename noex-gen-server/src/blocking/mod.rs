//! Support for blocking code: calling servers from threads outside of the runtime, and running
//! servers on their own threads.

mod blocking_server;
mod call;
mod server;
mod thread;
mod thread_end;
mod paused_clock;

pub use blocking_server::{AcceptsOnThread, BlockingContext, BlockingServer};
pub use call::{call, call_detailed, call_within, cast};
pub use server::OnThread;
