//! A node that hosts entities of 1 MB. `TEST_HEAVY` says how many of these bytes are stored.

use std::env;
use std::error::Error;

use noex::prelude::*;
use test_stores::crashing::crash;
use test_stores::heavy::Heavy;

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    // Standard input is closed when the test ends, even if it is killed.
    std::thread::spawn(|| {
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        crash();
    });
    let stored_size = env::var("TEST_HEAVY")?.parse()?;
    let hosts = env::var("TEST_HOSTS")?.parse()?;
    Heavy::host(stored_size).min_hosts(hosts).await?;
    println!("running");
    shutdown_signal().await;
    Ok(())
}
