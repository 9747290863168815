//! The auction house of `examples/auction` with durable rooms: a crash loses no bid, and an auction
//! ends five minutes after its first bid. Start it, and open <http://localhost:3000>:
//!
//! ```sh
//! NOEX_STORE=file:auction.redb cargo run --example durable_auction
//! ```
//!
//! For several nodes, use `--features postgres`, and give each the same `NOEX_STORE=postgres://…`.

#[path = "../auction/auction.rs"]
mod auction;
mod room;
#[path = "../auction/web.rs"]
mod web;

use std::time::Duration;

use noex::prelude::*;

use crate::room::Room;

const AUCTION_DURATION: Duration = Duration::from_mins(5);

/// Limits the memory of a node, but not the store. A real program would only open rooms that are in
/// its catalogue.
const ROOMS_MAX: usize = 100_000;

#[noex::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    Room::host(AUCTION_DURATION).limit(ROOMS_MAX).await?;
    Ok(web::serve().await?)
}
