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
//! Any thread can add a message to a queue, but only the courier's worker takes messages out. Locks
//! are taken in this order: the registry, a route, a slot, the channels, the worker's list. No code
//! of the user runs under a lock.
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
pub(crate) use control::{Answer, Carried, Control, Key, KeyMessage, Leave, Request, Way};
pub(crate) use held::Held;
pub(crate) use problems::Problem;
pub(crate) use queue::{Failed, Queue, RETRY_DELAY, Sent};
pub(crate) use seats::{Left, Refused, Seats};
pub(crate) use sending::FORWARDED;
pub(crate) use state::{Courier, RouteState, SLOTS};
