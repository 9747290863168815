//! Which of the waiting jobs is next.

mod order;
mod share;
mod pace;
mod oldest_first;
mod by_key;
mod key_lines;
mod audit;
mod owner_tickets;

pub(crate) use owner_tickets::remove_tickets;

pub(super) use order::{Order, OrderNotice, Read, order_for};
pub(super) use pace::Pace;
pub(super) use share::Share;
