//! The pure machine that decides which items a host runs. [`host`](crate::host) explains hosts and
//! items.
//!
//! `Placement` passes each input and time-out to its parts. A part has private fields, and gets
//! what it needs from the other parts as arguments.
//!
//! | part | knows or decides |
//! |---|---|
//! | `Hosts` | which hosts there are, with their shares, and whether this one is stopping |
//! | `Items` | the holder and the state of each item, and when its server restarts |
//! | `Claiming` | which free items this host claims, and when |
//! | `Batches` | which items a stopping host hands over next |
//! | `Balance` | which items this host asks for, and which ones it can spare |
//! | `Shares` | which items a host with a share asks for and gives back |
//! | `Failing` | where an item moves if its server keeps failing on this host |
//!
//! Whatever the reason for a move, `handover.rs` has its steps.

mod event;
mod host_order;
mod item;
mod runnable;
mod hosts;
mod items;
mod successors;
mod claiming;
mod batches;
mod balance;
mod shares;
mod failing;
mod placement;
mod handover;

#[cfg(test)]
mod tests;

pub use shares::Holding;

pub(crate) use event::{Input, ItemId, MoveNotice, Offer, Output, OwnOffer, Settings};
pub(crate) use host_order::Seed;
pub(crate) use hosts::Tier;
pub(crate) use placement::Placement;
pub(crate) use runnable::Runnable;
