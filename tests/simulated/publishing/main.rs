//! Publishing, on the simulated nodes of `noex::testing`.

#![expect(clippy::unwrap_used, reason = "test helpers may panic, like tests")]

mod support;
mod listeners;
mod gaps;
mod memory;
mod threads;
mod servers;
mod schedules;
