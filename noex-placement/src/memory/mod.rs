//! The memory limit of a node: how many durable entities it runs, and which key starts next.
//!
//! ```text
//!   table ── may this start? ──► Gate ◄── free starts ── Watch ◄── Capacity ◄── Gauge
//!     ▲                           │ if not: a LineEntry    │
//!     │                           ▼                        │
//!     │                          Line ── the next key ───► │
//!     └────────── start this key; stop an idle entity ─────┘
//! ```
//!
//! This module reaches the tables only through the trait [`EntityType`]. `docs/design/overload.md`
//! has the reasons.
#![cfg_attr(
    not(feature = "entities"),
    expect(dead_code, unused_imports, reason = "only entities wait for memory")
)]

mod limit;
mod gauge;
mod pressure;
mod capacity;
mod line;
mod shortage;
mod gate;
mod watch;

pub(crate) use capacity::Active;
pub(crate) use gate::{EntityType, Gate, LineEntry};
pub use gauge::MemoryGauge;
pub use limit::{MemoryLimit, MemoryLimitError};
pub(crate) use line::{Need, WaitingCall};
pub(crate) use watch::watch_by_default;
pub use watch::{enforced_memory_limit, memory_limit_of};
pub use watch::{set_memory_gauge, set_memory_limit, stop_watching_memory};
