//! Pure: the protocol of the registry.
//!
//! Each node owns the entries of its own processes, which are claims to names and memberships in
//! groups. A version number counts the changes to these entries. The machine stores the entries of
//! all nodes that are up. The holders of names and the members of groups are a function of these
//! entries alone, so nodes with the same entries agree without asking each other.
//!
//! A node only sends its changes to its neighbours, which are a subset of the nodes. The neighbours
//! forward the changes that are new to them, so a change is sent at most once in each direction
//! between two neighbours. To find changes that it missed, a node compares versions with a
//! neighbour. It then fetches the entries from a node that knows them.

mod claim;
mod group_event;
mod item_table;
mod event;
mod machine;
mod entries;
mod sync;
mod names;
mod items;
mod groups;
mod replica;

#[cfg(test)]
mod tests;
#[cfg(test)]
mod graph;

pub use claim::ClaimHistory;
pub use group_event::GroupEvent;
pub use item_table::{ItemEvent, ItemHolder};
pub use items::item_name::HostName;
pub use items::probation::{Losses, Probation};
pub use names::counting::Counting;

pub(crate) use claim::is_valid_name;
pub(crate) use entries::node_pid::is_node_pid;
pub(crate) use event::{Input, Now, Output};
pub(crate) use item_table::{HandedOver, Interest, parent};
pub(crate) use items::kept_names::KeptChange;
pub(crate) use machine::Machine;
pub(crate) use names::cluster_time::Clocks;
pub(crate) use names::reservation::Prospect;
pub(crate) use replica::Replica;
pub(crate) use sync::message::{Envelope, Message};

#[cfg(test)]
use sync::message_budget::PART_SIZE;
