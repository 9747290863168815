//! Finds the faults that an operator should know about, and words them.

mod ranking;
mod children;
mod paths;
mod node;
pub(super) mod cluster;
#[cfg(test)]
mod tests;

pub(super) use cluster::{of_no_answer, summarize, summarize_known};
#[cfg(test)]
pub(super) use node::example;
pub(super) use node::of_node;
pub(super) use ranking::{level_of, limit, names, rank};
