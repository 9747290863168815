//! Runs `examples/auction` as a cluster of three processes, with bidders that never retry. Restarts
//! each node as a deployment does, kills one, and checks that no request fails and no bid is lost.
//!
//! A file belongs to one node, so it can't show rooms that move. The deployment therefore has its
//! rooms in memory, and the crash has durable rooms in a temporary file. With a database, the same
//! durable rooms go through both. They stay in the database, under the protocol `demo_room`:
//!
//! ```sh
//! NOEX_STORE=postgres://user@localhost/demo cargo run --example cluster --features postgres
//! ```
//!
//! In a terminal, or with `--stay`, the cluster then keeps running until Ctrl+C.

#![expect(
    clippy::disallowed_methods,
    reason = "the bidders are outside of the cluster, and have no runtime"
)]

mod access;
#[path = "../auction/auction.rs"]
mod auction;
mod bidders;
mod folder;
mod http;
mod node;
mod program;
#[path = "../auction"]
mod movable {
    pub(crate) mod room;
    pub(crate) mod web;
}
mod durable;

use std::io::{Error, IsTerminal, Result, stdin};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;
use std::{env, thread};

use crate::access::Access;
use crate::bidders::{Bidders, ROOMS, Tally};
use crate::folder::Folder;
use crate::node::{FILE_OWNER, NodeProcess, Ports, Storage, wait_until};

/// The command with which a user kills a process.
const KILL: &str = if cfg!(windows) {
    "taskkill /F /PID"
} else {
    "kill -9"
};

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let result = match arguments.join(" ").as_str() {
        program::MOVABLE => {
            program::obey_parent();
            return program::movable();
        }
        program::DURABLE => {
            program::obey_parent();
            return program::durable();
        }
        folder::CLEANER => folder::clean(),
        "" => run(stdin().is_terminal()),
        "--stay" => run(true),
        _ => Err(Error::other("the only option is --stay")),
    };
    if let Err(error) = result {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn run(stays: bool) -> Result<()> {
    let folder = Folder::create()?;
    let result = run_in(&folder.path, stays);
    if result.is_err() {
        node::print_logs(&folder.path);
    }
    result
}

fn run_in(folder: &Path, stays: bool) -> Result<()> {
    let ports = Ports::find()?;
    let access = Access::choose()?;
    let (bidders, mut nodes) = deploy_and_crash(folder, &ports, &access)?;
    if stays {
        println!(
            "\nEach node has a dashboard, which shows the whole cluster and the stored rooms:"
        );
        access.print(&ports.dashboard);
        return stay(&mut nodes, &bidders);
    }
    println!("\nDone. To look at the pages, run this again with `-- --stay`.");
    Ok(())
}

fn deploy_and_crash(
    folder: &Path,
    ports: &Ports,
    access: &Access,
) -> Result<(Bidders, Vec<NodeProcess>)> {
    let store = choose_store(folder)?;
    let start = |storage: &Storage| {
        let nodes = NodeProcess::start_all(storage, ports, access, folder)?;
        let bidders = Bidders::start(&nodes);
        bidders.wait_for_round()?;
        Ok::<_, Error>((bidders, nodes))
    };
    let has_database = matches!(store, Storage::Database(_));
    let first_storage = if has_database {
        &store
    } else {
        &Storage::Memory
    };
    let (mut bidders, mut nodes) = start(first_storage)?;
    let count = ROOMS.len();
    println!("Three nodes run an auction house, and clients bid in {count} rooms.");
    println!("   auction:   http://localhost:{}", ports.auction[0]);
    access.print(&ports.dashboard[..1]);
    println!("   logs:      {}", node::log_path(folder, "*").display());

    println!("\n1. Deploying: each node is restarted, and its rooms move to the others");
    if has_database {
        println!("   All nodes share the database of NOEX_STORE.");
    } else {
        println!("   This needs no store: the rooms are in memory.");
    }
    deploy(&mut nodes, &bidders)?;

    println!("\n2. Crashing: a node is killed while bids are on their way to its rooms");
    if !has_database {
        println!("   This needs a store, so a new auction starts, with durable rooms in a file.");
        println!(
            "   A file belongs to one node: {FILE_OWNER} runs all rooms, the others call them."
        );
        drop((bidders, nodes));
        (bidders, nodes) = start(&store)?;
    }
    crash(&mut nodes, &bidders)?;
    if !has_database {
        println!("   (with PostgreSQL in NOEX_STORE, the other nodes take the rooms over)");
    }
    Ok((bidders, nodes))
}

fn choose_store(folder: &Path) -> Result<Storage> {
    let url = env::var_os("NOEX_STORE").unwrap_or_default();
    let url = url.to_string_lossy().trim().to_owned();
    if url.is_empty() {
        let file = folder.join("auction.redb");
        Ok(Storage::File(format!("file:{}", file.display())))
    } else if url.starts_with("file:") {
        Ok(Storage::File(url))
    } else if cfg!(feature = "postgres") {
        Ok(Storage::Database(url))
    } else {
        let command = "cargo run --example cluster --features postgres";
        Err(Error::other(format!(
            "for the database of NOEX_STORE, run `{command}`"
        )))
    }
}

/// Restarts one node after the other.
fn deploy(nodes: &mut [NodeProcess], bidders: &Bidders) -> Result<()> {
    for index in (0..nodes.len()).rev() {
        nodes[index].is_ready = false;
        bidders.use_ready(nodes);
        nodes[index].request_shutdown()?;
        restart(nodes, index, bidders)?;
        let name = nodes[index].name;
        println!("   {name} is back; {}", bidders.placement(nodes));
    }
    report(&bidders.take_tally())
}

/// Kills the node with the most rooms, and starts it again, as systemd or Kubernetes would.
fn crash(nodes: &mut [NodeProcess], bidders: &Bidders) -> Result<()> {
    // The first node is not killed, because its pages are open in the browser.
    let victim = (1..nodes.len()).max_by_key(|index| bidders.rooms_on(&nodes[*index]));
    let victim = victim.expect("there are three nodes");
    // The HTTP connections of a node would end with it, so the bidders use the other nodes.
    nodes[victim].is_ready = false;
    bidders.use_ready(nodes);
    bidders.set_pause(Duration::from_millis(1));
    bidders.wait_for_round()?;

    let name = nodes[victim].name;
    let count = bidders.rooms_on(&nodes[victim]);
    println!("   {KILL} of {name}, which runs {count} rooms; the clients bid through the others");
    nodes[victim].kill()?;
    restart(nodes, victim, bidders)?;
    bidders.set_pause(bidders::PAUSE);
    let tally = bidders.take_tally();
    let seconds = tally.longest_wait.as_secs_f64();
    println!("   {name} is back; the longest wait of a client was {seconds:.1} s");
    report(&tally)
}

/// Waits until a node has ended, and starts it again. The bidders then check each room.
fn restart(nodes: &mut [NodeProcess], index: usize, bidders: &Bidders) -> Result<()> {
    wait_until(|| nodes[index].has_ended())?;
    nodes[index].start_again()?;
    wait_until(|| nodes[index].check_ready())?;
    bidders.use_ready(nodes);
    bidders.wait_for_round()
}

fn report(tally: &Tally) -> Result<()> {
    println!("   {tally}");
    if !tally.is_flawless() {
        return Err(Error::other("no request may fail, and no bid may be lost"));
    }
    Ok(())
}

/// Restarts the nodes that the user ends.
fn stay(nodes: &mut [NodeProcess], bidders: &Bidders) -> Result<()> {
    bidders.expect_person();
    bidders.wait_for_round()?;
    println!("\nThe cluster runs until Ctrl+C. Place a bid, and `{KILL}` a node:");
    for node in &*nodes {
        println!("   {node}");
    }
    loop {
        thread::sleep(node::INTERVAL);
        for node in &mut *nodes {
            if !node.is_ready {
                node.check_ready()?;
            } else if node.has_ended()? {
                node.start_again()?;
                println!("   restarted: {node}");
            }
        }
        bidders.use_ready(nodes);
    }
}
