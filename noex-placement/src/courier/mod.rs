//! `Courier`: brings messages to entities and distributed children, also while these move.
//!
//! ```text
//!   sender's node                              holder's node
//!   ItemRoute ── message ────────────────────► Seats ──► process
//!     ▲   ◄─ Return, if the item is not here ─   │
//!     └───── Sync, Synced ───────────────────────┘
//! ```
//!
//! Each node has a courier for each entity type that it hosts or calls, and one for all distributed
//! children. An *item* is a slot, or a name of a child. The registry only says where to try. A node
//! that does not have the item sends the message back, and all later ones of that sender, until the
//! sender has sent `Sync` and received `Synced`. So no message is lost or overtaken, however late a
//! node learns of a move.
//!
//! Any thread can add a message to a queue, but only the courier's worker takes messages out.
//!
//! # The order of locks
//!
//! This covers `entity/` too. A thread that has a lock only waits for those in later rows.
//!
//! | | lock | an example of what is locked under it |
//! |---|---|---|
//! | 1 | `Registry::driver` | `holder_changed` locks a slot, and afterwards its routes |
//! | 2 | `Slots::asking` | `ask_and_open` opens slots |
//! | 3 | `Shard::routes` | `Seats::accept` delivers to a slot, so that no message overtakes |
//! | 4 | a `Slot` | `Entities::tell` queues a control message |
//! | 5 | each of the others | no lock of this table |
//!
//! The others are `channels`, `work`, `closing` and `baggage` of `Courier`; `host`, `stopping`,
//! `next_search` and `asked_again` of `Common`; `Keys::shared`; and `Problems::counts`. So:
//!
//! - Code that has a slot must not touch a route. It leaves `Courier::adopt` to `Later`, or asks
//!   the worker for a visit. `Courier::is_clear` and `Common::holder` take no lock.
//! - No thread waits for a second slot. `find_idle` skips those that are locked.
//! - Code that has a route or a slot may read the names and groups that the registry has published,
//!   but must not change them. Nor may it create a table, which locks the registry.
//! - No code of the user runs under a lock, because it could send a message. This includes
//!   `Serialize` and `Drop`. `Flush` and `Later` collect such work, and `LockedSlot` spawns the
//!   new entities after it has released its lock.
#![cfg_attr(
    not(feature = "entities"),
    expect(dead_code, unused_imports, reason = "only entities have residents")
)]

mod seats;
mod state;
mod held;
mod queue;
mod item_route;
mod sending;
mod control;
mod channel;
mod contact;
mod worker;
mod flushing;
mod closing;
mod asking;
mod problems;

pub(crate) use asking::ask;
pub(crate) use channel::{CONTROL_SIZE_MAX, Contact};
pub(crate) use closing::is_out_of_time;
pub(crate) use control::{Answer, Carried, Control, Key, KeyMessage, Leave, Request, Way};
pub(crate) use held::Held;
pub(crate) use problems::Problem;
pub(crate) use queue::{Failed, Queue, RETRY_DELAY, Sent};
pub(crate) use seats::{Left, Moves, Occupants, Refused, Seats};
pub(crate) use sending::FORWARDED;
pub(crate) use state::{Courier, RouteState, SLOTS};
