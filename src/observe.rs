//! Health checks, metrics, and a view into running nodes.
//! <span class="stab portability">Requires the `observe` feature</span>
//!
//! Under [`#[noex::main]`](crate::main), set `NOEX_HTTP=9464` to serve `/livez`, `/readyz`,
//! `/metrics` and the dashboard. To do this from code, start with
//! [`Node::observer`](crate::Node::observer).
//!
//! # Examples
//! ```
//! use noex::observe::SortBy;
//! use noex::prelude::*;
//!
//! # #[tokio::main] async fn main() -> Result<(), CallError> {
//! let node = Node::start_local().await;
//! let view = node.observer().await.local();
//! for row in view.processes(SortBy::Mailbox, 0..10).await?.rows {
//!     println!("{:?}: {} messages wait", row.names, row.process.mailbox.len);
//! }
//! # Ok(())
//! # }
//! ```

pub use noex_observe::{
    AddressError, Event, EventKind, NodeView, Observer, Page, ProcessDetail, ProcessRow, Session,
    SortBy, Token, TokenError, TraceContext, TraceParent, TraceParentError, TreeRow, parse_address,
    set_trace_propagator, trace_request, trace_trusted_request,
};
