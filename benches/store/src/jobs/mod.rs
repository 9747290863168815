//! Measures jobs: their rate and their latency, a long backlog of them, a node that has none,
//! orders, and tenants.

mod owner;
mod site;
mod by_hand;
mod peer;
mod speed;
mod waiting;
mod idle;
pub(crate) mod orders;
pub(crate) mod tenants;

pub(crate) use idle::measure as measure_idle;
pub(crate) use speed::measure as measure_speed;
pub(crate) use waiting::{WORK, measure as measure_waiting, wait};
