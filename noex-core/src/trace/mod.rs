//! Traces: which request the running code and its messages belong to.
//!
//! ```text
//!   sender                            receiver
//!   TraceContext::current() ──► message ──► Scope::handler ──► TraceContext::current()
//!        ▲ the current span                      ▼ a new span, its child
//!        └─────────────────── propagator ────────┘
//! ```
//!
//! Without a propagator, spans have no ids that other nodes could know. They then only give log
//! lines their fields, and the `traceparent` is passed on unchanged.

mod parent;
mod lists;
mod context;
mod budget;
mod span;
mod process_span;
mod current;
mod propagator;
mod step;
mod scope;
mod scoped;

pub use budget::{BAGGAGE_QUEUED_MAX, BaggageBudget, BaggageCharge};
pub use context::TraceContext;
pub use current::outside;
pub use parent::{TraceParent, TraceParentError, Traced};
#[doc(hidden)]
pub use process_span::ProcessSpan;
pub use propagator::set_trace_propagator;
pub use scope::{Handler, Scope};
pub use scoped::{carrying, in_task, outside_if, within};
pub use step::Step;
