//! A bank in which `kill -9` loses no money, and a repeated request is applied once. Each account
//! is a durable entity, and each node serves all accounts. Its data is in the file `bank.redb`:
//!
//! ```sh
//! cargo run --example bank
//! ```
//!
//! `README.md` has the requests, and the commands for three nodes with PostgreSQL.

mod account;
mod web;

use noex::prelude::*;
use noex::store::Store;
use tokio::net::TcpListener;

use crate::account::Account;

/// Limits the memory of a node. New accounts replace idle ones, which stay in the store.
const ACCOUNTS_MAX: usize = 100_000;

#[noex::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let node = Node::current().ok_or("no node")?;
    // The node already has a store if `NOEX_STORE` is set.
    let store = match Store::of(&node) {
        Ok(store) => store,
        Err(_) => node.open_store("file:bank.redb").await?,
    };
    Account::host(()).limit(ACCOUNTS_MAX).await?;

    let addr = std::env::var("HTTP_ADDR").unwrap_or_else(|_| "127.0.0.1:3000".into());
    let listener = TcpListener::bind(addr).await?;
    tracing::info!(addr = %listener.local_addr()?, "serving requests");
    axum::serve(listener, web::routes(store))
        .with_graceful_shutdown(shutdown_signal())
        .await?;
    Ok(())
}
