//! Pure: the flow control of a session. `docs/design/flow-control.md` explains the design.
//!
//! ```text
//!   message ─► Window ─► Scheduler ─► frames and chunks ─► Reassembly ─► mailbox
//!                ▲                                                          │
//!                └────────────────────── credit ────────────────────────────┘
//! ```

mod rules;
mod window;
mod scheduler;
mod reassembly;

pub(crate) use reassembly::Reassembly;
pub(crate) use rules::{
    FlowError, WINDOW_MAX, WINDOW_MIN, cost_of, excess_max, is_registry, window_size,
};
pub(crate) use scheduler::{Scheduler, Stream, UnsentCall};
pub(crate) use window::Window;
