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

mod rules;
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
mod restarts;
mod warnings;
mod versions;
mod timeline;
mod outages;
mod stalls;
mod quiets;
mod durable_work;
mod hosts;
mod state;
mod director;
mod servers;
mod server_hooks;
mod store_hooks;
mod story_hooks;
mod panics;
mod watch;
mod woken;
mod run;
mod mocks;
mod on_host;
mod series;
mod builder;

pub use builder::{Explore, explore};
pub use fault::Fault;
pub use mocks::{Transaction, request};
pub use on_host::on_host;
pub use report::Explored;
pub use watch::quiet;
