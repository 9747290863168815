//! `examples/durable_auction`.

#[path = "../../../../../examples/auction/auction.rs"]
pub(crate) mod bids;
#[path = "../../../../../examples/durable_auction/room.rs"]
mod room;

use std::time::Duration;

use noex::prelude::*;
use noex::testing::{Fault, explore, quiet};
use serde_json::json;
use tokio::time::sleep;

use bids::Name;
use room::{Room, RoomClient};

#[tokio::test]
async fn the_highest_accepted_bid_wins_and_the_auction_ends() {
    let host = async |()| _ = Room::host(Duration::from_secs(60)).await.unwrap();
    let scenario = async |()| {
        let room = Room::of(Name::try_from(String::from("vase")).unwrap());
        let bid = async |amount: u32| {
            let bid = serde_json::from_value(json!({ "bidder": "ann", "amount": amount }));
            room.bid(bid.unwrap()).once().await.unwrap().is_ok()
        };
        let (low, high) = tokio::join!(bid(5), bid(9));
        sleep(Duration::from_secs(61)).await;
        quiet().await;

        let view = json!(room.view().await.unwrap());
        assert!(high && view["is_sold"] == true && view["bids"][0]["amount"] == 9);
        assert_eq!(view["bid_count"], 1 + u32::from(low));
    };
    explore(|| (), host, scenario)
        .faults(Fault::COMMON)
        .runs(super::runs())
        .await;
}
