//! Calls: reply handles, reply cells, deadlines, and calls between nodes.
//!
//! `cell/` documents the states of a cell. It contains all `unsafe` code, in `reply_cell.rs`,
//! `receiver.rs` (the caller) and `handle.rs`. `pool.rs` keeps free cells. `deadline.rs` ends
//! calls when they time out. `pending.rs` has the calls that wait for a reply from another node.
//! `reply_handle_owner.rs` is pure and tracks which node may answer them. `inbound.rs` has the
//! calls from other nodes.

mod cell;
mod reply_handle_owner;
mod deadline;
mod watchdog;
mod deadlock;
mod error;
mod error_format;
mod retry;
mod inbound;
mod forwarded;
mod call_edge;
mod call_kind;
mod call_time;
mod pending;
#[cfg_attr(noex_loom, path = "pool_modelled.rs")]
mod pool;
mod reply_future;
mod reply_to;
mod reply_watch;
mod skipped;
mod dropped_by_exit;
mod awaited;
mod owed_replies;
mod process_wait;
#[cfg(test)]
#[cfg(not(noex_loom))]
mod tests;

pub use awaited::Awaited;
pub use call_edge::CallEdge;
pub use call_kind::CallKind;
pub use call_time::CallTime;
pub use deadline::{Wait, deadline_after};
pub use deadlock::{Blockers, Deadlock, DeadlockedProcess, Deadlocks};
#[doc(hidden)]
pub use dropped_by_exit::{dropping_state, is_dropped_by_exit};
pub use error::{CallError, ReplyAddress};
pub use inbound::Inbound;
#[doc(hidden)]
pub use owed_replies::{Moment, OwedReplies};
pub use process_wait::ProcessWait;
pub use reply_future::{CallGuard, ReplyFuture};
pub use reply_to::ReplyTo;
pub use retry::Retry;
pub use skipped::{SkipReason, SkippedCalls};

pub(crate) use cell::LocalReplier;
pub(crate) use deadline::Deadlines;
pub(crate) use deadlock::DeadlockReports;
pub(crate) use forwarded::ForwardedHandles;
pub(crate) use inbound::{InboundCalls, RemoteReplier};
pub(crate) use pending::{PendingCalls, StepOutcome};
pub(crate) use reply_handle_owner::{Answer, ReplyHandleOwner, Step};
pub(crate) use reply_watch::ReplyWatch;
pub(crate) use skipped::SkipCounters;
pub(crate) use watchdog::SweepGuard;
