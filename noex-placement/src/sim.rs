//! The pure placement machine, exported so that the simulator runs the same code as production.
//! This is not part of the public API.

pub use crate::plan::{Input, ItemId, Offer, Output, OwnOffer, Placement, Seed, Settings};
