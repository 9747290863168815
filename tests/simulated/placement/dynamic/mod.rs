//! Distributed children that start at run time.

mod feed;
mod fleet;

mod lifetime;
mod partitions;
mod kinds;
mod failures;
mod aborts;
mod at_most_once;
mod cut_off;
mod other_names;
mod cast_order;
mod limits;
mod inspecting;
mod reports;
mod exploring;

mod bystanders;
mod schedules;
mod round;
mod promises;
