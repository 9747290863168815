//! Calls, signals, names and groups between nodes.

mod calls;
mod pairs;
mod order;
mod overload;
mod panics;
mod names;
mod groups;
mod acceptor;
mod sockets;
mod other_executors;
