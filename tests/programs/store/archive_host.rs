//! A node that hosts archives. With `TEST_ARCHIVE=fill`, their messages and jobs stay in the store.

use std::env;
use std::error::Error;

use noex::prelude::*;
use test_stores::archive::{Archive, Reader};
use test_stores::crashing::crash;

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    // Standard input is closed when the test ends, even if it is killed.
    std::thread::spawn(|| {
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        crash();
    });
    let is_filling = env::var("TEST_ARCHIVE")? == "fill";
    Archive::host(is_filling).await?;
    if !is_filling {
        Reader::host(()).await?;
    }
    println!("running");
    shutdown_signal().await;
    Ok(())
}
