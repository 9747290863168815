//! An auction house for a cluster. Each room is an entity, and each node serves all rooms. Open
//! <http://localhost:3000>. `README.md` shows how to run three nodes and how to deploy them.
//!
//! When a node stops, its rooms move to the other nodes with their bids. A crash loses them.

mod room;
mod web;

use std::time::Duration;

use noex::prelude::*;
use tokio::net::TcpListener;

use crate::room::Room;

/// Every visitor can open rooms, so their number on each node needs a limit.
const ROOMS_MAX: usize = 100_000;

/// How long a load balancer needs to notice that `/readyz` fails.
const DRAIN_DELAY: Duration = Duration::from_secs(2);

#[noex::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    Room::host(()).limit(ROOMS_MAX).await?;

    let addr = std::env::var("HTTP_ADDR").unwrap_or_else(|_| "127.0.0.1:3000".into());
    let listener = TcpListener::bind(addr).await?;
    tracing::info!(addr = %listener.local_addr()?, "serving requests");
    axum::serve(listener, web::routes())
        .with_graceful_shutdown(async {
            shutdown_signal().await;
            tokio::time::sleep(DRAIN_DELAY).await;
        })
        .await?;
    // The rooms move after `main` has returned.
    Ok(())
}
