//! Tests of auxiliary rows. `conforms` is a part of the suite that every backend must pass.

mod suite;
mod commits;
mod receipts;
mod messages;
mod logs;
mod views;
mod sweeps;
mod answers;
mod starts;
mod random;
mod file;
mod large_file;
mod copy;
mod writer;

pub(crate) use suite::conforms;
