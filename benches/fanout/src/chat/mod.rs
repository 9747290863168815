//! A chat with rooms of eight, for real and for simulated nodes. The clients of a room are on
//! eight different nodes, so no two of them share a message.

mod room;
mod layout;
mod tally;
mod clients;

pub use clients::Clients;
pub use layout::{Layout, SEATS};
pub use room::{host_rooms, say_in};
pub use tally::Tally;
