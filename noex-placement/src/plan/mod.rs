//! The pure machine that decides which items a host runs.

mod host_order;
#[expect(
    missing_docs,
    clippy::exhaustive_enums,
    clippy::exhaustive_structs,
    reason = "only the simulator uses it from outside this crate, and it must match every variant"
)]
mod placement;

#[cfg(test)]
mod tests;

pub use host_order::Seed;
pub use placement::{Input, ItemId, Offer, Output, OwnOffer, Placement, Settings};
