//! Small programs, each with one mistake that only shows under faults, and its right version. Each
//! module has `host` and `scenario`.

pub(crate) mod steps;
pub(crate) mod results;
pub(crate) mod races;
pub(crate) mod handlers;
pub(crate) mod clients;
