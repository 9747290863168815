//! The program of the tests of failing children. Its argument says what it runs. No child can start
//! while the file `TEST_BROKEN` exists.

use std::env::{args, var};
use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use noex::prelude::*;
use test_servers::fragile::{
    BROKEN, FragileClient, Health, Surroundings, children, singleton, standby,
};
use tokio::time::sleep;

struct BrokenBy(PathBuf);

impl Surroundings for BrokenBy {
    fn starting(&self, _node: &str) -> Health {
        if self.0.exists() {
            BROKEN
        } else {
            Health::Good
        }
    }

    fn noted(&self, number: u32) {
        println!("noted {number}");
    }
}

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

    let broken = PathBuf::from(var("TEST_BROKEN")?);
    let around: Arc<dyn Surroundings> = Arc::new(BrokenBy(broken.clone()));
    let all = |count| DistributedSupervisor::builder("all").children(children(count, &around));
    let root = |child| Supervisor::builder().child(child).start();
    match args().nth(1).unwrap_or_default().as_str() {
        "staying" => drop(all(1).start().await?),
        "moving" => drop(all(12).rebalance().move_after(3).start().await?),
        "singleton" => drop(root(singleton(around)).await?),
        "standby" => drop(root(standby(around)).await?),
        "caller" => {
            root(standby(around)).await?;
            drop(noex_core::task::spawn(node.local(), call(broken)));
        }
        other => return Err(format!("this program has no part `{other}`").into()),
    }
    println!("running");
    shutdown_signal().await;
    Ok(())
}

/// One call in a hundred finds no server, or every call while the file `broken` exists.
async fn call(broken: PathBuf) {
    while Global("missing").node_name().await.is_err() {
        let name = if broken.exists() { "missing" } else { "gold" };
        for _ in 0..99 {
            let _only_counted = Global(name).node_name().await;
        }
        sleep(Duration::from_millis(100)).await;
    }
}
