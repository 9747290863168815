//! A distributed child with named workers below it, and a client that sends numbers through them.

use std::error::Error;
use std::time::Duration;

use noex::prelude::*;
use noex::supervisor::SupervisorBuilder;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::sleep;

const FRONT: Global<&str> = Global("front");
const BACK: Global<&str> = Global("back");

const SLOW: Duration = Duration::from_millis(300);
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Stands in for the option in the releases that keep names without it. An inherent method takes precedence.
trait WithoutOption: Sized {
    fn keep_global_names(self) -> Self {
        self
    }
}

impl WithoutOption for SupervisorBuilder {}

#[derive(Serialize, Deserialize)]
struct Stage {
    printed: u32,
}

#[noex::server(movable, protocol = "release-stage")]
impl Stage {
    async fn init(time: Duration) -> Self {
        sleep(time).await;
        Self { printed: 0 }
    }

    #[cast]
    async fn pass(&self, number: u32, time: Duration) {
        sleep(time).await;
        Self::at(BACK).print(number).await.unwrap();
    }

    #[call]
    fn print(&mut self, number: u32) {
        self.printed += 1;
        println!("handled {number}");
    }

    #[call]
    const fn printed(&self) -> u32 {
        self.printed
    }

    #[cast]
    fn crash(&self) {
        std::panic::resume_unwind(Box::new("on request"));
    }

    #[call]
    fn ping(&self) {}

    /// Returns once this node has heard of a host, which takes its name after it has begun to host.
    #[call]
    async fn meet(&self, host: String) {
        Global(host).wait_for_holder().await.unwrap();
    }

    #[terminate]
    async fn terminate(&mut self) {
        sleep(SLOW).await;
    }
}

/// Hosts the tree. `SIBLING_MILLIS` is the time for which a worker before `front` starts.
pub(super) async fn host(has_option: bool) -> Result<(), Box<dyn Error>> {
    let sibling_time = Duration::from_millis(std::env::var("SIBLING_MILLIS")?.parse()?);
    let stage =
        |name: Global<&'static str>| ChildSpec::new(name.0, move || Stage::start(SLOW).name(name));
    let inner = move || Supervisor::builder().child(stage(FRONT)).start();
    let shop = move || {
        let builder = Supervisor::builder()
            .child(stage(BACK))
            .child(ChildSpec::new("sibling", move || {
                Stage::start(sibling_time)
            }))
            .child(ChildSpec::supervisor("inner", inner));
        if has_option {
            builder.keep_global_names().start()
        } else {
            WithoutOption::keep_global_names(builder).start()
        }
    };
    let trees = DistributedSupervisor::builder("trees").child(ChildSpec::supervisor("shop", shop));
    trees.start().await?;
    let node = Node::current().ok_or("there is no node")?;
    let name = Global(node.id().name().to_string());
    Agent::start(|| ()).name(name).await?;
    println!("running");
    shutdown_signal().await;
    Ok(())
}

/// Runs the commands on standard input, and answers each with the number of casts so far. Fails if
/// a call or a cast fails.
pub(super) async fn send() -> Result<(), Box<dyn Error>> {
    let (tx, mut commands) = mpsc::channel(1);
    std::thread::spawn(move || {
        for line in std::io::stdin().lines() {
            tx.blocking_send(line.unwrap()).unwrap();
        }
    });
    println!("running");

    let front = Stage::at(FRONT);
    let mut sent = 0;
    while let Some(command) = commands.recv().await {
        match command.as_str() {
            "find" => _ = FRONT.wait_for_holder().await?,
            "ping" => front.ping().timeout(CALL_TIMEOUT).await?,
            "crash" => front.crash()?,
            // The answer is the state of a worker instead.
            "printed" => {
                println!("{}", Stage::at(BACK).printed().await?);
                continue;
            }
            "backlog" => {
                for _ in 0..100 {
                    front.pass(sent, Duration::from_millis(30))?;
                    sent += 1;
                }
            }
            // The load lasts until the next command.
            "load" => {
                println!("{sent}");
                let mut calls = tokio::task::JoinSet::new();
                while commands.is_empty() && !commands.is_closed() {
                    front.pass(sent, Duration::ZERO)?;
                    sent += 1;
                    for name in [FRONT, BACK] {
                        calls.spawn(
                            async move { Stage::at(name).ping().timeout(CALL_TIMEOUT).await },
                        );
                    }
                    sleep(Duration::from_millis(20)).await;
                }
                while let Some(answer) = calls.join_next().await {
                    answer??;
                }
                continue;
            }
            host if host.starts_with("host") => {
                front.meet(host.into()).timeout(CALL_TIMEOUT).await?;
            }
            other => return Err(format!("there is no command `{other}`").into()),
        }
        println!("{sent}");
    }
    Ok(())
}
