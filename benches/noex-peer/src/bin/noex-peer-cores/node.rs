//! The process of one node. It prints its port when it is ready. Then it works for one slice after
//! each line of its input, and prints its operations per second.

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use harness::arg;
use noex::prelude::*;
use noex::process::LocalNode;
use tokio::runtime::Builder;
use tokio::task::JoinSet;

use crate::SLICE;
use crate::client::{BATCH, Client};
use crate::servers::{Account, Worker};

/// In place of a row: the node that only runs the servers for remote calls.
pub const REMOTE_HOST: &str = "remote_host";

const SERVERS_PER_WORKER: usize = 32;

pub fn run(row: &str) {
    let workers = arg("--workers").and_then(|count| count.parse().ok());
    let workers: usize = workers.expect("--workers is a number");

    let bound = Arc::new(OnceLock::new());
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(workers).enable_all();
    if row != "entity_tokio_main" {
        // Every thread of the runtime belongs to the node, as with `#[noex::main]`.
        let bound = Arc::clone(&bound);
        builder.on_thread_start(move || LocalNode::bind_thread(Arc::clone(&bound)));
    }
    let runtime = builder.build().expect("the runtime starts");
    let node = runtime.block_on(start_node(row));
    bound.get_or_init(|| node.local().clone());

    let mut clients = runtime.block_on(start_clients(row, workers * SERVERS_PER_WORKER));
    println!("{}", node.id().port());
    for _line in std::io::stdin().lines() {
        println!("{}", runtime.block_on(run_slice(&mut clients)));
    }
}

async fn start_node(row: &str) -> Node {
    let config = match arg("--seed") {
        Some(seed) => ClusterConfig::new("client").seed(seed),
        None if row == REMOTE_HOST => ClusterConfig::new("host"),
        None => return Node::start_local().await,
    };
    let secret = Secret::new("a secret that is only used for benchmarks");
    let config = config.listen("127.0.0.1").port(0).secret(secret);
    Node::start(config).await.expect("the node starts")
}

async fn start_clients(row: &str, count: usize) -> Vec<Client> {
    if row.starts_with("entity") {
        Account::host(()).await.expect("the host starts");
    }
    let mut clients = Vec::new();
    for number in 0..count {
        let name = format!("server-{number}");
        if row == REMOTE_HOST {
            let start = Worker::start(name.clone()).name(Global(name));
            start.await.expect("the server starts");
        } else {
            clients.push(Client::start(row, name).await.expect("the server starts"));
        }
    }
    clients
}

async fn run_slice(clients: &mut Vec<Client>) -> f64 {
    let began = Instant::now();
    let mut tasks = JoinSet::new();
    for mut client in clients.drain(..) {
        tasks.spawn(async move {
            let mut operations = 0;
            while began.elapsed() < SLICE {
                client.run_batch().await.expect("the server answers");
                operations += BATCH;
            }
            (client, operations)
        });
    }

    let mut total = 0;
    for (client, operations) in tasks.join_all().await {
        clients.push(client);
        total += operations;
    }
    total as f64 / began.elapsed().as_secs_f64()
}
