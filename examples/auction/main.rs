//! An auction house for a cluster. Each room is an entity, and each node serves all rooms. Open
//! <http://localhost:3000>. `README.md` shows how to run three nodes and how to deploy them.
//!
//! When a node stops, its rooms move to the other nodes with their bids. A crash loses them.

mod auction;
mod room;
mod web;

use noex::prelude::*;

use crate::room::Room;

/// Every visitor can open rooms, so their number on each node needs a limit.
const ROOMS_MAX: usize = 100_000;

#[noex::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    Room::host(()).limit(ROOMS_MAX).await?;
    web::serve().await?;
    // The rooms move after `main` has returned.
    Ok(())
}
