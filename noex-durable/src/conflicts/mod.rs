//! Which store and which side wins.
//!
//! | conflict | found by | decided by |
//! |---|---|---|
//! | two clusters, or two sides of a partition, run an item with one store | `roster` | `side`, in `partition` |
//! | two nodes with one store should be one cluster | `roster` | `strangers`, in `joiner` |
//! | two nodes of a cluster run an item with two stores | `subjects` | `standing`, in `comparison` |

pub(crate) mod roster;
mod own_hosts;
mod joiner;
mod strangers;
mod partition;
mod side;
mod comparison;
mod subjects;
mod standing;

pub use joiner::{JoinScope, Joiner};
pub use roster::ClusterName;
pub use subjects::States;

pub(crate) use comparison::{Comparisons, HOLDER_CHECK, StoreServer};
pub(crate) use own_hosts::OwnHosts;
pub(crate) use partition::Partition;
pub(crate) use roster::{Relation, Renewals};
pub(crate) use standing::Refusal;
pub(crate) use subjects::Subject;
