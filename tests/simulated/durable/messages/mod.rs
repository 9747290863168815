//! Durable messages and timers.

mod desk;
mod delivering;
mod if_exists;
mod timers;
mod failures;
mod trials;
mod operating;
mod named;
mod warnings;
mod plain_casts;
mod load;
mod backlogs;
mod worker;
mod isolation;
mod newsletter;
