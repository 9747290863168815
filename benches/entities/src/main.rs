//! Compares entities with ordinary servers, and measures a handover under load.
//!
//! ```text
//! cd benches
//! cargo run --release -p entities
//! cargo run --release -p entities -- local   # or remote, memory, handover, deployment
//! ```
//!
//! Entities and servers are measured in turn. Each ratio is the median of the rounds.

use std::hint::black_box;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use noex::prelude::*;
use tokio::time::{Instant, interval, sleep};

const ROUNDS: u64 = 21;

/// Set for the other processes that the benchmark starts.
const ROLE: &str = "NOEX_BENCH_ROLE";

#[derive(Serialize, Deserialize)]
struct Sum(u64);

#[noex::server(entity, movable)]
impl Sum {
    fn init(_key: u64) -> Self {
        Self(0)
    }

    #[call]
    fn add(&mut self, by: u64) -> u64 {
        self.0 += by;
        self.0
    }
}

#[derive(Serialize, Deserialize)]
struct Stored;

#[noex::server(entity, durable, protocol = "stored")]
impl Stored {
    const fn init(_key: u64) -> Self {
        Self
    }

    #[call]
    const fn load(&self) -> u64 {
        0
    }
}

/// How many calls a round makes, and how many tasks share them.
#[derive(Clone, Copy)]
struct Load {
    tasks: u64,
    calls: u64,
}

fn main() {
    if let Ok(role) = std::env::var(ROLE) {
        return run(async move {
            match role.split_once(' ') {
                Some((hosts, seed)) => serve(hosts.parse().unwrap(), seed).await,
                None => println!("{}", bytes_of_each(&role).await),
            }
        });
    }
    let only = std::env::args().nth(1);
    for part in ["local", "remote", "memory", "handover", "deployment"] {
        match part {
            _ if only.as_ref().is_some_and(|only| only != part) => {}
            "local" => run(local()),
            "remote" => run(remote()),
            "memory" => memory(),
            "handover" => run(handover()),
            _ => deployment(),
        }
    }
}

#[tokio::main(worker_threads = 2)]
async fn run(part: impl Future<Output = ()>) {
    part.await;
}

/// Runs `work` for `count` numbers, divided among `tasks`. Returns the nanoseconds for each number.
async fn time<F>(
    tasks: u64,
    first: u64,
    count: u64,
    work: impl Fn(u64) -> F + Copy + Send + 'static,
) -> f64
where
    F: Future<Output = Result<u64, CallError>> + Send,
{
    let began = Instant::now();
    let task = |task| {
        noex::spawn(async move {
            for number in (first + task..first + count).step_by(tasks as usize) {
                work(number).await.unwrap();
            }
        })
    };
    for task in (0..tasks).map(task).collect::<Vec<_>>() {
        task.await.unwrap();
    }
    began.elapsed().as_nanos() as f64 / count as f64
}

async fn compare<E, S>(
    name: &str,
    goal: f64,
    load: Load,
    entity: impl Fn(u64) -> E + Copy + Send + 'static,
    server: impl Fn(u64) -> S + Copy + Send + 'static,
) where
    E: Future<Output = Result<u64, CallError>> + Send,
    S: Future<Output = Result<u64, CallError>> + Send,
{
    let mut rounds = Vec::new();
    for round in 0..ROUNDS {
        let first = round * load.calls;
        let entity = time(load.tasks, first, load.calls, entity).await;
        let server = time(load.tasks, first, load.calls, server).await;
        rounds.push((entity / server, entity, server));
    }
    rounds.sort_by(|(one, ..), (other, ..)| one.total_cmp(other));
    let (ratio, entity, server) = rounds[rounds.len() / 2];
    println!("{name:<44} {entity:>7.0} ns / {server:>7.0} ns = {ratio:.2} (goal {goal})");
}

async fn local() {
    let _node = Node::start_local().await;
    Sum::host(()).await.unwrap();
    let mut pids = Vec::new();
    for key in 0..100_000 {
        Sum::of(key).add(0).await.unwrap();
        pids.push(Sum::start(key).await.unwrap().pid());
    }
    let kept = &*Box::leak(Box::new(Sum::of(0)));
    let pids = &*pids.leak();
    let by_key = |key| async move { Sum::of(black_box::<u64>(key)).add(1).await };
    let by_pid = move |key| async move { Sum::at(pids[key as usize]).add(1).await };
    let load = Load {
        tasks: 1,
        calls: 100_000,
    };
    let server = move |_| by_pid(0);
    compare(
        "local call, address kept",
        1.3,
        load,
        |_| kept.add(1),
        server,
    )
    .await;
    compare("local call, one key", 1.3, load, move |_| by_key(0), server).await;
    let any = |number| number * 7_919 % 100_000;
    let entity = move |number| by_key(any(number));
    let server = move |number| by_pid(any(number));
    compare("local call, 100,000 keys", 1.3, load, entity, server).await;
    let entity = move |key| by_key(100_000 + key);
    let server = |key| async move { Sum::start(key).await.unwrap().add(1).await };
    compare(
        "first call / start and call",
        2.0,
        Load {
            tasks: 1,
            calls: 20_000,
        },
        entity,
        server,
    )
    .await;
}

async fn remote() {
    let (_node, _hosts) = cluster(1).await;
    let pid = Global("sum").wait_for_holder().await.unwrap();
    let entity = |_| async { Sum::of(black_box(0)).add(1).await };
    let server = move |_| async move { Sum::at(pid).add(1).await };
    let load = Load {
        tasks: 1,
        calls: 2_000,
    };
    compare("remote call, 1 caller", 1.1, load, entity, server).await;
    let load = Load {
        tasks: 64,
        calls: 50_000,
    };
    compare("remote call, 64 callers", 1.1, load, entity, server).await;
}

fn memory() {
    let [entity, server] = ["entity", "server"].map(|role| {
        let (_child, bytes) = spawn(role);
        bytes.parse::<usize>().unwrap()
    });
    let more = entity - server - size_of::<u64>();
    println!("1,000,000 idle: {entity} B each = a server, its key and {more} B (goal 64)");
}

async fn bytes_of_each(role: &str) -> u64 {
    let _node = Node::start_local().await;
    Sum::host(()).await.unwrap();
    Sum::of(0).add(0).await.unwrap();
    let before = resident_bytes();
    let count = 1_000_000;
    let is_entity = role == "entity";
    time(1, 1, count, move |key| async move {
        if is_entity {
            Sum::of(key).add(1).await
        } else {
            Sum::start(key).await.unwrap().add(1).await
        }
    })
    .await;
    (resident_bytes() - before) / count
}

fn resident_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let (_, rest) = status.split_once("VmRSS:").unwrap();
    let size = rest.split_whitespace().next();
    size.unwrap().parse::<u64>().unwrap() * 1_024
}

/// Stops one of three hosts with 300,000 entities, while 20,000 calls a second go to its entities.
async fn handover() {
    const KEYS: u64 = 300_000;
    let (node, mut hosts) = cluster(3).await;
    time(
        64,
        0,
        KEYS,
        |key| async move { Sum::of(key).add(key).await },
    )
    .await;
    let (child, id) = &mut hosts[0];
    let mut moving = Vec::new();
    for key in (0..KEYS).step_by(10) {
        let place = Sum::of(key).locate().await.unwrap().pid().creation();
        if node.local().node_of(place).unwrap().to_string() == *id {
            moving.push(key);
        }
    }
    let mut calls = Vec::new();
    let mut keys = moving.iter().copied().cycle();
    let mut ticks = interval(Duration::from_millis(1));
    let began = Instant::now();
    drop(child.stdin.take());
    while node.local().peers().len() == 3 {
        let due = ticks.tick().await;
        let call = move |key| async move { (Sum::of(key).add(0).await == Ok(key), due.elapsed()) };
        calls.extend(keys.by_ref().take(20).map(call).map(noex::spawn));
    }
    let took = began.elapsed();
    let mut waits = Vec::new();
    let mut failed = 0;
    for call in calls {
        let (is_right, wait) = call.await.unwrap();
        failed += usize::from(!is_right);
        waits.push(wait);
    }
    waits.sort_unstable();
    let moved = moving.len() * 10;
    let calls = waits.len();
    let p99 = waits[calls * 99 / 100];
    let max = waits[calls - 1];
    println!(
        "about {moved} entities moved in {took:.1?}: {failed} of {calls} calls failed or were \
         wrong, p99 {p99:.0?} (goal 250ms), slowest {max:.0?}"
    );
}

/// Replaces the only host of 100,000 idle durable entities. The test cluster has one thread and a
/// paused clock, so the real time is that of the processor, without a network or a database.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn deployment() {
    const KEYS: u64 = 100_000;
    let net = noex::testing::cluster(2).await;
    net.open_store("a").await.unwrap();
    net.open_store("b").await.unwrap();
    net.run_on("a", Stored::host(())).await.unwrap();
    let load = |key| async move { Stored::of(key).load().await };
    net.run_on("a", time(64, 0, KEYS, load)).await;
    net.run_on("b", Stored::host(())).await.unwrap();

    let began = std::time::Instant::now();
    net.stop("a").await;
    net.settle().await;
    let took = began.elapsed();
    let processes = net.node("b").local().process_count();
    println!("{KEYS} idle durable entities deployed in {took:.0?}: {processes} processes run");
}

fn config() -> ClusterConfig {
    let config = ClusterConfig::new("bench").listen("127.0.0.1").port(0);
    config.secret(Secret::new("a secret for benchmarks only"))
}

/// Starts a node in this process, and `hosts` other processes that run the entities.
async fn cluster(hosts: usize) -> (Node, Vec<(Child, String)>) {
    let node = Node::start(config()).await.unwrap();
    let role = format!("{hosts} {}", node.id());
    let hosts = (0..hosts).map(|_| spawn(&role)).collect();
    Sum::of(0).add(0).await.unwrap();
    // The measurement should not include the end of the start.
    sleep(Duration::from_secs(2)).await;
    (node, hosts)
}

/// Hosts entities until standard input is closed.
async fn serve(hosts: usize, seed: &str) {
    let node = Node::start(config().seed(seed)).await.unwrap();
    Sum::host(()).min_hosts(hosts).await.unwrap();
    if hosts == 1 {
        Sum::start(0).name(Global("sum")).await.unwrap();
    }
    println!("{}", node.id());
    std::io::copy(&mut std::io::stdin(), &mut std::io::sink()).unwrap();
    node.stop().await;
}

/// Starts another process of this program. Returns it with the first line that it prints.
fn spawn(role: &str) -> (Child, String) {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command
        .env(ROLE, role)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let line = BufReader::new(child.stdout.take().unwrap()).lines().next();
    (child, line.unwrap().unwrap())
}
