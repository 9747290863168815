//! Reply cells: reusable oneshot channels that carry the reply to a call.
//!
//! The caller waits on a [`ReplyReceiver`], and the reply is sent through a [`Handle`].
//! [`ReplyCell::expire`] ends calls that time out or deadlock. Cells return to a
//! [`pool`](super::pool), so a call needs no allocation, no reference count and no timer.
//!
//! A cell in an `Arc` with a mutex would be simpler, but each call would need an allocation,
//! reference counts and locks. `SETTLED` and `ANSWERED` are two flags, because with one, the handle
//! could take the waker from a cell that the caller has already returned to the pool.
//!
//! # State
//!
//! `ReplyCell::word` is an atomic `u64` with these flags:
//!
//! | Flag           | Set by                   | Meaning                            | Guards     |
//! |----------------|--------------------------|------------------------------------|------------|
//! | `IN_USE`       | `open`                   | A call of this node uses the cell. |            |
//! | `SETTLED`      | caller, handle, `expire` | The wait is over.                  | `caller`   |
//! | `PINNED`       | `expire`                 | `expire` is taking the waker.      | `caller`   |
//! | `EXPIRED`      | `expire`                 | The call timed out or deadlocked.  |            |
//! | `ANSWERED`     | handle                   | The handle is done with the cell.  | `body`     |
//! | `ENCODED`      | handle                   | The body is an encoded reply.      | `body`     |
//! | `FAILED`       | handle                   | The body is a `Failure`.           | `body`     |
//! | `CALLER_DONE`  | caller                   | The caller is done with the cell.  | `body`     |
//! | `WAKER_LOCKED` | caller                   | The caller is replacing its waker. | `caller`   |
//! | `EXPORTED`     | handle                   | The handle moved to another node.  | `exported` |
//! | `REMOTE`       | handle                   | The caller is on another node.     | `body`     |
//!
//! The upper bits are a generation, which is incremented when the cell is recycled. It prevents a
//! stale [`CallGuard`](super::CallGuard) from ending a later call.
//!
//! `PINNED` and `WAKER_LOCKED` are cleared after use. The other flags stay set until the cell is
//! recycled:
//!
//! ```text
//! reply:         IN_USE → SETTLED → ANSWERED → recycled by the caller
//! expiry:        IN_USE → SETTLED + EXPIRED → CALLER_DONE → ANSWERED → recycled by the handle
//! cancellation:  IN_USE → SETTLED → CALLER_DONE → ANSWERED → recycled by the handle
//! ```
//!
//! A `REMOTE` cell only holds the route to the caller, in `body`. It is used and recycled by its
//! handle alone, so the rules below do not apply to it.
//!
//! # Field access
//!
//! * `caller` contains the caller's waker. It belongs to the thread that sets `SETTLED` or
//!   `WAKER_LOCKED` while neither is set. If `SETTLED` is set while the caller holds the lock, the
//!   caller keeps the waker, and polls again instead of being woken.
//! * `body` belongs to the handle until `ANSWERED` is set, then to the caller. If `CALLER_DONE` is
//!   set first, the handle drops the reply.
//! * `exported` is written before `EXPORTED` is set, and only read by the caller after that. It is
//!   cleared when the cell is recycled.
//! * All other fields are atomic or immutable.
//!
//! # Recycling
//!
//! A cell is recycled once `ANSWERED` and `CALLER_DONE` are set and `PINNED` is clear. The thread
//! that makes the last of these changes recycles it. `PINNED` protects `expire`, which can run on a
//! third thread.
//!
//! A caller that finds `ANSWERED` set and `PINNED` clear takes a shortcut: it reads the body and
//! recycles the cell without setting `CALLER_DONE`. This is safe because `expire` ignores settled
//! cells, so it can't set `PINNED` any more.
//!
//! Each operation runs wakers and destructors last, because they can panic or start other calls.

mod handle;
#[cfg(test)]
#[cfg(noex_loom)]
mod models;
#[cfg(test)]
mod outcome;
mod reply_cell;
mod timeout_info;
#[cfg(test)]
#[cfg(not(noex_loom))]
mod tests;
mod receiver;

pub(super) use handle::{AnyHandle, Handle, Replier};
#[cfg(test)]
pub(super) use outcome::Outcome;
pub(super) use receiver::{Reply, ReplyReceiver};
pub(super) use reply_cell::{CallStatus, Generation, Opened, ReplyCell};
pub(super) use timeout_info::{Expiry, TimeoutInfo};

pub(crate) use handle::LocalReplier;
