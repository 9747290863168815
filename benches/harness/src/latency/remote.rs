//! The workloads in which the probes come from another process.

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::bench::{Bench, work_for};
use crate::ready;
use crate::server_process::{ServerProcess, port_to_serve};

/// The number of messages in the mailbox of a busy server.
pub const BACKLOG: usize = 10_000;

/// A client's reference to a quiet server in the server process.
pub trait RemoteServer: Clone + Send + Sync + 'static {
    /// Starts the quiet server, and returns when it is reachable.
    fn listen(port: u16) -> impl Future<Output = ()> + Send;
    /// Starts a server with [`BACKLOG`] messages. For each one, it runs `handler` and sends itself
    /// another, so the backlog stays without senders that would compete for the workers.
    fn start_busy(handler: Handler) -> impl Future<Output = ()> + Send;
    fn connect(port: u16) -> impl Future<Output = Self> + Send;
    /// Returns what [`handled`] returns in the server process.
    fn call(&self) -> impl Future<Output = u64> + Send;
}

static HANDLED: AtomicU64 = AtomicU64::new(0);

/// Returns the number of messages that the busy servers have handled.
pub fn handled() -> u64 {
    HANDLED.load(Ordering::Relaxed)
}

/// The work of a busy server.
pub struct Handler {
    time: Duration,
    uncounted: u64,
}

impl Handler {
    pub fn run(&mut self) {
        work_for(self.time);
        // Counting each message would make the workers contend for the counter.
        self.uncounted += 1;
        if self.uncounted == 256 {
            HANDLED.fetch_add(std::mem::take(&mut self.uncounted), Ordering::Relaxed);
        }
    }
}

impl Bench {
    /// Probes a server in another process, which is quiet or has eight busy servers. That process
    /// calls this method too, and never returns from it.
    pub fn remote_calls<S: RemoteServer>(&self) {
        let handler_time = match self.input() {
            "T0.remote" => None,
            "T2.1us" => Some(Duration::from_micros(1)),
            "T2.20us" => Some(Duration::from_micros(20)),
            input => panic!("unknown figure: {input}"),
        };
        if let Some(port) = port_to_serve() {
            self.serve::<S>(port, handler_time);
        }

        let process = ServerProcess::start();
        let quiet = self.run(S::connect(process.port));
        let call = move || {
            let quiet = quiet.clone();
            async move { quiet.call().await }
        };
        // This opens the connection, and lets the busy servers spread over the workers.
        for _ in 0..10 {
            self.run(call());
        }

        let before = self.run(call());
        let began = Instant::now();
        let call_again = call.clone();
        let probe = move || {
            let reply = call();
            async move {
                reply.await;
            }
        };
        self.probe_during(probe, || ());
        if handler_time.is_some() {
            let count = self.run(call_again()) - before;
            let rate = count as f64 / began.elapsed().as_secs_f64();
            self.report("handled", rate, "messages/s");
        }
    }

    fn serve<S: RemoteServer>(&self, port: u16, handler_time: Option<Duration>) -> ! {
        self.run(S::listen(port));
        if let Some(time) = handler_time {
            for _ in 0..8 {
                self.run(S::start_busy(Handler { time, uncounted: 0 }));
            }
        }
        ready();
        loop {
            thread::park();
        }
    }
}
