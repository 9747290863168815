//! `explore`: searches for the faults under which a scenario fails. `docs/design/explore.md` has
//! the reasons.
//!
//! ```text
//!   Search ── a Plan ──► run ──► Director ◄── handlers, steps, commits, mocks
//!      ▲                           │ Script: which fault strikes here?
//!      └────── the Sites met ──────┤ Story:  what has happened?
//!                                  │ Sight:  what can no fault reach?
//!                                  └ Watch:  is all work done, or stuck?
//! ```

mod fault;
mod plan;
mod site;
mod script;
mod search;
mod story;
mod words;
mod report;
mod activity;
mod blind;
mod director;
mod servers;
mod server_hooks;
mod store_hooks;
mod panics;
mod watch;
mod woken;
mod run;
mod mocks;
mod builder;

pub use builder::{Explore, explore};
pub use fault::Fault;
pub use mocks::{Transaction, request};
pub use report::Explored;
pub use watch::quiet;
