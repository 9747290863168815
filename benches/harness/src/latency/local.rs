//! The workloads in one process.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::bench::{Bench, period, wait_until, work_for};
use crate::scaled;

/// A reference to a server whose handlers do nothing.
pub trait Server: Clone + Send + Sync + 'static {
    fn start() -> impl Future<Output = Self> + Send;
    fn call(&self) -> impl Future<Output = ()> + Send;
}

pub trait Casts: Server {
    /// Sends a message without a reply. Waits while the mailbox is full.
    fn cast_wait(&self) -> impl Future<Output = ()> + Send;
}

pub trait Timers: Server {
    /// Sets `count` timers. The server calls [`count_timer`] for the message of each.
    fn set_timers(&self, count: u64, due: Instant) -> impl Future<Output = ()> + Send;
}

pub trait Entities: Server {
    /// Calls the server of a key, which starts with its first call and keeps running.
    fn call_entity(key: u64) -> impl Future<Output = ()> + Send;
}

static FIRED: AtomicU64 = AtomicU64::new(0);

/// The body of the handler of a timer.
pub fn count_timer() {
    FIRED.fetch_add(1, Ordering::Relaxed);
}

impl Bench {
    /// Probes a new server of this process during `load`.
    pub fn probe_locally<S: Server, T>(&self, load: impl FnOnce() -> T) -> T {
        let quiet = self.run(async {
            let quiet = S::start().await;
            quiet.call().await;
            quiet
        });
        let probe = move || {
            let quiet = quiet.clone();
            async move { quiet.call().await }
        };
        self.probe_during(probe, load)
    }

    pub fn quiet_node<S: Server>(&self) {
        self.probe_locally::<S, _>(|| ());
    }

    /// One task alternates between 10 µs of work and a cast.
    pub fn loop_of_casts<S: Casts>(&self) {
        let receiver = self.run(S::start());
        let period = period();
        let sender = async move {
            let began = Instant::now();
            while began.elapsed() < period {
                work_for(Duration::from_micros(10));
                receiver.cast_wait().await;
            }
        };
        let longest = self.probe_locally::<S, _>(|| self.run(longest_poll(sender)));
        self.report_time("longest_poll", longest);
    }

    /// A million timers are due together. They belong to as many servers, or to a thousand.
    pub fn timers<S: Timers>(&self) {
        let each = match self.input() {
            "T4.many" => 1,
            "T4.few" => 1_000,
            input => panic!("unknown figure: {input}"),
        };
        let count = scaled(1_000_000 / each);
        let servers: Arc<[S]> = self.run(async move {
            let mut servers = Vec::new();
            for _ in 0..count {
                servers.push(S::start().await);
            }
            servers.into()
        });

        // A trial with timers that never fire shows how long it takes to set all of them.
        let sample = servers.len().div_ceil(50);
        let began = Instant::now();
        let never = began + Duration::from_hours(1);
        self.run(set_timers(servers[..sample].into(), each, never));
        let estimate = began.elapsed() * (servers.len() / sample) as u32;

        let due = Instant::now() + 2 * estimate + Duration::from_secs(2);
        self.run(set_timers(Arc::clone(&servers), each, due));
        let start_of_probes = due - Duration::from_millis(50);
        let spare = start_of_probes.checked_duration_since(Instant::now());
        thread::sleep(spare.expect("all timers are set before they are due"));

        let duration = self.probe_locally::<S, _>(|| {
            wait_until("all timers have fired", || {
                FIRED.load(Ordering::Relaxed) == count * each
            });
            due.elapsed()
        });
        self.report_time("duration", duration);
    }

    /// A million entities start within 10 s, in batches that don't wait for each other.
    pub fn starts_of_entities<S: Entities>(&self) {
        const BATCH: u64 = 100;
        let duration = self.probe_locally::<S, _>(|| {
            let began = Instant::now();
            let mut tasks = Vec::new();
            for batch in 0..scaled(10_000) {
                let planned = began + Duration::from_millis(batch);
                thread::sleep(planned.saturating_duration_since(Instant::now()));
                tasks.push(self.runtime.spawn(async move {
                    for key in batch * BATCH..(batch + 1) * BATCH {
                        S::call_entity(key).await;
                    }
                }));
            }
            for task in tasks {
                self.runtime.block_on(task).expect("all entities start");
            }
            began.elapsed()
        });
        self.report_time("duration", duration);
    }
}

async fn set_timers<S: Timers>(servers: Arc<[S]>, each: u64, due: Instant) {
    for server in servers.iter() {
        server.set_timers(each, due).await;
    }
}

/// Runs `work`, and returns the longest time for which it held its worker.
async fn longest_poll(work: impl Future<Output = ()>) -> Duration {
    let mut work = pin!(work);
    let mut longest = Duration::ZERO;
    poll_fn(|cx| {
        let began = Instant::now();
        let poll = work.as_mut().poll(cx);
        longest = longest.max(began.elapsed());
        poll.map(|()| longest)
    })
    .await
}
