//! The parts of the core that exist for the crates above it. They are not part of the public API.

#[doc(hidden)]
pub mod effects;
#[doc(hidden)]
pub mod undecodable;
#[doc(hidden)]
pub mod explorer;
#[doc(hidden)]
pub mod stop_budget;
