//! Shared SQL, its parameters, and what its errors mean.

pub(super) mod stretch;
pub(super) mod standby_wait;
pub(super) mod sql;
pub(super) mod row_security;
pub(super) mod partitions;
pub(super) mod numbers;
pub(super) mod settings;
pub(super) mod errors;
pub(super) mod auxiliary_sql;
pub(super) mod search_sql;
pub(super) mod prefetch_sql;
pub(super) mod promotion_sql;
pub(super) mod columns;
pub(super) mod session;
pub(super) mod purges;
pub(super) mod progress;
