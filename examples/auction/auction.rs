//! `Auction`: the bids of one room, and what its viewers see of them.

use noex::prelude::*;

/// An auction only keeps this many of its highest bids.
const BIDS_MAX: usize = 8;

#[derive(Serialize, Deserialize)]
pub(crate) struct Auction {
    name: Name,
    /// The highest bid is the first one.
    bids: Vec<Bid>,
    bid_count: u32,
    /// Only the rooms of the example `durable_auction` end their auctions.
    pub(crate) is_sold: bool,
}

impl Auction {
    pub(crate) const fn new(name: Name) -> Self {
        Self {
            name,
            bids: Vec::new(),
            bid_count: 0,
            is_sold: false,
        }
    }

    pub(crate) fn bid(&mut self, bid: Bid, node: &NodeId) -> Result<View, Refusal> {
        let highest = self.bids.first().map_or(0, |bid| bid.amount);
        if self.is_sold {
            return Err(Refusal::Sold { price: highest });
        }
        if bid.amount <= highest {
            return Err(Refusal::TooLow { highest });
        }
        self.bids.insert(0, bid);
        self.bids.truncate(BIDS_MAX);
        self.bid_count += 1;
        Ok(self.publish(node))
    }

    /// Sends the current view to the viewers, and returns it.
    pub(crate) fn publish(&self, node: &NodeId) -> View {
        let view = self.view(node);
        viewers(&self.name).publish(&view);
        view
    }

    pub(crate) fn view(&self, node: &NodeId) -> View {
        View {
            bids: self.bids.clone(),
            bid_count: self.bid_count,
            is_sold: self.is_sold,
            node: node.name().to_owned(),
        }
    }
}

/// Returns the viewers of a room. The group is not a part of the room, so it survives its crash.
pub(crate) fn viewers(room: &Name) -> Group<String> {
    let Name(room) = room;
    Group(format!("viewers/{room}"))
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Bid {
    pub(crate) bidder: Name,
    amount: u32,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Refusal {
    TooLow { highest: u32 },
    Sold { price: u32 },
}

/// What the page shows of a room.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct View {
    bids: Vec<Bid>,
    pub(crate) bid_count: u32,
    is_sold: bool,
    /// The node on which the room runs.
    node: String,
}

/// The name of a room or a bidder. It comes from the internet, so decoding checks its length.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Name(String);

impl AsRef<str> for Name {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for Name {
    type Error = &'static str;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        match name.chars().count() {
            1..=32 => Ok(Self(name)),
            _ => Err("a name must have 1 to 32 characters"),
        }
    }
}
