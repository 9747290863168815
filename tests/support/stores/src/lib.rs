//! The durable servers and the data that the tests of real stores share with `test_store_node`, and
//! the nodes under load that they share with the benchmark of `noex-store`.

#![expect(
    missing_docs,
    missing_debug_implementations,
    clippy::exhaustive_enums,
    clippy::exhaustive_structs,
    clippy::missing_errors_doc,
    clippy::missing_panics_doc,
    reason = "only tests use this crate"
)]
#![expect(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    reason = "tests, in real time"
)]

#[path = "../../../../examples/auction/auction.rs"]
mod auction;
mod room;

pub mod wait;
pub mod protocol;
pub mod crashing;
pub mod customer;
pub mod program;
pub mod nodes;
pub mod growth;

pub mod counter;
pub mod ticker;
pub mod hall;
pub mod heavy;
pub mod archive;
pub mod courier;
pub mod inbox;
pub mod wallet;
pub mod game;
pub mod ledger;
pub mod purchase;
