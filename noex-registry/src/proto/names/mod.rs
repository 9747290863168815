//! Pure: the protocol for registering global names, handing them over and resolving conflicts.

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
