//! A node that hosts tickers.

use std::error::Error;

use noex::prelude::*;
use test_stores::crashing::crash;
use test_stores::ticker::Ticker;

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    // Standard input is closed when the test ends, even if it is killed.
    std::thread::spawn(|| {
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        crash();
    });
    Ticker::host(()).min_hosts(3).await?;
    println!("running");
    shutdown_signal().await;
    Ok(())
}
