//! Mailboxes: the queues that hold each process's incoming messages.
//!
//! The queue and the exit request are protected by one lock; the waker of the task is kept
//! outside of that lock. `push.rs` is the senders' side. `take.rs` is the receiver's side, which
//! takes all queued messages at once. `claim.rs` and `senders.rs` give room to the senders that wait
//! for it, in their order. `control.rs` contains the requests that bypass the queue.
//! `phase.rs` has the phases of an exit, which decide what is still accepted.
//! `late_casts.rs` refuses the casts that a stopping server would not handle.
//! `kept.rs` passes the messages of a supervised child to its next process.
//! `overload.rs` refuses the calls that a server can't answer in time, by the rules in `lag.rs`.
//! Messages for handlers keep their order, but a request to end the process overtakes them.
//! `call/cell/models/mod.rs` shows how to run the loom models.
//!
//! Only code that moves a typed message is generic, because it is compiled again for each type of
//! messages. All other code belongs to the parts that `shared.rs` defines: `Header` and `State`,
//! which don't contain the items, and `AnyMailbox`, which reaches them through a trait object.

mod batch;
mod incoming;
mod items;
#[cfg(test)]
#[cfg(noex_loom)]
mod models;
mod push;
mod queue;
mod shared;
mod phase;
mod take;
mod congestion;
mod control;
mod late_casts;
mod positions;
mod kept;
mod senders;
mod claim;
mod pool_worker;
mod unawaited_start;
mod answer_times;
mod deferred_replies;
mod waits;
mod lag;
mod overload;
mod pool_lag;

#[doc(hidden)]
pub use claim::RoomClaim;
pub use incoming::{Down, Exit, Incoming, Info};
#[doc(hidden)]
pub use overload::{Overload, RefusableKind};
#[doc(hidden)]
pub use pool_lag::PoolLag;
#[doc(hidden)]
pub use pool_worker::PoolTurn;
pub use queue::Overflow;
pub use queue::{CAPACITY_DEFAULT, Mailbox, PushError};

pub(crate) use batch::Batch;
pub(crate) use control::{
    EXIT, EndingSignal, LEASED, MARKED, SUSPENDED, UNANSWERED, UNBOUND, URGENT,
};
pub(crate) use shared::AnyMailbox;
