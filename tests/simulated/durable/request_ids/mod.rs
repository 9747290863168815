//! Calls with a request id, and calls that don't create their entity.

mod till;
mod receipts;
mod bursts;
mod faults;
mod clocks;
mod empty;
mod limits;
mod digests;
mod envelopes;
mod if_exists;
