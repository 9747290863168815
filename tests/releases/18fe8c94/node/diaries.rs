//! Release 0.1.1 has no recurring timers, messages from outside or patches.

pub(crate) use super::jobs::{refuse as check, refuse as write, refuse as write_from_outside};
