//! The views of durable servers: JSON that is stored with each state, for queries.

mod reading;
mod replacing;

pub(crate) use replacing::{Replaced, replace_all};
