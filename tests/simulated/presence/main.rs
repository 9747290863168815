//! Members of groups that have values, their watchers, and `announced`.

#![expect(clippy::unwrap_used, reason = "test helpers may panic, like tests")]

mod members;
mod schedule;
mod old_copies;
