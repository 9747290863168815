//! The remote workloads: a client process and a server process on 127.0.0.1.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::measure::{arg, emit, pct, processor_time, scaled, timed, tokio_rt};
use crate::server_process::{ServerProcess, port_to_serve};

/// Missing casts count as lost if nothing has arrived for this long.
const LOSS_TIMEOUT: Duration = Duration::from_millis(500);
const DOWN_TIMEOUT: Duration = Duration::from_secs(5);
/// More than a second, because a peer may reconnect if a session fails within its first second.
const OLD_SESSION_AGE: Duration = Duration::from_millis(1_200);
/// A peer that can't keep the pace gets no more calls than this at once, and reports a lower rate.
const PACED_CALLS_MAX: usize = 256;

/// A client's reference to a counter actor in the server process.
pub trait Remote: Clone + Send + Sync + 'static {
    const NAME: &'static str;

    /// Runs the counter, and calls [`ready`](crate::ready) as soon as it is reachable.
    fn serve(port: u16) -> impl Future<Output = ()> + Send;
    /// Connects to the counter. Called once in a process.
    fn connect(port: u16) -> impl Future<Output = Self> + Send;
    /// Adds `value` and returns the new sum.
    fn call(&self, value: u64) -> impl Future<Output = u64> + Send;
    /// Sends `payload` without a reply. May wait if the peer has flow control.
    fn cast(&self, payload: Vec<u8>) -> impl Future<Output = ()> + Send;
    /// Returns and resets the number of payload bytes that the counter has received.
    fn take_received(&self) -> impl Future<Output = u64> + Send;
    /// Monitors the counter from the first poll on, and returns when it is reported as down.
    fn down(&self) -> impl Future<Output = ()> + Send;

    /// Makes a call that the counter never answers, and returns when the call has failed. `None` if
    /// the peer does not measure this.
    fn unanswered_call(&self) -> Option<impl Future<Output = ()> + Send> {
        None::<std::future::Ready<()>>
    }

    /// Builds the runtime of either process.
    fn runtime(name: &str) -> Runtime {
        tokio_rt(name)
    }
}

/// Measures the one figure that `--only` names, with a new server process.
pub fn remote_main<P: Remote>() {
    let runtime = P::runtime(&runtime_name());
    let task = if let Some(port) = port_to_serve() {
        runtime.spawn(P::serve(port))
    } else {
        let figure = arg("--only").expect("--only names a figure");
        runtime.spawn(measure::<P>(figure, ServerProcess::start()))
    };
    runtime.block_on(task).expect("the workload does not panic");
    runtime.shutdown_background();
}

async fn measure<P: Remote>(figure: String, mut server: ServerProcess) {
    let counter = &P::connect(server.port).await;
    // A peer may open its connection only for the first message.
    counter.call(0).await;
    let figure = figure.as_str();
    match figure {
        "R1" => round_trips(counter, figure).await,
        "R2.64" => concurrent_calls(counter, figure, 64).await,
        "R2.256" => concurrent_calls(counter, figure, 256).await,
        "R3.32B" => small_casts(counter, figure, &server, 32, scaled(3_000_000)).await,
        "R3.1KiB" => small_casts(counter, figure, &server, 1 << 10, scaled(400_000)).await,
        "R4.1MiB" => large_casts(counter, figure, 1 << 20, scaled(256)).await,
        "R4.16MiB" => large_casts(counter, figure, 16 << 20, scaled(16)).await,
        "R4.calls" => calls_during_stream(counter, figure).await,
        "R5.young" => kill(counter, figure, &mut server, Duration::from_millis(20)).await,
        "R5.old" => kill(counter, figure, &mut server, OLD_SESSION_AGE).await,
        "R6.1k" => paced_calls(counter, figure, &server, 1_000).await,
        "R6.10k" => paced_calls(counter, figure, &server, 10_000).await,
        _ => panic!("unknown figure: {figure}"),
    }
}

async fn round_trips<P: Remote>(counter: &P, figure: &str) {
    for _ in 0..scaled(1_000) {
        counter.call(1).await;
    }
    let mut latencies = Vec::new();
    for _ in 0..scaled(10_000) {
        latencies.push(time_call(counter).await);
    }
    report_latencies::<P>(figure, &mut latencies);
}

async fn concurrent_calls<P: Remote>(counter: &P, figure: &str, callers: u64) {
    let each = scaled(192_000 / callers);
    let start = Instant::now();
    let mut tasks = JoinSet::new();
    for _ in 0..callers {
        let counter = counter.clone();
        tasks.spawn(async move {
            for _ in 0..each {
                counter.call(1).await;
            }
        });
    }
    tasks.join_all().await;
    let rate = (callers * each) as f64 / start.elapsed().as_secs_f64();
    report::<P>(figure, rate, "calls/s");
}

async fn small_casts<P: Remote>(
    counter: &P,
    figure: &str,
    server: &ServerProcess,
    size: usize,
    count: u64,
) {
    let sides = [("sender", std::process::id()), ("receiver", server.id())];
    let before = sides.map(|(_, id)| processor_time(id));
    let delivery = deliver(counter, size, count).await;
    for ((side, id), before) in sides.into_iter().zip(before) {
        let each = (processor_time(id) - before).as_nanos() as f64 / count as f64;
        report::<P>(&format!("{figure}.cpu_{side}"), each, "ns");
    }
    report::<P>(figure, delivery.rate, "casts/s");
    report_loss::<P>(figure, delivery.lost);
}

async fn large_casts<P: Remote>(counter: &P, figure: &str, size: usize, count: u64) {
    let delivery = deliver(counter, size, count).await;
    report::<P>(figure, delivery.rate * size as f64 / 1e6, "MB/s");
    report_loss::<P>(figure, delivery.lost);
}

/// Times small calls while another task keeps one cast of 16 MiB in flight to the same counter.
async fn calls_during_stream<P: Remote>(counter: &P, figure: &str) {
    let deadline = Instant::now() + Duration::from_millis(scaled(2_000));
    let target = counter.clone();
    let stream = tokio::spawn(async move {
        loop {
            // Filling the payload takes milliseconds, which would delay the calls on this worker.
            let payload = tokio::task::spawn_blocking(|| vec![7; 16 << 20]).await;
            target.cast(payload.expect("there is memory")).await;
            let lost = arrival(&target, 16 << 20, 1, Instant::now()).await.lost;
            if lost > 0 || Instant::now() >= deadline {
                return lost;
            }
        }
    });
    let mut latencies = Vec::new();
    while latencies.is_empty() || !stream.is_finished() {
        sleep(Duration::from_millis(1)).await;
        latencies.push(time_call(counter).await);
    }
    let lost = stream.await.expect("the stream does not panic");
    report_loss::<P>(figure, lost);
    // After a loss, most of the calls have measured an idle connection.
    if lost == 0 {
        report_latencies::<P>(figure, &mut latencies);
    }
}

/// Kills the server after `age`. Measures the time until a monitor reports it, and until a pending
/// call fails.
async fn kill<P: Remote>(counter: &P, figure: &str, server: &mut ServerProcess, age: Duration) {
    let down = async {
        counter.down().await;
        Instant::now()
    };
    let failed = async {
        counter.unanswered_call()?.await;
        Some(Instant::now())
    };
    let killed = async {
        sleep(age).await;
        let start = Instant::now();
        server.kill();
        start
    };
    let all = timeout(age + DOWN_TIMEOUT, async {
        tokio::join!(down, failed, killed)
    });
    let (down, failed, killed) = all.await.expect("the monitor fires, and the call fails");
    let delay = |end: Instant| {
        let delay = end.checked_duration_since(killed);
        delay.expect("nothing fails before the kill").as_secs_f64() * 1e3
    };
    report::<P>(figure, delay(down), "ms");
    if let Some(failed) = failed {
        report::<P>(&format!("{figure}.call"), delay(failed), "ms");
    }
}

/// Measures the processor time of calls at a fixed rate. The client's time includes reading a byte
/// and starting a task for each call, as a server does for each request.
async fn paced_calls<P: Remote>(counter: &P, figure: &str, server: &ServerProcess, rate: u64) {
    call_at_rate(counter, rate, scaled(rate / 4)).await;
    let count = scaled(2 * rate);
    let sum = counter.call(0).await;
    let ids = [std::process::id(), server.id()];
    let before = ids.map(processor_time);
    let (seconds, mut latencies) = timed(call_at_rate(counter, rate, count)).await;
    let [client, server] = [0, 1].map(|side| processor_time(ids[side]) - before[side]);
    assert_eq!(counter.call(0).await, sum + count, "each call counts once");
    for (side, time) in [
        ("client", client),
        ("server", server),
        ("total", client + server),
    ] {
        let each = time.as_secs_f64() * 1e6 / count as f64;
        report::<P>(&format!("{figure}.cpu_{side}"), each, "us");
    }
    report::<P>(figure, count as f64 / seconds, "calls/s");
    report_latencies::<P>(figure, &mut latencies);
}

/// Starts a call for each byte of the program `pacer`, and returns the latencies.
async fn call_at_rate<P: Remote>(counter: &P, rate: u64, count: u64) -> Vec<u64> {
    let this = std::env::current_exe().expect("the program has a path");
    let mut pacer = Command::new(this.with_file_name("pacer"))
        .args([rate.to_string(), count.to_string()])
        .stdout(Stdio::piped())
        .spawn()
        .expect("the pacer is in the folder of this program");
    let stdout = pacer.stdout.take().expect("stdout is a pipe");
    let ticks = pipe::Receiver::from_owned_fd(stdout.into()).expect("stdout is a pipe");
    let mut ticks = tokio::io::BufReader::new(ticks);
    let mut calls = JoinSet::new();
    let mut latencies = Vec::new();
    for _ in 0..count {
        ticks.read_u8().await.expect("the pacer runs");
        let ended = match calls.len() {
            PACED_CALLS_MAX => calls.join_next().await,
            _ => calls.try_join_next(),
        };
        latencies.extend(ended.map(|call| call.expect("the call does not panic")));
        let counter = counter.clone();
        calls.spawn(async move { time_call(&counter).await });
    }
    latencies.extend(calls.join_all().await);
    pacer.wait().expect("the pacer ends after its last byte");
    latencies
}

struct Delivery {
    /// Casts that arrived, per second.
    rate: f64,
    lost: u64,
}

/// Sends casts without pacing, and waits until they have arrived or count as lost.
async fn deliver<P: Remote>(counter: &P, size: usize, count: u64) -> Delivery {
    let start = Instant::now();
    for sent in 1..=count {
        counter.cast(vec![7; size]).await;
        // A sender that never waits would block the tasks that it wakes on its own thread.
        if sent % 256 == 0 {
            tokio::task::yield_now().await;
        }
    }
    arrival(counter, size, count, start).await
}

/// Waits until the casts that were sent since `start` have arrived or count as lost.
async fn arrival<P: Remote>(counter: &P, size: usize, count: u64, start: Instant) -> Delivery {
    let expected = count * size as u64;
    let mut received = counter.take_received().await;
    let mut last_arrival = Instant::now();
    // A peer may let a call overtake earlier casts.
    while received < expected && last_arrival.elapsed() < LOSS_TIMEOUT {
        sleep(Duration::from_millis(1)).await;
        let more = counter.take_received().await;
        if more > 0 {
            received += more;
            last_arrival = Instant::now();
        }
    }
    assert!(received <= expected, "more bytes arrived than were sent");
    let arrived = received / size as u64;
    Delivery {
        rate: arrived as f64 / (last_arrival - start).as_secs_f64(),
        lost: count - arrived,
    }
}

/// Returns the nanoseconds that one call takes.
async fn time_call<P: Remote>(counter: &P) -> u64 {
    let start = Instant::now();
    counter.call(1).await;
    start.elapsed().as_nanos() as u64
}

fn report_latencies<P: Remote>(figure: &str, latencies: &mut [u64]) {
    report::<P>(&format!("{figure}.p50"), pct(latencies, 0.5) / 1e3, "us");
    report::<P>(&format!("{figure}.p99"), pct(latencies, 0.99) / 1e3, "us");
}

fn report_loss<P: Remote>(figure: &str, lost: u64) {
    if lost > 0 {
        eprintln!("{}: {figure}: {lost} casts were lost", P::NAME);
    }
    report::<P>(&format!("{figure}.lost"), lost as f64, "casts");
}

fn report<P: Remote>(figure: &str, value: f64, unit: &str) {
    emit(P::NAME, &runtime_name(), figure, value, unit);
}

fn runtime_name() -> String {
    arg("--rt").unwrap_or_else(|| "mt2".into())
}
