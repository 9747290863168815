//! `examples/auction`.

#[path = "../../../../../examples/auction/room.rs"]
mod room;

use noex::prelude::*;
use noex::testing::{Fault, explore, quiet};
use serde_json::{Value, json};

use super::bids::Name;
use room::{Room, RoomClient};

async fn host((): ()) {
    Room::host(()).await.unwrap();
}

/// Returns the number of accepted bids, and the view of the room.
async fn bid_twice() -> (usize, Value) {
    let room = Room::of(Name::try_from(String::from("vase")).unwrap());
    let bid = async |amount: u32| {
        let bid = serde_json::from_value(json!({ "bidder": "ann", "amount": amount }));
        usize::from(matches!(room.bid(bid.unwrap()).await, Ok(Ok(_))))
    };
    let (low, high) = tokio::join!(bid(5), bid(9));
    quiet().await;
    (low + high, json!(room.view().await.unwrap()))
}

#[tokio::test]
async fn a_deployment_loses_no_bid() {
    let scenario = async |()| {
        let (accepted, view) = bid_twice().await;
        assert!(
            view["bid_count"] == accepted && view["bids"][0]["amount"] == 9,
            "{view}"
        );
    };
    explore(|| (), host, scenario)
        .faults([Fault::Deploy, Fault::Delay])
        .runs(super::runs())
        .await;
}

#[tokio::test]
async fn after_any_fault_the_room_answers_and_its_bids_rise() {
    let scenario = async |()| {
        let (_, view) = bid_twice().await;
        let amounts = view["bids"]
            .as_array()
            .unwrap()
            .iter()
            .map(|bid| bid["amount"].as_u64());
        assert!(
            amounts.is_sorted_by(|later, earlier| later > earlier),
            "{view}"
        );
    };
    explore(|| (), host, scenario)
        .faults(Fault::COMMON)
        .runs(super::runs())
        .await;
}
