//! What a test and its nodes tell each other.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(crate) const ACCOUNTS: usize = 12;
pub(crate) const TICKERS: usize = 3;

/// Identifies one run of a node. A test numbers its nodes in the order in which it starts them.
pub(crate) type Run = usize;

/// The variable `TEST_PLAN`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) run: Run,
    pub(crate) min_hosts: usize,
    /// The longest time between two calls of a node to one account.
    pub(crate) pause: Duration,
    pub(crate) has_auctions: bool,
    /// Opens the store in code instead of by `NOEX_STORE`, which [`Order::CrashAt`] needs.
    pub(crate) can_crash: bool,
}

/// A line on standard input.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Order {
    CrashAt(Step),
    /// Gives the state of each account this size.
    Grow(usize),
    StopBidding,
}

/// Where a node sends SIGKILL to itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Step {
    InHandler,
    BeforeCommit,
    InCommit,
    AfterCommit,
    AfterAnswer,
    BeforeRelease,
    AfterRelease,
    BeforeClaim,
    AfterClaim,
    AfterLoad,
}

/// A line of the file `history`. All nodes append to it, so the events have one order, and a killed
/// node loses none of them.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Event {
    Obeyed,
    /// A handler runs. `copy` is its process. Only durable servers have an epoch.
    Handling {
        item: String,
        copy: String,
        epoch: Option<u64>,
    },
    /// A change was acknowledged.
    Answered {
        item: String,
        sent: Duration,
        changes: Changes,
    },
    Sold {
        item: String,
        price: u64,
    },
    Failed {
        item: String,
        error: String,
    },
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) run: Run,
    pub(crate) at: Duration,
    pub(crate) event: Event,
}

/// The deposits of an account, or the bids of a room.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Changes {
    pub(crate) count: u64,
    /// The last amounts, the newest first.
    pub(crate) latest: Vec<u64>,
}

impl Changes {
    /// Reads an `Auction` or a `View`.
    pub(crate) fn of_auction(auction: &Value) -> Self {
        let bids = auction["bids"].as_array().unwrap().iter();
        Self {
            count: auction["bid_count"].as_u64().unwrap(),
            latest: bids.map(|bid| bid["amount"].as_u64().unwrap()).collect(),
        }
    }
}

/// Returns a time that all processes share.
pub(crate) fn now() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap()
}
