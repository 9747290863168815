//! The workloads of overload: one server gets more calls than it can handle.

use std::hint::black_box;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;

use crate::{arg, emit, pct, processor_time, scaled, tokio_rt};

/// A server whose handler runs [`work`], and replies.
pub trait Overload: Send + Sync + Sized + 'static {
    const NAME: &'static str;

    fn start() -> impl Future<Output = Self>;
    /// Returns `false` if the call is refused, or times out.
    fn call(&self, timeout: Duration) -> impl Future<Output = bool> + Send;
}

enum Work {
    Compute {
        rounds: u64,
    },
    /// The handler uses no processor time, so all of that is the cost of the calls.
    Block(Duration),
}

static WORK: OnceLock<Work> = OnceLock::new();

/// The body of each handler.
pub fn work() {
    match WORK.get().expect("it is set before the server starts") {
        Work::Compute { rounds } => compute(*rounds),
        Work::Block(time) => thread::sleep(*time),
    }
}

/// Measures the figure in `--only`.
pub fn overload_main<P: Overload>() {
    let figure = arg("--only").expect("--only names a figure");
    let threads = arg("--rt").unwrap_or_else(|| "mt2".into());
    let handler_time = Duration::from_micros(scaled(2_000));
    let load = figure.strip_prefix("O1.x");
    WORK.get_or_init(|| match load {
        Some(_) => Work::Compute {
            rounds: rounds_in(handler_time),
        },
        None => Work::Block(handler_time),
    });

    let runtime = tokio_rt(&threads);
    let bench = Bench {
        server: Arc::new(runtime.block_on(P::start())),
        runtime,
        timeout: Duration::from_millis(scaled(1_000)),
    };
    let put = |name: &str, value: f64, unit: &str| {
        emit(P::NAME, &threads, &format!("{figure}.{name}"), value, unit);
    };
    match (load, figure.as_str()) {
        (Some(load), _) => bench.goodput(load.parse().expect("the load is a number"), put),
        (None, "O2") => bench.cost_of_a_failure(put),
        (None, "O3") => bench.rate_of_refusals(put),
        (None, _) => panic!("unknown figure: {figure}"),
    }
    bench.runtime.shutdown_background();
}

struct Bench<P> {
    server: Arc<P>,
    runtime: Runtime,
    timeout: Duration,
}

/// The calls that have ended in a period.
#[derive(Default)]
struct Outcomes {
    /// The nanoseconds of each answer that has arrived in time.
    answers: Vec<u64>,
    /// The nanoseconds of each refusal, time-out and late answer.
    failures: Vec<u64>,
}

impl<P: Overload> Bench<P> {
    fn goodput(&self, load: f64, put: impl Fn(&str, f64, &str)) {
        let capacity = self.capacity();
        let mut warm_up = self.timeout;
        if load > 1.0 {
            // The time until a call waits for its whole time-out, and a margin.
            warm_up += self.timeout.mul_f64(1.0 / (load - 1.0) + 0.5);
        }
        let period = 3 * self.timeout;
        let outcomes = Arc::default();
        self.offer(capacity * load, warm_up, &outcomes);
        take(&outcomes);
        let offered = self.offer(capacity * load, period, &outcomes);
        let mut outcomes = take(&outcomes);

        let possible = (capacity * period.as_secs_f64()).min(offered as f64);
        let goodput = 100.0 * outcomes.answers.len() as f64 / possible;
        put("capacity", capacity, "calls/s");
        put("goodput", goodput, "%");
        for (name, times) in [
            ("answer", &mut outcomes.answers),
            ("failure", &mut outcomes.failures),
        ] {
            if !times.is_empty() {
                put(&format!("{name}.p50"), pct(times, 0.5) / 1e6, "ms");
                put(&format!("{name}.p99"), pct(times, 0.99) / 1e6, "ms");
            }
        }
    }

    /// The time includes the start of a task for each call, which is the same for all peers.
    fn cost_of_a_failure(&self, put: impl Fn(&str, f64, &str)) {
        let rate = 100.0 * self.capacity();
        let outcomes = Arc::default();
        self.offer(rate, 2 * self.timeout, &outcomes);
        take(&outcomes);
        let before = processor_time(std::process::id());
        self.offer(rate, 2 * self.timeout, &outcomes);
        let used = processor_time(std::process::id()) - before;
        let failures = take(&outcomes).failures.len() as f64;
        put("processor", used.as_secs_f64() * 1e6 / failures, "µs/call");
    }

    /// The handler blocks one thread, so this is the rate of the other one.
    fn rate_of_refusals(&self, put: impl Fn(&str, f64, &str)) {
        let refusals = Arc::new(AtomicU64::new(0));
        for _ in 0..2_000 {
            let server = Arc::clone(&self.server);
            let refusals = Arc::clone(&refusals);
            let timeout = self.timeout;
            self.runtime.spawn(async move {
                loop {
                    if !server.call(timeout).await {
                        refusals.fetch_add(1, Ordering::Relaxed);
                    }
                    tokio::task::yield_now().await;
                }
            });
        }
        thread::sleep(2 * self.timeout);
        let before = refusals.load(Ordering::Relaxed);
        let began = Instant::now();
        thread::sleep(2 * self.timeout);
        let count = refusals.load(Ordering::Relaxed) - before;
        let rate = count as f64 / began.elapsed().as_secs_f64();
        put("refusals", rate, "calls/s");
    }

    /// Returns the answers a second to a few callers in a loop, which keep the server busy.
    fn capacity(&self) -> f64 {
        let began = Instant::now();
        let callers = [(); 8].map(|()| {
            let server = Arc::clone(&self.server);
            let timeout = self.timeout;
            self.runtime.spawn(async move {
                let mut answers = 0_u32;
                while began.elapsed() < timeout {
                    assert!(server.call(timeout).await, "a few callers are no overload");
                    answers += 1;
                }
                answers
            })
        });
        let mut answers = 0;
        for caller in callers {
            answers += self.runtime.block_on(caller).expect("the caller ends");
        }
        f64::from(answers) / began.elapsed().as_secs_f64()
    }

    /// Begins `rate` calls a second, at random times, and returns their number. This thread is not
    /// one of the runtime, so a busy server can't slow the load down.
    fn offer(&self, rate: f64, period: Duration, outcomes: &Arc<Mutex<Outcomes>>) -> u64 {
        let began = Instant::now();
        let mut random = 0x9e37_79b9_7f4a_7c15;
        let mut next = 0.0;
        let mut offered = 0;
        while began.elapsed() < period {
            let now = began.elapsed().as_secs_f64();
            while next <= now {
                self.begin_call(Arc::clone(outcomes));
                offered += 1;
                random = xorshift(random);
                next -= (random as f64 / u64::MAX as f64).ln() / rate;
            }
            thread::sleep(Duration::from_millis(1));
        }
        offered
    }

    fn begin_call(&self, outcomes: Arc<Mutex<Outcomes>>) {
        let server = Arc::clone(&self.server);
        let timeout = self.timeout;
        let began = Instant::now();
        self.runtime.spawn(async move {
            let is_answered = server.call(timeout).await;
            let time = began.elapsed();
            let mut outcomes = outcomes.lock().expect("no caller panics");
            if is_answered && time <= timeout {
                outcomes.answers.push(time.as_nanos() as u64);
            } else {
                outcomes.failures.push(time.as_nanos() as u64);
            }
        });
    }
}

fn take(outcomes: &Mutex<Outcomes>) -> Outcomes {
    std::mem::take(&mut outcomes.lock().expect("no caller panics"))
}

/// Returns the rounds that [`compute`] does in `time`, by the fastest of several tries.
fn rounds_in(time: Duration) -> u64 {
    const ROUNDS: u64 = 200_000;
    let mut fastest = Duration::MAX;
    for _ in 0..20 {
        let began = Instant::now();
        compute(ROUNDS);
        fastest = fastest.min(began.elapsed());
    }
    (ROUNDS as f64 * time.div_duration_f64(fastest)) as u64
}

#[inline(never)]
fn compute(rounds: u64) {
    let mut value = black_box(1);
    for _ in 0..black_box(rounds) {
        value = xorshift(value);
    }
    black_box(value);
}

pub(crate) fn xorshift(mut value: u64) -> u64 {
    value ^= value << 13;
    value ^= value >> 7;
    value ^ (value << 17)
}
