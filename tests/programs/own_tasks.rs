//! A program with durable entities, which harms noex's own tasks on request. It runs one command for
//! each line of its input, and answers with one line.

use std::error::Error;
use std::time::Duration;

use noex::prelude::*;
use rustix::process::{Resource, Rlimit, setrlimit};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

#[derive(Serialize, Deserialize)]
struct Tally {
    count: u64,
    text: String,
}

#[noex::server(entity, durable, protocol = "own_tasks.tally")]
impl Tally {
    fn init(_key: u8) -> Self {
        Self {
            count: 0,
            text: String::new(),
        }
    }

    #[call]
    fn add(&mut self) -> u64 {
        self.count += 1;
        self.count
    }

    /// Makes the state large, so that encoding it takes long.
    #[call]
    fn fill(&mut self) {
        self.text = "x".repeat(300_000);
    }
}

fn forbid_threads() -> Result<(), Box<dyn Error>> {
    let limit = Rlimit {
        current: Some(1),
        maximum: Some(1),
    };
    setrlimit(Resource::Nproc, limit)?;
    if std::thread::Builder::new().spawn(|| {}).is_ok() {
        return Err("the thread limit has no effect on this user".into());
    }
    Ok(())
}

/// Occupies tokio's blocking pool permanently, with more tasks than it can have threads.
fn use_up_threads() -> Result<(), Box<dyn Error>> {
    for number in 0..1_000 {
        if number == 4 {
            forbid_threads()?;
        }
        tokio::task::spawn_blocking(|| {
            loop {
                std::thread::park();
            }
        });
    }
    Ok(())
}

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let node = Node::current().ok_or("a main has a node")?;
    let (tx, mut commands) = mpsc::channel(1);
    std::thread::spawn(move || {
        let mut lines = std::io::stdin().lines().map_while(Result::ok);
        lines.try_for_each(|line| tx.blocking_send(line))
    });

    println!("started");
    while let Some(command) = commands.recv().await {
        match command.as_str() {
            "host" => drop(Tally::host(()).await?),
            "add" => {
                // A loaded machine can cost the node its lease, which fails a call.
                while Tally::of(1).add().await.is_err() {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            }
            "use up threads" => use_up_threads()?,
            "forbid threads" => forbid_threads()?,
            "fill" => Tally::of(2).fill().timeout(Duration::MAX).await?,
            "panic" => node.local().vitals().inject_panic("store"),
            other => return Err(format!("no command `{other}`").into()),
        }
        println!("done");
    }
    Ok(())
}
