//! `Room`: the entity that accepts the bids of one auction.

use std::time::Duration;

use noex::prelude::*;

use crate::auction::{Auction, Bid, Name, Refusal, View};

/// A room closes, and drops its bids, when it has had no bidder and no viewer for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60 * 60);

#[derive(Serialize, Deserialize)]
pub(crate) struct Room {
    auction: Auction,
}

#[noex::server(entity, movable, protocol = "room", idle_timeout = IDLE_TIMEOUT)]
impl Room {
    fn init(name: Name) -> Self {
        Self {
            auction: Auction::new(name),
        }
    }

    #[call]
    fn bid(&mut self, bid: Bid, cx: &mut Context<Self>) -> Result<View, Refusal> {
        self.auction.bid(bid, cx.node().id())
    }

    #[call]
    fn view(&self, cx: &mut Context<Self>) -> View {
        self.auction.view(cx.node().id())
    }
}
