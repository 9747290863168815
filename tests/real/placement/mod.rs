//! Children and entities that move between nodes.

pub(crate) mod places;
mod standby;
mod failing;
mod supervisors;
mod entities;
mod credit;
mod handover;
