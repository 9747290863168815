//! A node that hosts customers. `TEST_CUSTOMERS` is the mistake of its release.

use std::error::Error;

use noex::prelude::*;
use test_stores::crashing::crash;
use test_stores::customer::{Customer, EXIT};

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    // Standard input is closed when the test ends, even if it is killed.
    std::thread::spawn(|| {
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        crash();
    });
    Customer::host(()).await?;
    println!("running");
    tokio::select! {
        biased;
        _ = shutdown_signal() => {}
        () = EXIT.notified() => {}
    }
    Ok(())
}
