//! Supervisors on the node `a`, with children on other nodes.

mod stage;
mod strategies;
mod nodes;
mod losses;
mod bad_starts;
mod plain_links;
mod stopping;
mod orphans;
mod deadlocks;
mod schedules;
