//! How a program starts and ends.

mod main_function;
mod application;
mod shutdown;
mod stop_timeout;
mod share_variable;
