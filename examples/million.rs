//! A million processes live at once: each is started, called, counted, and stopped.
//!
//! ```text
//! cargo run --release --example million
//! cargo run --release --example million -- 100000
//! ```

use std::error::Error;
use std::fs;

use noex::observe::SortBy;
use noex::prelude::*;
use tokio::time::Instant;

/// The number of processes if there is no argument.
const COUNT_DEFAULT: u64 = 1_000_000;

/// The number of tasks that start, call and stop the processes. Each task has an equal share.
const SHARES: u64 = 8;

struct Idle {
    number: u64,
}

#[noex::server]
impl Idle {
    fn init(number: u64) -> Self {
        Self { number }
    }

    #[call]
    fn number(&self) -> u64 {
        self.number
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let count = match std::env::args().nth(1) {
        Some(argument) => argument.parse()?,
        None => COUNT_DEFAULT,
    };
    let node = Node::start_local().await;
    let before = memory();

    let began = Instant::now();
    let shares = (0..SHARES).map(|share| Task::spawn_unlinked(start(share, count)));
    let mut servers = Vec::new();
    for share in shares.collect::<Vec<_>>() {
        servers.push(share.await??);
    }
    let each = memory().saturating_sub(before) / count.max(1);
    println!(
        "{count} started in {:.1?}, {each} bytes each",
        began.elapsed()
    );
    let pids: Vec<Pid> = servers.iter().flatten().map(ServerRef::pid).collect();
    let count_live = || {
        pids.iter()
            .filter(|pid| node.local().is_alive(**pid))
            .count()
    };
    let live = count_live();
    println!("{live} live at once");

    let observer = node.observer().await;
    let began = Instant::now();
    let page = observer.local().processes(SortBy::Mailbox, 0..20).await?;
    println!(
        "{} sorted by mailbox in {:.1?}",
        page.total,
        began.elapsed()
    );
    let began = Instant::now();
    let lines = observer.metrics().await.lines().count();
    println!("{lines} lines of metrics in {:.1?}", began.elapsed());

    let began = Instant::now();
    let shares = servers
        .into_iter()
        .map(|share| Task::spawn_unlinked(call(share)));
    let mut sum = 0;
    let mut servers = Vec::new();
    for share in shares.collect::<Vec<_>>() {
        let (numbers, share) = share.await??;
        sum += numbers;
        servers.push(share);
    }
    println!("each called in {:.1?}", began.elapsed());

    let began = Instant::now();
    let shares = servers
        .into_iter()
        .map(|share| Task::spawn_unlinked(stop(share)));
    for share in shares.collect::<Vec<_>>() {
        share.await??;
    }
    println!("each stopped in {:.1?}", began.elapsed());
    let left = count_live();
    node.stop().await;

    if live as u64 != count || sum != (0..count).sum::<u64>() || left != 0 {
        return Err(format!(
            "wrong result: of {count} processes, {live} were alive at once and {left} after the \
             stop; their numbers add up to {sum}"
        )
        .into());
    }
    println!("done");
    Ok(())
}

async fn start(share: u64, count: u64) -> Result<Vec<ServerRef<Idle>>, StartError> {
    let mut servers = Vec::new();
    for number in (share..count).step_by(SHARES as usize) {
        servers.push(Idle::start(number).await?);
    }
    Ok(servers)
}

async fn call(servers: Vec<ServerRef<Idle>>) -> Result<(u64, Vec<ServerRef<Idle>>), CallError> {
    let mut sum = 0;
    for server in &servers {
        sum += server.number().await?;
    }
    Ok((sum, servers))
}

async fn stop(servers: Vec<ServerRef<Idle>>) -> Result<(), CallError> {
    for server in servers {
        server.stop().await?;
    }
    Ok(())
}

/// The memory that this program uses, in bytes; 0 if it is unknown.
fn memory() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let size = line.and_then(|line| line.split_whitespace().next()?.parse().ok());
    size.unwrap_or(0) * 1024
}
