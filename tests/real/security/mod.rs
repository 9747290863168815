//! The secret of a cluster, against strangers and eavesdroppers.

mod strangers;
mod secrecy;
mod attacks;
mod rotation;
