//! How a program starts and ends.

mod main_function;
mod main_config;
mod application;
mod shutdown;
mod stop_timeout;
mod share_variable;
