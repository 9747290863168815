//! Children and entities that move between nodes.

pub(crate) mod places;
mod standby;
mod failing;
mod supervisors;
pub(crate) mod nested;
mod entities;
mod credit;
mod handover;
