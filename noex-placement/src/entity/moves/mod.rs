//! How a slot moves to another node, and how its keys follow.
//!
//! A slot moves at once, with a list of its keys. These become *residents* of their old node, and
//! follow one by one, each with its state and its mailbox.

mod moving;
mod leaving;
mod arriving;
mod seats;
mod steps;
mod occupants;
mod slots;

pub use slots::PlacedSlots;
pub(super) use slots::{Durable, Slots};
