//! The shapes of keys and states: how they are found, and which changes are refused.

#![expect(dead_code, reason = "most types are only probed")]

mod probing;
mod keys;
mod states;
mod random_changes;
