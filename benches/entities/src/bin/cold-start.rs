//! Measures the processor time that a new cluster needs until all of its entity types answer, and
//! the slowest call while one of its nodes stops.
//!
//! ```text
//! cd benches
//! cargo run --release -p entities --bin cold-start               # 10x20 and 30x20
//! cargo run --release -p entities --bin cold-start -- 20x5       # 20 nodes with 5 types each
//! cargo run --release -p entities --bin cold-start -- log 10x2   # with the log of each node
//! cargo run --release -p entities --bin cold-start -- simulated 200x1
//! ```
//!
//! Each node is a process. All start at once, with three seeds. Each hosts its movable types one
//! after the other, and then calls 64 keys of each. When the hosts have shared the slots, one node
//! stops while the others make calls. The processor time is read from `/proc`, so this needs Linux.
//! With `simulated`, only the start is measured, on the test cluster and with its network.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex_core::EventKind;
use tokio::runtime::Builder;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, interval, sleep, timeout};

/// Set for the nodes: the number of types, the name, the port, and the seeds.
const ROLE: &str = "NOEX_BENCH_ROLE";

const SEEDS: usize = 3;

/// The number of keys of each type that each node calls.
const KEYS: u64 = 64;

/// The time after which the benchmark no longer waits for answers, or for slots to stop moving.
const LIMIT: Duration = Duration::from_secs(90);

/// The slots are shared when none has moved for `REST`. No host asks for slots before `FIRST_MOVE`.
const REST: Duration = Duration::from_secs(4);
const FIRST_MOVE: Duration = Duration::from_secs(10);

/// How often each node makes a call while another one stops.
const CALL_INTERVAL: Duration = Duration::from_millis(10);

/// The unit of the times in `/proc`.
const TICKS_PER_SECOND: f64 = 100.0;

macro_rules! types {
    ($($name:ident)*) => {
        $(
            #[derive(serde::Serialize, serde::Deserialize)]
            struct $name(u64);

            #[noex::server(entity, movable)]
            impl $name {
                fn init(_key: u64) -> Self {
                    Self(0)
                }

                #[call]
                fn count(&mut self) {
                    self.0 += 1;
                }
            }
        )*

        #[derive(Clone, Copy)]
        enum Type {
            $($name),*
        }

        impl Type {
            const ALL: &[Self] = &[$(Self::$name),*];

            async fn host(self) {
                match self {
                    $(Self::$name => drop($name::host(()).await.unwrap())),*
                }
            }

            /// Returns `true` if the call was answered.
            async fn call(self, key: u64) -> bool {
                match self {
                    $(Self::$name => $name::of(key).count().await.is_ok()),*
                }
            }
        }
    };
}

types!(A B C D E F G H I J K L M N O P Q R S T);

/// Returns when all types answer.
async fn host_and_call(types: &[Type]) {
    for kind in types {
        kind.host().await;
    }
    let call_all_keys = async |kind: &Type| {
        for key in 0..KEYS {
            while !kind.call(key).await {
                sleep(Duration::from_millis(100)).await;
            }
        }
    };
    join_all(types.iter().map(call_all_keys)).await;
}

/// Calls random keys until the next command arrives. Returns the time of the slowest call, and the
/// number of those that have failed.
async fn keep_calling(types: &[Type]) -> (Duration, usize) {
    let mut calls = JoinSet::new();
    let mut ticks = interval(CALL_INTERVAL);
    let end = spawn_blocking(read_command);
    while !end.is_finished() {
        ticks.tick().await;
        let kind = types[rand::random_range(0..types.len())];
        let began = Instant::now();
        calls.spawn(async move {
            let is_answered = kind.call(rand::random_range(0..KEYS)).await;
            (began.elapsed(), is_answered)
        });
    }
    let mut slowest = Duration::ZERO;
    let mut failed = 0;
    for (time, is_answered) in calls.join_all().await {
        slowest = slowest.max(time);
        failed += usize::from(!is_answered);
    }
    (slowest, failed)
}

fn read_command() -> Option<String> {
    std::io::stdin().lines().next()?.ok()
}

/// Answers each command of the benchmark with a line of numbers.
async fn run_node(role: &str) {
    if has_argument("log") {
        tracing_subscriber::fmt()
            .with_writer(std::io::stderr)
            .init();
    }
    let words: Vec<&str> = role.split(' ').collect();
    let types = &Type::ALL[..words[0].parse().unwrap()];
    let config = ClusterConfig::new(words[1]).listen("127.0.0.1");
    let config = config.port(words[2].parse().unwrap());
    let node = Node::start(config.seeds(words[3..].iter().copied()));
    let node = node.await.unwrap();
    node.cluster().running().await;
    let is_ready = timeout(LIMIT, host_and_call(types)).await.is_ok();
    println!("{}", u8::from(is_ready));
    while let Some(command) = spawn_blocking(read_command).await.unwrap() {
        match command.as_str() {
            "moves" => println!("{}", node.local().event_count(EventKind::ChildMoved)),
            "bytes" => {
                let sessions = node.cluster().sessions();
                let bytes = sessions.iter().map(|session| session.sent_bytes);
                println!("{}", bytes.sum::<u64>());
            }
            "call" => {
                let (slowest, failed) = keep_calling(types).await;
                println!("{}\n{failed}", slowest.as_millis());
            }
            _ => {
                node.stop().await;
                println!("0");
            }
        }
    }
}

/// The process of a node. It is killed when this is dropped.
struct Process {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl Process {
    fn start(role: &str) -> Self {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.env(ROLE, role).args(std::env::args().skip(1));
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        Self { child, output }
    }

    fn number(&mut self) -> u64 {
        let mut line = String::new();
        self.output.read_line(&mut line).unwrap();
        line.trim().parse().unwrap()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

fn tell(all: &mut [Process], command: &str) {
    for process in all {
        writeln!(process.child.stdin.as_mut().unwrap(), "{command}").unwrap();
    }
}

/// Returns the sum of the answers to a command.
fn ask(all: &mut [Process], command: &str) -> u64 {
    tell(all, command);
    all.iter_mut().map(Process::number).sum()
}

fn processor_seconds(process: u32) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap();
    let fields = stat.rsplit(") ").next().unwrap().split(' ');
    let user_and_system = fields.skip(11).take(2);
    let ticks = user_and_system.map(|field| field.parse::<f64>().unwrap());
    ticks.sum::<f64>() / TICKS_PER_SECOND
}

/// Describes all work of the nodes so far.
fn work(all: &mut [Process]) -> String {
    let ids = all.iter().map(|process| process.child.id());
    let seconds: f64 = ids.map(processor_seconds).sum();
    let moves = ask(all, "moves");
    let megabytes = ask(all, "bytes") / 1_000_000;
    format!("{seconds:.2} processor seconds, {moves} moves of slots, {megabytes} MB")
}

fn start_all(nodes: usize, types: usize) -> Vec<Process> {
    let free = [(); SEEDS].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let ports = free.map(|listener| listener.local_addr().unwrap().port());
    let seeds = ports.map(|port| format!("127.0.0.1:{port}")).join(" ");
    let start = |number| {
        let port = ports.get(number).copied().unwrap_or(0);
        Process::start(&format!("{types} n{number} {port} {seeds}"))
    };
    (0..nodes).map(start).collect()
}

async fn measure(nodes: usize, types: usize) {
    println!("{nodes} nodes x {types} types");
    let began = Instant::now();
    let mut all = start_all(nodes, types);
    let ready: u64 = all.iter_mut().map(Process::number).sum();
    let time = began.elapsed();
    println!(
        "  {ready} have all answers after {time:.1?}: {}",
        work(&mut all)
    );

    let mut moves = 0;
    let mut rest_began = Instant::now() + FIRST_MOVE;
    while Instant::now() < rest_began + REST && began.elapsed() < LIMIT {
        sleep(Duration::from_millis(500)).await;
        let earlier = std::mem::replace(&mut moves, ask(&mut all, "moves"));
        if moves != earlier {
            rest_began = rest_began.max(Instant::now());
        }
    }
    let time = began.elapsed();
    println!("  slots are shared after {time:.1?}: {}", work(&mut all));

    let (callers, last) = all.split_at_mut(nodes - 1);
    tell(callers, "call");
    sleep(Duration::from_secs(1)).await;
    println!("  while no node stops: {}", end_calls(callers));
    tell(callers, "call");
    let stop_began = Instant::now();
    ask(last, "stop");
    let time = stop_began.elapsed();
    sleep(Duration::from_secs(1)).await;
    println!("  while one stops, in {time:.1?}: {}", end_calls(callers));
    println!("  in the end: {}", work(&mut all));
}

fn end_calls(callers: &mut [Process]) -> String {
    tell(callers, "end");
    let slowest = callers.iter_mut().map(Process::number).max().unwrap_or(0);
    let failed: u64 = callers.iter_mut().map(Process::number).sum();
    format!("the slowest call takes {slowest} ms, {failed} calls fail")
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
    let run = |name| net.run_on(name, host_and_call(&Type::ALL[..types]));
    join_all(names.iter().map(String::as_str).map(run)).await;
    let time = began.elapsed();
    sleep(Duration::from_secs(1)).await;
    let used = processor_seconds(std::process::id()) - before;
    println!(
        "{nodes:>3} nodes x {types:>2} types: {used:>6.2} processor seconds, ready after \
         {time:.2?} of simulated time"
    );
}

fn has_argument(name: &str) -> bool {
    std::env::args().any(|argument| argument == name)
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
        sizes = vec![(10, 20), (30, 20)];
    }
    for (nodes, types) in sizes {
        if has_argument("simulated") {
            let mut builder = Builder::new_current_thread();
            let paused = builder.enable_all().start_paused(true).build().unwrap();
            paused.block_on(simulate(nodes, types));
        } else {
            runtime.block_on(measure(nodes, types));
        }
    }
}
