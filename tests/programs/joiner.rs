//! The program that tests start as a node that needs names of the cluster at once. It looks them up
//! in its first line, and prints how many there are.

use noex::prelude::*;

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let node = Node::current().ok_or("a main has a node")?;
    let names = node.registry().stats().registrations;
    println!("ready {}", node.id());
    println!("{names} names");
    shutdown_signal().await;
    Ok(())
}
