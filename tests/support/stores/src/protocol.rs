//! The data that a test exchanges with the nodes that it starts.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use serde_json::Value;

pub const ACCOUNTS: usize = 12;
pub const TICKERS: usize = 3;

/// Identifies one run of a node. A test numbers its nodes in the order in which it starts them.
pub type Run = usize;

/// The settings of a test node, passed as JSON in the environment variable `TEST_PLAN`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Plan {
    pub run: Run,
    pub min_hosts: usize,
    /// The maximum pause that a node makes between two calls to the same account.
    pub pause: Duration,
    pub has_auctions: bool,
    /// Whether the node wraps its backend in `Crashing` instead of opening the store through
    /// `NOEX_STORE`. [`Order::CrashAt`] requires this.
    pub can_crash: bool,
}

/// A command that the test sends to a node, as a line of JSON on the node's standard input.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum Order {
    CrashAt(Step),
    /// Pads the state of each account with this many bytes, from its next deposit on.
    Grow(usize),
    StopBidding,
}

/// A point at which a node can be told to crash, by sending SIGKILL to itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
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

/// An event that a node records in the file `history`. All nodes append to the same file, so the
/// events are totally ordered, and none are lost when a node is killed.
#[derive(Debug, Serialize, Deserialize)]
pub enum Event {
    Obeyed,
    /// A handler of `item` is running. `copy` is the pid of the server. `epoch` is only set for
    /// durable servers.
    Handling {
        item: String,
        copy: String,
        epoch: Option<u64>,
    },
    /// A caller has received the reply to a deposit or an accepted bid.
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
pub struct Entry {
    pub run: Run,
    pub at: Duration,
    pub event: Event,
}

/// The deposits of an account, or the bids of a room.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Changes {
    pub count: u64,
    /// The most recent amounts, newest first.
    pub latest: Vec<u64>,
}

impl Changes {
    /// Extracts the bids from the JSON form of an `Auction` or a `View`.
    pub fn of_auction(auction: &Value) -> Self {
        let bids = auction["bids"].as_array().unwrap().iter();
        Self {
            count: auction["bid_count"].as_u64().unwrap(),
            latest: bids.map(|bid| bid["amount"].as_u64().unwrap()).collect(),
        }
    }
}

/// Returns the wall-clock time since the Unix epoch, which is comparable between OS processes.
pub fn now() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap()
}
