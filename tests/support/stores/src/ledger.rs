//! The data of the test of transfers: what accounts store, and what the test and its nodes exchange.

use serde::{Deserialize, Serialize};

pub const OPENING_CENTS: u64 = 1_000;

/// The state of an account, and also its view.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Balance {
    pub account: u64,
    pub cents: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    pub number: u64,
    pub from: u64,
    pub to: u64,
    pub cents: u64,
    /// Whether `number` is the id of the call. Otherwise it is made with `once`.
    pub has_id: bool,
}

/// An entry in the log of an account.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entry {
    Sent(Transfer),
    Received(Transfer),
}

/// A line of JSON that a node prints.
#[derive(Debug, Serialize, Deserialize)]
pub enum Report {
    Ready,
    /// `entry` is the number of the sender's entry, or `None` if the sender had too little money.
    Answered {
        number: u64,
        entry: Option<u64>,
    },
    Failed {
        number: u64,
        error: String,
    },
}
