//! noex on other runtimes, executors and threads. These tests have a program of their own, because
//! a default node affects all tests of a program.

#![expect(clippy::unwrap_used, reason = "test helpers may panic, like tests")]

mod support;

mod default_node;
mod entered;
mod synchronous_start;
mod other_executors;
