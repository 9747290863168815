//! The program of the entity test. It hosts entities, sends random messages to them, and prints its
//! status regularly. SIGUSR1 ends the messages. With the argument `call-all`, the program only
//! calls each entity once.
//!
//! All nodes append their events to one file. So the events have one order, and a killed node loses
//! none of them.

use std::collections::BTreeSet;
use std::env::{args, var};
use std::error::Error;
use std::fs::File;
use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use noex::prelude::*;
use test_servers::ledger_history::Event;
use test_servers::ledger_load::{Ledger, Load};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::time::sleep;

static ANSWERED: AtomicUsize = AtomicUsize::new(0);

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
    let file = File::options().append(true).open(var("TEST_HISTORY")?)?;
    let load = Arc::new(Load {
        run: var("TEST_RUN")?.parse()?,
        keys: var("TEST_KEYS")?.parse()?,
        slow_share: 0.002,
        call_timeout: Duration::from_secs(20),
        record: Box::new(move |event| record(&file, &event)),
    });
    if args().any(|it| it == "call-all") {
        load.call_all().await;
        return Ok(());
    }
    let host = Ledger::host(Arc::clone(&load)).min_hosts(4).await?;
    let (pause, rx) = watch::channel(Duration::from_millis(var("TEST_PAUSE")?.parse()?));
    let mut end_load = signal(SignalKind::user_defined1())?;
    let until_stopped = async {
        let _ends_the_load = pause;
        tokio::select! {
            () = shutdown_signal() => Ok(()),
            _ = end_load.recv() => Ok(()),
            failed = print_status(&node, &host) => failed,
        }
    };
    tokio::join!(until_stopped, load.send_at_random(load.run.into(), rx)).0?;
    println!("load ended");
    shutdown_signal().await;
    Ok(())
}

fn record(mut file: &File, event: &Event) {
    if matches!(event, Event::Answered(..)) {
        ANSWERED.fetch_add(1, Ordering::Relaxed);
    }
    // A single write is not mixed with those of other processes.
    let bytes = serde_json::to_vec(event).expect("events can be encoded");
    file.write_all(&bytes).expect("the history can be written");
}

/// Prints the numbers of answers and of entities, and the nodes with slots, or `null` if a slot
/// has no node.
async fn print_status(
    node: &Node,
    host: &ServerRef<DistributedSupervisor>,
) -> Result<(), CallError> {
    loop {
        let slots = host.which_children().await?;
        let holders = slots.iter().map(|it| it.node.as_ref().map(NodeId::name));
        let holders: Option<BTreeSet<&str>> = holders.collect();
        let running: usize = node.local().entity_tables().map(|it| it.running()).sum();
        let answered = ANSWERED.load(Ordering::Relaxed);
        let status =
            serde_json::json!({ "answered": answered, "running": running, "holders": holders });
        println!("{status}");
        sleep(Duration::from_millis(200)).await;
    }
}
