//! Tests the addresses of PostgreSQL against `psql`, and against the first release.

mod places;
mod certificates;
mod earlier;
mod lab;
