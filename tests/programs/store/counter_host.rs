//! A node that hosts counters. Their `init` takes as many seconds as `TEST_INIT_TIME` says.

use std::env::var;
use std::error::Error;
use std::time::Duration;

use noex::prelude::*;
use test_stores::counter::Counter;
use test_stores::crashing::crash;

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    // Standard input is closed when the test ends, even if it is killed.
    std::thread::spawn(|| {
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        crash();
    });
    let init_time = Duration::from_secs(var("TEST_INIT_TIME")?.parse()?);
    let host = Counter::host(init_time).min_hosts(var("TEST_MIN_HOSTS")?.parse()?);
    host.await?;
    println!("running");
    shutdown_signal().await;
    Ok(())
}
