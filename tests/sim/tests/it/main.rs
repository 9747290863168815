//! Runs the simulator with clusters that are small enough for a debug build.

mod membership;
mod seeds;
mod breaks;
