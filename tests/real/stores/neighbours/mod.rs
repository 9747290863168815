//! Tests with a database that other clients use too.

mod alterations;
mod errors;
pub(crate) mod history;
mod hosted;
mod locks;
mod maintenance;
mod outages;
mod pages;
mod row_security;
mod start;
