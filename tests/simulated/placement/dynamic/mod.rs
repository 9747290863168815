//! Distributed children that start at run time.

mod feed;
mod fleet;

mod lifetime;
mod partitions;
mod kinds;
mod failures;
mod limits;
mod reports;
mod exploring;

mod schedules;
mod round;
mod promises;
