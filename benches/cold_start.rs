//! Measures the processor time that a cluster needs until all of its entity types answer.
//!
//! ```text
//! cargo bench --bench cold_start                 # 10x2, 10x20 and 30x20
//! cargo bench --bench cold_start -- 20x5         # 20 nodes with 5 types each
//! cargo bench --bench cold_start -- simulated 200x1
//! ```
//!
//! Each node is a process. When all have joined, they begin to host all types at the same moment,
//! and call some keys of each type. The processor time is read from `/proc`, so this needs Linux.
//! With `simulated`, the nodes run on the test cluster instead, and the time includes its network.

#![expect(clippy::unwrap_used, reason = "a benchmark ends at the first error")]

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use tokio::runtime::Builder;
use tokio::time::{Instant, sleep, timeout};

/// Set for the nodes: the number of nodes, the number of types, the name, and the seed if any.
const ROLE: &str = "NOEX_BENCH_ROLE";

/// The number of keys of each type that each node calls.
const KEYS: u64 = 8;

/// The time after which a node reports that it is not ready.
const LIMIT: Duration = Duration::from_secs(150);

/// The unit of the times in `/proc`.
const TICKS_PER_SECOND: f64 = 100.0;

macro_rules! types {
    ($($name:ident)*) => {
        $(
            struct $name;

            #[noex::server(entity)]
            impl $name {
                fn init(_key: u64) -> Self {
                    Self
                }

                #[call]
                fn ping(&self) {}
            }
        )*

        /// Hosts the first `types` types, and returns when all of them answer.
        async fn host_and_call(nodes: usize, types: usize) {
            let all: Vec<std::pin::Pin<Box<dyn Future<Output = ()>>>> = vec![$(
                Box::pin(async move {
                    $name::host(()).min_hosts(nodes).await.unwrap();
                    for key in 0..KEYS {
                        while $name::of(key).ping().await.is_err() {
                            sleep(Duration::from_millis(100)).await;
                        }
                    }
                })
            ),*];
            assert!(types <= all.len(), "there are only {} types", all.len());
            join_all(all.into_iter().take(types)).await;
        }
    };
}

types!(A B C D E F G H I J K L M N O P Q R S T);

/// The process of a node. It is killed when this is dropped.
struct Process {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl Process {
    fn start(role: &str) -> Self {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.env(ROLE, role);
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        Self { child, output }
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        self.output.read_line(&mut line).unwrap();
        line.trim().to_owned()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

fn processor_seconds(process: u32) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap();
    let fields = stat.rsplit(") ").next().unwrap().split(' ');
    let user_and_system = fields.skip(11).take(2);
    let ticks = user_and_system.map(|field| field.parse::<f64>().unwrap());
    ticks.sum::<f64>() / TICKS_PER_SECOND
}

async fn run_node(role: &str) {
    let words: Vec<&str> = role.split(' ').collect();
    let nodes: usize = words[0].parse().unwrap();
    let types: usize = words[1].parse().unwrap();
    let config = ClusterConfig::new(words[2]).listen("127.0.0.1").port(0);
    let config = config.seeds(words.get(3).copied());
    let node = Node::start(config).await.unwrap();
    println!("127.0.0.1:{}", node.id().port());
    node.cluster().running().await;
    while node.local().peers().len() + 1 < nodes {
        sleep(Duration::from_millis(20)).await;
    }
    println!("joined");
    let read_line = || tokio::task::spawn_blocking(|| std::io::stdin().lines().next());
    read_line().await.unwrap();
    let is_ready = timeout(LIMIT, host_and_call(nodes, types)).await.is_ok();
    println!("{is_ready}");
    // The input ends with the benchmark.
    read_line().await.unwrap();
}

async fn measure(nodes: usize, types: usize) {
    let mut all = vec![Process::start(&format!("{nodes} {types} n0"))];
    let seed = all[0].line();
    for number in 1..nodes {
        let mut process = Process::start(&format!("{nodes} {types} n{number} {seed}"));
        process.line();
        all.push(process);
    }
    for process in &mut all {
        assert_eq!(process.line(), "joined");
    }
    let seconds = |all: &[Process]| {
        all.iter()
            .map(|process| processor_seconds(process.child.id()))
            .sum::<f64>()
    };
    let before = seconds(&all);
    let began = Instant::now();
    for process in &mut all {
        writeln!(process.child.stdin.as_mut().unwrap()).unwrap();
    }
    let ready = all
        .iter_mut()
        .map(Process::line)
        .filter(|line| line == "true");
    let ready = ready.count();
    let time = began.elapsed();
    // Count the work that the nodes do after their last answers too.
    sleep(Duration::from_secs(1)).await;
    let used = seconds(&all) - before;
    println!(
        "{nodes:>3} nodes x {types:>2} types: {used:>6.2} processor seconds, {ready} nodes ready \
         after {time:.1?}"
    );
}

async fn simulate(nodes: usize, types: usize) {
    let net = noex::testing::cluster(0).await;
    let names: Vec<_> = (0..nodes).map(|number| format!("n{number}")).collect();
    for name in &names {
        net.start(name).await;
    }
    net.settle().await;
    let before = processor_seconds(std::process::id());
    let began = Instant::now();
    let run = |name| net.run_on(name, host_and_call(nodes, types));
    join_all(names.iter().map(String::as_str).map(run)).await;
    let time = began.elapsed();
    sleep(Duration::from_secs(1)).await;
    let used = processor_seconds(std::process::id()) - before;
    println!(
        "{nodes:>3} nodes x {types:>2} types: {used:>6.2} processor seconds, ready after \
         {time:.2?} of simulated time"
    );
}

fn main() {
    let mut builder = Builder::new_multi_thread();
    let runtime = builder.worker_threads(2).enable_all().build().unwrap();
    if let Ok(role) = std::env::var(ROLE) {
        return runtime.block_on(run_node(&role));
    }
    let size = |text: String| {
        let (nodes, types) = text.split_once('x')?;
        Some((nodes.parse().ok()?, types.parse().ok()?))
    };
    let mut sizes: Vec<_> = std::env::args().skip(1).filter_map(size).collect();
    if sizes.is_empty() {
        sizes = vec![(10, 2), (10, 20), (30, 20)];
    }
    for (nodes, types) in sizes {
        if std::env::args().any(|argument| argument == "simulated") {
            let mut builder = Builder::new_current_thread();
            let paused = builder.enable_all().start_paused(true).build().unwrap();
            paused.block_on(simulate(nodes, types));
        } else {
            runtime.block_on(measure(nodes, types));
        }
    }
}
