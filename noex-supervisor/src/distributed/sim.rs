//! The pure placement machine, exported so that the simulator runs the same code as production.
//! This is not part of the public API.

pub use super::host_order::Seed;
pub use super::placement::{Input, ItemId, Offer, Output, OwnOffer, Placement, Settings};
