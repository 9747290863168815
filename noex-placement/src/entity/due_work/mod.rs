//! Starts the durable entities that have an alarm, a message or a timer in the store.

mod alarm_pacer;
mod started_entity;
mod unhosted;
mod wake_ups;
mod scans;

pub(super) use scans::start_scans;
pub(super) use wake_ups::wake;
