//! Runs the things that are compared in turn, for several rounds, and prints the medians.

use std::env;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

pub(crate) const CALLERS: u64 = 256;
pub(crate) const POOL_SIZE: u64 = 16;
pub(crate) const STATE_SIZE: usize = 200;

/// Whether the run only checks that the benchmark works.
static IS_TINY: LazyLock<bool> = LazyLock::new(|| env::args().any(|argument| argument == "tiny"));

pub(crate) fn scaled<T>(real: T, tiny: T) -> T {
    if *IS_TINY { tiny } else { real }
}

pub(crate) fn round_time() -> Duration {
    Duration::from_millis(scaled(500, 50))
}

/// Makes requests one after another for the time of a round, and returns how many were made.
pub(crate) async fn repeat<F: Future>(request: impl Fn(u64) -> F) -> u64 {
    let began = Instant::now();
    let limit = round_time();
    let mut count = 0;
    while began.elapsed() < limit {
        request(count).await;
        count += 1;
    }
    count
}

/// Runs `tasks` tasks concurrently, and returns their total number of requests.
pub(crate) async fn total<F: Future<Output = u64> + Send + 'static>(
    tasks: u64,
    task: impl Fn(u64) -> F,
) -> u64 {
    let counts = JoinSet::from_iter((0..tasks).map(task)).join_all().await;
    counts.iter().sum()
}

/// Like [`total`], for each second.
pub(crate) async fn rate<F: Future<Output = u64> + Send + 'static>(
    tasks: u64,
    task: impl Fn(u64) -> F,
) -> f64 {
    let began = Instant::now();
    total(tasks, task).await as f64 / began.elapsed().as_secs_f64()
}

/// Returns how many microseconds `work` takes.
pub(crate) async fn time(work: impl IntoFuture<Output: Sized>) -> f64 {
    let began = Instant::now();
    work.await;
    micros(began.elapsed())
}

pub(crate) fn micros(time: Duration) -> f64 {
    time.as_secs_f64() * 1e6
}

/// Returns the median of each figure in `count` rounds.
pub(crate) async fn medians<const N: usize>(
    count: usize,
    mut round: impl AsyncFnMut() -> [f64; N],
) -> [f64; N] {
    let mut rounds = Vec::new();
    for _ in 0..scaled(count, count.min(2)) {
        rounds.push(round().await);
    }
    medians_of(rounds)
}

pub(crate) fn medians_of<const N: usize>(mut rounds: Vec<[f64; N]>) -> [f64; N] {
    std::array::from_fn(|figure| {
        rounds.sort_by(|one, other| one[figure].total_cmp(&other[figure]));
        rounds[rounds.len() / 2][figure]
    })
}

pub(crate) fn header(title: &str, [measured, baseline]: [&str; 2]) {
    println!("\n{title:<56}{measured:>10}{baseline:>10}  ratio  goal");
}

pub(crate) fn line(work: &str, [measured, baseline]: [f64; 2], goal: &str) {
    let ratio = measured / baseline;
    println!("{work:<56}{measured:>10.0}{baseline:>10.0}{ratio:>7.2}  {goal}");
}
