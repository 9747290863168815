//! The pure machine that decides which items a host runs. [`host`](crate::host) explains hosts and
//! items.
#![expect(
    missing_docs,
    clippy::exhaustive_enums,
    clippy::exhaustive_structs,
    reason = "only the simulator uses it from outside this crate, and it must match every variant"
)]

mod event;
mod item;
mod placement;
mod host_order;
mod claiming;
mod running;
mod handover;
mod balance;

#[cfg(test)]
mod tests;

pub use event::{Input, ItemId, Offer, Output, OwnOffer, Settings};
pub use host_order::Seed;
pub use placement::Placement;
