//! Pure: how nodes decide who holds a name. The claims that they compare are in `claim.rs`.

pub(super) mod cluster_time;
pub(super) mod counting;
pub(super) mod rank;
pub(super) mod name_handoff;
mod round;
pub(super) mod asking;
pub(super) mod reservation;
pub(super) mod sharing;

#[cfg(test)]
mod asking_tests;
