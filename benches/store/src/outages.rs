//! Measures the longest time for which an entity does not answer after a fault, in a cluster of
//! three nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use noex_testkit::{Cut, PostgresServer, Proxy, postgres_url};
use rustix::process::Signal;
use test_stores::nodes::Nodes;
use test_stores::protocol::{ACCOUNTS, Event, Plan, Run, TICKERS};
use tokio::time::sleep;

const OUTAGE: Duration = Duration::from_secs(10);

pub(crate) async fn measure() {
    let mut server = PostgresServer::new().await;
    let proxy = Proxy::start(server.port).await;
    let plan = Plan {
        min_hosts: 3,
        pause: Duration::from_millis(20),
        ..Plan::default()
    };
    let program = std::env::current_exe().unwrap();
    let nodes = &mut Nodes::of_program(program, postgres_url(proxy.port), plan);
    nodes.fill().await;
    println!(
        "\n{:<32} without answers  failed calls  restarts  goal",
        "after"
    );
    let no_fault = async |_: &mut Nodes, _| sleep(OUTAGE / 10).await;
    line(nodes, "no fault", "", no_fault).await;
    for _ in 0..3 {
        let goal = "≤ 0.1 s, no failed call";
        line(nodes, "an orderly restart", goal, Nodes::stop).await;
    }
    let kill = async |nodes: &mut Nodes, run| nodes.kill(run);
    line(nodes, "kill -9", "≤ 4 s", kill).await;
    let freeze = async |nodes: &mut Nodes, run| {
        nodes.signal(run, Signal::STOP);
        nodes.served(Some(run)).await;
        nodes.signal(run, Signal::CONT);
    };
    line(nodes, "SIGSTOP", "", freeze).await;
    let cut_off = async |nodes: &mut Nodes, run| {
        proxy.cut(Cut::FromProcess(nodes.running[&run].process.pid()));
        nodes.served(Some(run)).await;
        proxy.cut(Cut::Nothing);
    };
    line(nodes, "one node cut off from the store", "", cut_off).await;
    let goal = "≤ 11 s, no restart";
    let silence = async |_: &mut Nodes, _| {
        proxy.cut(Cut::All);
        sleep(OUTAGE).await;
        proxy.cut(Cut::Nothing);
    };
    line(nodes, "the store silent for 10 s", goal, silence).await;
    let stop = async |_: &mut Nodes, _| {
        let outage = sleep(OUTAGE);
        server.stop(Signal::INT);
        outage.await;
        server.start(&[]).await;
    };
    line(nodes, "the store stopped for 10 s", goal, stop).await;
}

/// Applies `fault` to the node with the most accounts, measures the outage, and prints the result.
async fn line(nodes: &mut Nodes, name: &str, goal: &str, fault: impl AsyncFnOnce(&mut Nodes, Run)) {
    let first = nodes.history().len();
    let victim = nodes.busiest();
    nodes.served(None).await;
    fault(nodes, victim).await;
    nodes.fill().await;
    let mut answered = BTreeMap::new();
    let mut copies = BTreeSet::new();
    let mut gap = Duration::ZERO;
    let mut failed = 0;
    for entry in &nodes.history()[first..] {
        match &entry.event {
            Event::Answered { item, .. } => {
                let previous = answered.insert(item, entry.at).unwrap_or(entry.at);
                gap = gap.max(entry.at.saturating_sub(previous));
            }
            Event::Handling { copy, .. } => copies.extend([copy]),
            Event::Failed { .. } => failed += 1,
            Event::Obeyed | Event::Sold { .. } => {}
        }
    }
    let gap = gap.as_secs_f64();
    let restarts = copies.len() - ACCOUNTS - TICKERS;
    println!("{name:<32}{gap:>14.3} s{failed:>14}{restarts:>10}  {goal}");
}
