//! Counts the pages that PostgreSQL reads for each statement of noex, in tables of a given size.
//!
//! The requests go through the real backend, and `pg_stat_statements` does the counting. Each request
//! also checks its answer.

mod counter;
mod requests;

pub use counter::{Cost, PageCounter};
pub use requests::Requests;
