//! What noex gets from the operating system: settings, memory figures and threads.

#[doc(hidden)]
pub mod setting;
#[doc(hidden)]
pub mod units;
#[doc(hidden)]
pub mod memory;
pub(crate) mod blocking_pool;
