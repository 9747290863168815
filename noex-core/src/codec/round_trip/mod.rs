//! Finds a form in which a value survives encoding and decoding.

pub(super) mod trial;
pub(super) mod leads;
pub(super) mod findings;
pub(super) mod loss;
