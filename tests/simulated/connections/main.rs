//! Connections, on the simulated nodes of `noex::testing`.

#![expect(clippy::unwrap_used, reason = "test helpers may panic, like tests")]

mod support;
mod servers;
mod entities;
mod ends;
mod presence;
mod shutdowns;
mod bad_programs;
mod herds;
mod old_clients;
mod faults;
mod schedules;
mod searches;
