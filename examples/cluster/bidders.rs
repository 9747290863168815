//! `Bidders`: HTTP clients of the auction, which remember the bids that were accepted.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::io::Result;

use rand::seq::{IndexedRandom, IteratorRandom};
use serde_json::{Value, json};

use crate::http::request;
use crate::node::{INTERVAL, NodeProcess, wait_until};

pub(crate) const ROOMS: [&str; 12] = [
    "Blue vase",
    "Lamp",
    "Clock",
    "Chair",
    "Rug",
    "Map",
    "Violin",
    "Mirror",
    "Globe",
    "Teapot",
    "Desk",
    "Camera",
];
const NAMES: [&str; 5] = ["Ada", "Boris", "Chiara", "Dev", "Emil"];

#[derive(Default)]
pub(crate) struct Bidders {
    rooms: BTreeMap<&'static str, KnownRoom>,
    next_room: usize,
    tally: Tally,
}

#[derive(Default)]
struct KnownRoom {
    node: String,
    /// The room must have at least this many bids.
    bid_count: u64,
}

#[derive(Default)]
pub(crate) struct Tally {
    accepted: u64,
    pub(crate) failed: u64,
    /// The rooms that have lost bids.
    pub(crate) emptied: BTreeSet<&'static str>,
}

impl Bidders {
    /// Bids `rounds` times in each room.
    pub(crate) fn bid_rounds(&mut self, nodes: &[NodeProcess], rounds: usize) {
        for _ in 0..rounds * ROOMS.len() {
            self.bid(nodes);
            std::thread::sleep(INTERVAL);
        }
    }

    pub(crate) fn bid_until(
        &mut self,
        nodes: &mut [NodeProcess],
        is_done: impl Fn(&mut [NodeProcess]) -> Result<bool>,
    ) -> Result<()> {
        wait_until(|| {
            self.bid(nodes);
            is_done(nodes)
        })
    }

    /// Returns what has happened since the previous call.
    pub(crate) fn take_tally(&mut self) -> Tally {
        std::mem::take(&mut self.tally)
    }

    pub(crate) fn rooms_on(&self, node: &NodeProcess) -> BTreeSet<&'static str> {
        let rooms = self.rooms.iter().filter(|(_, room)| room.node == node.name);
        rooms.map(|(name, _)| *name).collect()
    }

    pub(crate) fn placement(&self, nodes: &[NodeProcess]) -> String {
        let count = |node| format!("{} on {}", self.rooms_on(node).len(), node.name);
        let counts: Vec<String> = nodes.iter().map(count).collect();
        format!("rooms: {}", counts.join(", "))
    }

    /// Bids in the next room. Like a load balancer, this picks any node that is ready.
    fn bid(&mut self, nodes: &[NodeProcess]) {
        let room = ROOMS[self.next_room];
        self.next_room = (self.next_room + 1) % ROOMS.len();
        let ready = nodes.iter().filter(|node| node.is_ready);
        let node = ready.choose(&mut rand::rng());
        if node.and_then(|node| self.outbid(node, room)).is_none() {
            self.tally.failed += 1;
        }
    }

    /// Checks that the room still has its bids, and adds one. Returns `None` if a request fails.
    fn outbid(&mut self, node: &NodeProcess, room: &'static str) -> Option<()> {
        let view = view(node, room)?;
        let bid_count = view["bid_count"].as_u64()?;
        let known = self.rooms.entry(room).or_default();
        if bid_count < known.bid_count {
            self.tally.emptied.insert(room);
        }
        known.bid_count = bid_count;
        known.node = view["node"].as_str()?.to_owned();

        let amount = view["bids"][0]["amount"].as_u64().unwrap_or(0) + 1;
        let bid = json!({ "bidder": NAMES.choose(&mut rand::rng()), "amount": amount });
        let post = format!("POST {}/bids", path(room));
        match request(node.auction_port, &post, &bid.to_string()).ok()? {
            (200, _) => {
                known.bid_count += 1;
                self.tally.accepted += 1;
                Some(())
            }
            // A bid from the browser came first.
            (409, _) => Some(()),
            _ => None,
        }
    }
}

impl Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (accepted, failed, emptied) = (self.accepted, self.failed, self.emptied.len());
        write!(
            f,
            "{accepted} bids accepted, {failed} failed, {emptied} rooms lost a bid"
        )
    }
}

pub(crate) fn all_rooms_answer(node: &NodeProcess) -> bool {
    ROOMS.iter().all(|room| view(node, room).is_some())
}

fn view(node: &NodeProcess, room: &str) -> Option<Value> {
    match request(node.auction_port, &format!("GET {}", path(room)), "") {
        Ok((200, body)) => serde_json::from_str(&body).ok(),
        _ => None,
    }
}

fn path(room: &str) -> String {
    format!("/rooms/{}", room.replace(' ', "%20"))
}
