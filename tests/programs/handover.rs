//! The program of the tests of handovers. Its argument says what it runs: `counters`, the number of
//! `children` in `TEST_CHILDREN`, or a `singleton`. With a second argument, it calls counters after
//! the signal to stop.

use std::env::{args, var};
use std::error::Error;
use std::time::Duration;

use noex::prelude::*;
use test_servers::counter::{Counter, CounterClient};
use test_servers::worker::{Worker, name};
use tokio::time::sleep;

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let node = Node::current().ok_or("a main has a node")?;
    println!("ready {}", node.id());
    // Standard input is closed when the test ends, even if it is killed.
    std::thread::spawn(|| {
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        #[expect(clippy::exit, reason = "the test has ended, so no result is needed")]
        std::process::exit(1);
    });
    match args().nth(1).unwrap_or_default().as_str() {
        "counters" => drop(Counter::host(()).await?),
        "children" => {
            let child = |it: usize| ChildSpec::new(it.to_string(), || Worker::start(false));
            let children = (0..var("TEST_CHILDREN")?.parse()?).map(child);
            let supervisor = DistributedSupervisor::builder("workers").min_hosts(3);
            supervisor.children(children).start().await?;
        }
        "singleton" => {
            let child = ChildSpec::new("single", || Worker::start(false).name(name(0)));
            Supervisor::builder().child(child).start().await?;
        }
        other => return Err(format!("this program has no part `{other}`").into()),
    }
    println!("running");
    shutdown_signal().await;
    if args().nth(2).is_some() {
        for key in (0..20).cycle().take(100) {
            Counter::of(key).count().await?;
            sleep(Duration::from_millis(1)).await;
        }
        println!("answered");
    }
    Ok(())
}
