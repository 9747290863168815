//! The program with which tests check what `#[noex::main]` does. After it was asked to end, `main`
//! keeps running until the standard input of the program is closed.

use std::error::Error;
use std::time::Duration;

use noex::gen_server::Start;
use noex::prelude::*;
use noex::supervisor::AutoShutdown;
use test_servers::part::{Part, PartClient};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Starts a supervisor that allows no restart, and ends when its only child is done.
fn shop() -> Start<Supervisor> {
    let part = ChildSpec::new("part", || Part::start("part").name(Global("part")));
    Supervisor::builder()
        .intensity(0, Duration::from_secs(1))
        .auto_shutdown(AutoShutdown::AnySignificant)
        .child(part.restart(Restart::Transient).significant())
        .start()
}

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let node = Node::current().ok_or(StartError::NoNode)?;
    println!("ready {}", node.id());
    let (closed, input_closed) = oneshot::channel();
    std::thread::spawn(move || {
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        let _main_waits = closed.send(());
    });
    let event = std::env::args().nth(1).unwrap_or_default();
    let supervisor = if event == "optional part fails" {
        let shop = ChildSpec::supervisor("shop", shop).restart(Restart::Temporary);
        Supervisor::builder().child(shop).start().await?
    } else {
        shop().await?
    };
    let mut signal = Box::pin(shutdown_signal());
    let asked = timeout(Duration::ZERO, &mut signal).await;
    println!("running");
    match event.as_str() {
        "part fails" | "optional part fails" => {
            Global("part").end(ExitReason::error("no stock"))?;
        }
        "part fails while main is blocked" => {
            Global("part").end(ExitReason::error("no stock"))?;
            loop {
                std::thread::park();
            }
        }
        "main fails" => return Err("no stock".into()),
        "part is done" => Global("part").end(ExitReason::Normal)?,
        "supervisor is stopped" => supervisor.stop().await?,
        "part aborts" => Global("part").abort()?,
        "start panics" => {
            let hasty = ChildSpec::new("hasty", || Part::start("hasty"));
            let failed = Supervisor::builder().child(hasty).start().await;
            assert!(failed.is_err(), "it has started");
        }
        "task panics" => {
            let task = noex::spawn(async { assert_eq!(1, 2, "a wrong sum") });
            assert!(task.await.is_err(), "it has not panicked");
        }
        _ => {}
    }
    if event == "signal while main is busy" && asked.is_err() {
        drop(signal);
    } else {
        // Wait for the signal in a separate task, as web servers do.
        drop(noex::spawn(signal).await);
        println!("status {}", node.cluster().status());
    }
    let _closed = input_closed.await;
    println!("main has ended");
    if event == "main fails at the end" {
        return Err("the last report was not sent".into());
    }
    Ok(())
}
