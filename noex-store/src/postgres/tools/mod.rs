//! What operators do: inspect, copy, migrate, retire.

mod usage;
pub(super) mod postgres_rows;
mod auxiliary_copy;
mod retiring;
pub(super) mod manual_migration;
pub(super) mod patch_switch;
pub(super) mod keep_primary;
