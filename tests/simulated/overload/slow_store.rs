//! The store is slow, far away, or stalls.
