//! Durable messages from code that is not a durable server.

mod session;
mod site;
mod transactions;
mod delivering;
