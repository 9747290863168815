//! Logs, metrics, alerts and the dashboard.

mod observing;
mod ledger;
pub(crate) mod dashboard;
mod nginx;
mod dashboard_proxy;
mod signing_in;
pub(crate) mod dashboard_tables;
mod dashboard_past;
mod dashboard_text;
mod dashboard_versions;
mod broken_paths;
mod overload;
mod store_trouble;
mod publishing;
mod pools;
mod connections;
mod logging;
mod baggage;
mod health;
mod non_blocking_log;
mod full_disk;
mod alerts;
pub(crate) mod prometheus;
