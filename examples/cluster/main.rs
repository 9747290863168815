//! Runs `examples/auction` as a cluster of three processes, with bidders that never retry. Restarts
//! each node as a deployment does, kills one, and reports what the bidders noticed.
//!
//! In a terminal, or with `--stay`, the cluster then keeps running until Ctrl+C.

#![expect(
    clippy::disallowed_methods,
    reason = "the bidders are outside of the cluster, and have no runtime"
)]

#[path = "../auction/auction.rs"]
mod auction;
mod bidders;
mod http;
mod node;
#[path = "../auction/room.rs"]
mod room;
#[path = "../auction/web.rs"]
mod web;

use std::io::{Error, IsTerminal, Result, stdin};
use std::process::ExitCode;
use std::time::Instant;

use rustix::process::Signal;

use crate::bidders::{Bidders, ROOMS};
use crate::node::NodeProcess;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let result = match arguments.join(" ").as_str() {
        node::ARGUMENT => return node::main(),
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
    let mut nodes = NodeProcess::start_cluster()?;
    println!("Three nodes are running, each in a process of its own.");
    println!("   auction:   http://localhost:{}", nodes[0].auction_port);
    println!("   dashboard: http://localhost:{}", nodes[0].dashboard_port);
    println!("   logs:      {}", node::log_path("*")?.display());

    println!("\n1. Bidding in {} rooms, through all nodes", ROOMS.len());
    let mut bidders = Bidders::default();
    bidders.bid_rounds(&nodes, 5);
    println!("   {}", bidders.placement(&nodes));

    deploy(&mut nodes, &mut bidders)?;
    crash(&mut nodes, &mut bidders)?;
    if stays {
        return stay(&mut nodes, &mut bidders);
    }
    println!("\nDone. To look at the pages, run this again with `-- --stay`.");
    Ok(())
}

/// Restarts one node after the other. No request may fail, and no bid may be lost.
fn deploy(nodes: &mut [NodeProcess], bidders: &mut Bidders) -> Result<()> {
    println!("\n2. Deploying: each node is restarted, and its rooms move to the others");
    for index in (0..nodes.len()).rev() {
        nodes[index].signal(Signal::TERM)?;
        bidders.bid_until(nodes, |nodes| nodes[index].has_ended())?;
        restart(nodes, index, bidders)?;
        let name = nodes[index].name;
        println!("   {name} is back; {}", bidders.placement(nodes));
    }
    let tally = bidders.take_tally();
    println!("   {tally}");
    if tally.failed > 0 || !tally.emptied.is_empty() {
        return Err(Error::other("the bidders noticed the deployment"));
    }
    Ok(())
}

/// Kills a node. Its rooms must start again, and all others must keep their bids.
fn crash(nodes: &mut [NodeProcess], bidders: &mut Bidders) -> Result<()> {
    // The first node is not killed, because its pages are open in the browser.
    let victim = (1..nodes.len()).max_by_key(|index| bidders.rooms_on(&nodes[*index]).len());
    let victim = victim.expect("there are three nodes");
    let rooms = bidders.rooms_on(&nodes[victim]);
    let (name, count) = (nodes[victim].name, rooms.len());
    println!("\n3. Crashing: kill -9 of {name}, which runs {count} rooms");

    let killed = Instant::now();
    nodes[victim].signal(Signal::KILL)?;
    node::wait_until(|| nodes[victim].has_ended())?;
    node::wait_until(|| Ok(bidders::all_rooms_answer(&nodes[0])))?;
    println!("   all rooms answer after {:.0?}", killed.elapsed());

    restart(nodes, victim, bidders)?;
    if bidders.take_tally().emptied != rooms {
        return Err(Error::other("the wrong rooms have lost their bids"));
    }
    println!("   the rooms of {name} started empty; all others kept their bids");
    println!("   (examples/durable_auction has a store, and loses no bid in a crash)");
    println!("   {name} is back; {}", bidders.placement(nodes));
    Ok(())
}

/// Keeps bidding, and restarts the nodes that the user ends.
fn stay(nodes: &mut [NodeProcess], bidders: &mut Bidders) -> Result<()> {
    println!("\nThe cluster runs until Ctrl+C. Place a bid, or `kill` a node:");
    nodes.iter().for_each(|node| println!("   {node}"));
    loop {
        bidders.bid_rounds(nodes, 1);
        for index in 0..nodes.len() {
            if nodes[index].has_ended()? {
                restart(nodes, index, bidders)?;
                println!("   restarted: {}", nodes[index]);
            }
        }
    }
}

fn restart(nodes: &mut [NodeProcess], index: usize, bidders: &mut Bidders) -> Result<()> {
    nodes[index].start_again()?;
    bidders.bid_until(nodes, |nodes| nodes[index].check_ready())?;
    bidders.bid_rounds(nodes, 2);
    Ok(())
}
