//! `ChatNode`: a process of the example, with two threads and a secret.

use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use fanout::free_addr;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStderr, Command};

/// Dropping this kills the process.
pub struct ChatNode {
    pub http_addr: SocketAddr,
    cluster_addr: SocketAddr,
    child: Child,
    closed: Arc<AtomicU64>,
}

impl ChatNode {
    /// Starts a node, and waits until it serves requests.
    pub async fn start(name: &str, seed: Option<&Self>) -> Self {
        let http_addr = free_addr();
        let cluster_addr = free_addr();
        let program = std::env::current_exe().expect("the program has a path");
        let mut child = Command::new(program.with_file_name("chat"))
            .env("NOEX_NAME", name)
            .env("NOEX_LISTEN", "127.0.0.1")
            .env("NOEX_PORT", cluster_addr.port().to_string())
            .envs(seed.map(|seed| ("NOEX_SEEDS", seed.cluster_addr.to_string())))
            .env("NOEX_SECRET", "a secret that is only used for benchmarks")
            .env("HTTP_ADDR", http_addr.to_string())
            .env("CHAT_ADDR", "127.0.0.1:0")
            .env("RUST_LOG", "warn,chat=info")
            .env("TOKIO_WORKER_THREADS", "2")
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("the example is built");

        let mut log = BufReader::new(child.stderr.take().expect("stderr is a pipe")).lines();
        let mut text = String::new();
        while !text.contains("serving requests") {
            let Ok(Some(line)) = log.next_line().await else {
                panic!("the node did not start: {text}");
            };
            text += &line;
        }
        let closed = Arc::default();
        tokio::spawn(follow_log(log, Arc::clone(&closed)));
        Self {
            http_addr,
            cluster_addr,
            child,
            closed,
        }
    }

    /// Does not include the memory that the kernel has for the sockets.
    pub fn resident_bytes(&self) -> f64 {
        harness::rss_bytes_of(self.id()) as f64
    }

    pub fn processor_time(&self) -> Duration {
        harness::processor_time(self.id())
    }

    pub fn closed_for_not_reading(&self) -> u64 {
        self.closed.load(Relaxed)
    }

    fn id(&self) -> u32 {
        self.child.id().expect("the node runs")
    }
}

async fn follow_log(mut log: Lines<BufReader<ChildStderr>>, closed: Arc<AtomicU64>) {
    while let Ok(Some(line)) = log.next_line().await {
        if line.contains("the client does not read") {
            closed.fetch_add(1, Relaxed);
        } else {
            eprintln!("{line}");
        }
    }
}
