//! How a server starts and stops, and what it leaves behind.

pub(crate) mod start;
mod ownership;
pub(crate) mod stop;
#[doc(hidden)]
pub mod ending;
pub(crate) mod default_terminate;
