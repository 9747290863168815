//! A pipeline within one program: a stream of numbers, a pool that factorizes them, and a printer.
//!
//! ```text
//!   numbers ──► read ──► Map, one for each core ──► Printer ──► standard output
//! ```
//!
//! Each stage waits for the next one, so try `cargo run --example pipeline | less`. The program ends
//! after the number in its argument, or on Ctrl+C. Each number that was read is still printed. After
//! Ctrl+C, that must not take more than 15 s, unless you set a time such as `NOEX_STOP_TIMEOUT=5m`.
//!
//! A panic loses only the number that has caused it. To see that, run the example with the
//! arguments `20 source=3 worker=7 printer=19`.

use std::io::{self, Stdout, Write};
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures_util::stream::{self, BoxStream, StreamExt};
use noex::prelude::*;
use noex::supervisor::{AutoShutdown, PartitionSupervisor};
use tokio::sync::Mutex;

/// How many items wait before each stage.
const CAPACITY: NonZeroUsize = NonZeroUsize::new(16).unwrap();

/// A pipeline has no cycle, so its stages can wait without a limit.
const PATIENCE: Duration = Duration::MAX;

/// Any server that takes items of the type `T`.
#[noex::protocol(local)]
trait Sink<T> {
    #[cast]
    fn put(&mut self, item: T);
}

/// The input. It outlives each task that reads it.
type Numbers = Arc<Mutex<BoxStream<'static, u64>>>;

/// Reads the numbers, and passes them on.
async fn read(numbers: Numbers, next: SinkRef<u64>) -> anyhow::Result<()> {
    let mut numbers = numbers.lock().await;
    while let Some(number) = numbers.next().await {
        panic_if_asked("source", number);
        noex::cast_wait(&next).put(number).timeout(PATIENCE).await?;
    }
    Ok(())
}

/// Applies a function to each item, and passes the result on.
struct Map<I, O: Send + 'static> {
    function: fn(I) -> O,
    next: SinkRef<O>,
}

type Factorizer = Map<u64, Factors>;

#[noex::server(local, implements(Sink<I>))]
impl<I: Send + 'static, O: Send + Sync + 'static> Map<I, O> {
    fn init(function: fn(I) -> O, next: SinkRef<O>) -> Self {
        Self { function, next }
    }

    #[cast]
    async fn put(&mut self, item: I) -> anyhow::Result<()> {
        let item = (self.function)(item);
        let sent = noex::cast_wait(&self.next).put(item);
        Ok(sent.timeout(PATIENCE).await?)
    }
}

/// Writes to the standard output, which can block.
struct Printer(Stdout);

#[noex::server(local, blocking, implements(Sink<Factors>))]
impl Printer {
    fn init() -> Self {
        Self(io::stdout())
    }

    #[cast]
    fn put(&mut self, item: Factors) -> io::Result<()> {
        panic_if_asked("printer", item.number);
        writeln!(self.0, "{} = {:?}", item.number, item.primes)
    }
}

/// It stays on this node, so it needs no `Serialize`.
struct Factors {
    number: u64,
    primes: Vec<u64>,
}

fn factorize(number: u64) -> Factors {
    panic_if_asked("worker", number);
    let mut primes = Vec::new();
    let mut rest = number;
    for divisor in 2..=number.isqrt() {
        while rest.is_multiple_of(divisor) {
            primes.push(divisor);
            rest /= divisor;
        }
    }
    if rest > 1 {
        primes.push(rest);
    }
    Factors { number, primes }
}

/// Panics if the program has an argument such as `worker=7`.
fn panic_if_asked(stage: &str, number: u64) {
    static FAULTS: LazyLock<Vec<String>> = LazyLock::new(|| std::env::args().skip(2).collect());
    let fault = format!("{stage}={number}");
    assert!(!FAULTS.contains(&fault), "asked to panic: {fault}");
}

#[noex::main]
async fn main() -> anyhow::Result<()> {
    let last = match std::env::args().nth(1) {
        Some(text) => text.parse()?,
        None => u64::MAX,
    };
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let numbers = stream::iter(1..=last)
        .take_until(shutdown_signal())
        .inspect(|number| COUNT.store(*number, Ordering::Relaxed));
    let numbers = Arc::new(Mutex::new(numbers.boxed()));

    let printer = || {
        Printer::start(())
            .name("printer")
            .mailbox_capacity(CAPACITY)
    };
    let worker =
        |_index| Factorizer::start((factorize, SinkRef::at("printer"))).mailbox_capacity(CAPACITY);
    let pool = PartitionSupervisor::new("workers");
    let workers = pool.builder(worker).shutdown(Shutdown::Unlimited);
    let source = move || read(Arc::clone(&numbers), SinkRef::at(pool.clone()));

    // When the source has finished, the supervisor stops the other stages in reverse order. So the
    // last stage comes first here, and each one empties its mailbox while the next still runs.
    let stages = Supervisor::builder()
        .auto_shutdown(AutoShutdown::AnySignificant)
        .child(ChildSpec::new("printer", printer).shutdown(Shutdown::Unlimited))
        .child(ChildSpec::supervisor("pool", move || {
            workers.clone().start()
        }))
        .child(ChildSpec::try_task("source", source).significant())
        .start()
        .await?;

    let reason = stages.ended().await;
    tracing::info!(count = COUNT.load(Ordering::Relaxed), "numbers read");
    anyhow::ensure!(reason == ExitReason::Shutdown, reason);
    Ok(())
}
