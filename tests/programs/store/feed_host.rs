//! A host of dynamic children. It prints `+id url` when a child starts, and `-id url` at its exit.

use std::sync::Arc;

use noex::prelude::*;
use test_servers::fragile::{Fragile, Health, Surroundings};
use test_stores::crashing::crash;

struct Label(String);

impl Surroundings for Label {
    fn starting(&self, _node: &str) -> Health {
        println!("+{}", self.0);
        Health::Good
    }

    fn noted(&self, _number: u32) {}
}

impl Drop for Label {
    fn drop(&mut self) {
        println!("-{}", self.0);
    }
}

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), StartError> {
    // Standard input is closed when the test ends, even if it is killed.
    std::thread::spawn(|| {
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        crash();
    });
    let feed = |id: &str, url: String| {
        let label = format!("{id} {url}");
        ChildSpec::new(id, move || Fragile::start(Arc::new(Label(label.clone()))))
    };
    DistributedSupervisor::dynamic("feeds", feed)
        .start()
        .await?;
    println!("running");
    shutdown_signal().await;
    Ok(())
}
