//! One server gets more calls than it can answer.
