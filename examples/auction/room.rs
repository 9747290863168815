//! `Room`: the entity that accepts the bids of one auction.

use std::time::Duration;

use noex::prelude::*;

/// A room only keeps this many of its highest bids.
const BIDS_MAX: usize = 8;

/// A room closes, and drops its bids, when it has had no bidder and no viewer for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60 * 60);

#[derive(Serialize, Deserialize)]
pub(crate) struct Room {
    name: Name,
    /// The highest bid is the first one.
    bids: Vec<Bid>,
    bid_count: u32,
}

#[noex::server(entity, movable, protocol = "room", idle_timeout = IDLE_TIMEOUT)]
impl Room {
    fn init(name: Name) -> Self {
        Self {
            name,
            bids: Vec::new(),
            bid_count: 0,
        }
    }

    #[call]
    fn bid(&mut self, bid: Bid, cx: &mut Context<Self>) -> Result<(), TooLow> {
        let highest = self.bids.first().map_or(0, |bid| bid.amount);
        if bid.amount <= highest {
            return Err(TooLow { highest });
        }
        self.bids.insert(0, bid);
        self.bids.truncate(BIDS_MAX);
        self.bid_count += 1;
        viewers(&self.name).publish(&self.view(cx));
        Ok(())
    }

    #[call]
    fn view(&self, cx: &mut Context<Self>) -> View {
        View {
            bids: self.bids.clone(),
            bid_count: self.bid_count,
            node: cx.node().id().name().to_owned(),
        }
    }
}

/// Returns the viewers of a room. The group is not a part of the room, so it survives its crash.
pub(crate) fn viewers(room: &Name) -> Group<String> {
    Group(format!("viewers/{}", room.0))
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Bid {
    bidder: Name,
    amount: u32,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct TooLow {
    pub(crate) highest: u32,
}

/// What the page shows of a room.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct View {
    bids: Vec<Bid>,
    pub(crate) bid_count: u32,
    /// The node on which the room runs.
    node: String,
}

/// The name of a room or a bidder. It comes from the internet, so decoding checks its length.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Name(String);

impl TryFrom<String> for Name {
    type Error = &'static str;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        match name.chars().count() {
            1..=32 => Ok(Self(name)),
            _ => Err("a name must have 1 to 32 characters"),
        }
    }
}
