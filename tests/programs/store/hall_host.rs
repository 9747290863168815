//! A node that hosts halls. `TEST_HALLS` has the number of its clients of the first one.

use std::error::Error;

use noex::prelude::*;
use test_stores::crashing::crash;
use test_stores::hall::{Hall, HallClient, Work};

#[noex::main(worker_threads = 4)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    // Standard input is closed when the test ends, even if it is killed.
    std::thread::spawn(|| {
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        crash();
    });
    Hall::host(()).await?;

    let node = Node::current().ok_or("a main has a node")?;
    for number in 0..std::env::var("TEST_HALLS")?.parse()? {
        let user = (node.id().name().to_owned(), number);
        let mut items = Hall::of((Work::Nothing, 0)).join(user).await?;
        tokio::spawn(async move { while let Ok(Some(_)) = items.recv().await {} });
    }
    println!("running");
    shutdown_signal().await;
    Ok(())
}
