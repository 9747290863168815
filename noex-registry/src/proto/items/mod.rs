//! Pure: the names that a host owns for its servers. `item_table.rs` tracks their holders.

pub(super) mod item_name;
pub(super) mod probation;
pub(super) mod slots;
mod hosting;
pub(super) mod kept_names;
