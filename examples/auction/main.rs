//! An auction house for a cluster. Each room is an entity, and each node serves all rooms. Open
//! <http://localhost:3000>. For three nodes, run each of them in a terminal of its own:
//!
//! ```sh
//! export NOEX_SEEDS=127.0.0.1:4371,127.0.0.1:4372,127.0.0.1:4373  # in all three terminals
//! NOEX_NAME=a NOEX_PORT=4371 HTTP_ADDR=127.0.0.1:3001 cargo run --example auction
//! NOEX_NAME=b NOEX_PORT=4372 HTTP_ADDR=127.0.0.1:3002 cargo run --example auction
//! NOEX_NAME=c NOEX_PORT=4373 HTTP_ADDR=127.0.0.1:3003 cargo run --example auction
//! ```
//!
//! To deploy, stop one node with Ctrl+C, start it again, and wait until it logs `serving requests`.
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
