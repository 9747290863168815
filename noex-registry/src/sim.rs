//! The registry's pure state machine, exported so that the simulator runs the same code as
//! production. This is not part of the public API.

pub use crate::proto::{HandedOver, Input, Message, Now, Output, Replica};
