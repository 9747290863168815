//! `benches/run simulated`: the chat on the test cluster, with 1,000 clients on each node.
//!
//! Bytes, memory and snapshots are the mean of one node. All nodes share a thread and a heap, so
//! the memory includes the simulated network.

mod cluster;

use std::time::Duration;

use fanout::allocated_bytes;
use fanout::chat::{Clients, Layout};
use harness::{arg, emit, processor_time, scaled};
use tokio::runtime::Builder;
use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;

const ROOMS_EACH: u64 = 125;
const IDLE_TIME: Duration = Duration::from_secs(10);
/// The time between two restarts of a deployment.
const PAUSE: Duration = Duration::from_secs(2);
/// How long a host gets no slots after its start, and after a crash.
const FIRST_MOVE: Duration = Duration::from_secs(10);
const FIRST_MOVE_AFTER_CRASH: Duration = Duration::from_secs(30);

fn main() {
    let nodes = figure()
        .strip_prefix("N.")
        .and_then(|nodes| nodes.parse().ok());
    let layout = Layout {
        nodes: nodes.expect("a figure is N.NODES"),
        rooms_each: scaled(ROOMS_EACH) as usize,
    };
    assert!(
        layout.nodes >= fanout::chat::SEATS,
        "a room needs eight nodes"
    );
    let runtime = Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .build();
    runtime.expect("the runtime starts").block_on(async {
        let mut cluster = Cluster::start(layout).await;
        cluster.wait_for_slots(FIRST_MOVE).await;
        connect(&mut cluster).await;
        talk(&cluster).await;
        crash(&mut cluster).await;
        deploy(&mut cluster).await;

        let tally = cluster.tally();
        report("all.gaps", tally.gaps as f64, "lines");
        report("all.needless", tally.needless_snapshots as f64, "snapshots");
        report(
            "all.cpu",
            processor_time(std::process::id()).as_secs_f64(),
            "s",
        );
        // This skips the orderly end of all clients.
        std::process::exit(0);
    })
}

async fn connect(cluster: &mut Cluster) {
    let layout = cluster.layout;
    report_mean(cluster, "start.memory", allocated_bytes() / 1e3, "kB");
    for node in 0..layout.nodes {
        cluster.start_clients(node).await;
    }

    let memory = allocated_bytes();
    let sent = cluster.sent_kilobytes();
    cluster.connect_all().await;
    let each = (allocated_bytes() - memory) / layout.clients() as f64;
    report(
        "connect.memory_each",
        each + Clients::HANDLE_SIZE as f64,
        "B",
    );
    report_mean(cluster, "connect.memory", allocated_bytes() / 1e3, "kB");
    report_mean(
        cluster,
        "connect.sent",
        cluster.sent_kilobytes() - sent,
        "kB",
    );
    report_mean(
        cluster,
        "connect.sessions",
        cluster.sessions().count() as f64,
        "sessions",
    );
}

async fn talk(cluster: &Cluster) {
    let before = cluster.sent_kilobytes();
    cluster.say_to_all().await;
    let after = cluster.sent_kilobytes();
    report_mean(cluster, "line.sent", after - before, "kB");
    sleep(IDLE_TIME).await;
    report_mean(cluster, "idle.sent", cluster.sent_kilobytes() - after, "kB");
}

async fn crash(cluster: &mut Cluster) {
    let victim = cluster.layout.nodes - 1;
    let sent = cluster.sent_kilobytes();
    let start = Instant::now();
    let killed = cluster.kill(victim);
    cluster.wait_for_lists().await;
    report("crash.lists", start.elapsed().as_secs_f64(), "s");
    cluster.wait_for_slots(Duration::ZERO).await;

    let tally = cluster.tally();
    let lost = tally.snapshots_after_leaving(killed);
    let moved = tally.snapshots_from_new_hosts() - lost;
    report_mean(cluster, "crash.sent", cluster.sent_kilobytes() - sent, "kB");
    report_mean(cluster, "crash.room_lost", lost as f64, "snapshots");
    report_mean(cluster, "crash.room_moved", moved as f64, "snapshots");
    report_mean(
        cluster,
        "crash.needless",
        tally.needless_snapshots as f64,
        "snapshots",
    );

    cluster.bring_back(victim).await;
    cluster.wait_for_slots(FIRST_MOVE_AFTER_CRASH).await;
    cluster.say_to_all().await;
}

/// Restarts each node. Its clients come back to its successor.
async fn deploy(cluster: &mut Cluster) {
    let sent = cluster.sent_kilobytes();
    let before = cluster.tally().snapshots_from_new_hosts();
    for node in 0..cluster.layout.nodes {
        cluster.stop(node).await;
        cluster.bring_back(node).await;
        sleep(PAUSE).await;
    }
    cluster.wait_for_slots(FIRST_MOVE).await;

    let snapshots = cluster.tally().snapshots_from_new_hosts() - before;
    report_mean(
        cluster,
        "deploy.sent",
        cluster.sent_kilobytes() - sent,
        "kB",
    );
    report_mean(cluster, "deploy.room_moved", snapshots as f64, "snapshots");
    cluster.say_to_all().await;
    report_mean(cluster, "deploy.memory", allocated_bytes() / 1e3, "kB");
}

fn report_mean(cluster: &Cluster, name: &str, total: f64, unit: &str) {
    report(name, total / cluster.size() as f64, unit);
}

fn report(name: &str, value: f64, unit: &str) {
    emit(
        "noex:connect",
        "ct",
        &format!("{}.{name}", figure()),
        value,
        unit,
    );
}

fn figure() -> String {
    arg("--only").expect("--only names a figure")
}
