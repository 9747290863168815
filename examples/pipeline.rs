//! A pipeline within one program: a stream of numbers, a pool that factorizes them, and a printer.
//!
//! ```text
//!   numbers ──► Source ──► Map, one for each core ──► Printer ──► standard output
//! ```
//!
//! Each stage waits for the next one, so try `cargo run --example pipeline | less`. The program ends
//! after the number in its argument, or on Ctrl+C. Each number that was read is still printed,
//! unless the output is then blocked for more than the 5 s that a worker has to stop.

use std::io::{self, StdoutLock, Write};
use std::num::NonZeroUsize;
use std::time::Duration;

use futures_util::stream::{self, BoxStream, StreamExt};
use noex::prelude::*;
use noex::supervisor::PartitionSupervisor;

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

/// Reads the numbers, and gives each to the worker with the least to do.
struct Source {
    pool: PartitionSupervisor,
    count: u64,
}

#[noex::server(local)]
impl Source {
    fn init(
        numbers: BoxStream<'static, u64>,
        pool: PartitionSupervisor,
        cx: &mut Context<Self>,
    ) -> Self {
        cx.monitor(cx.attach(numbers));
        Self { pool, count: 0 }
    }

    #[info]
    async fn number(&mut self, item: u64) -> anyhow::Result<()> {
        self.count += 1;
        let worker = Factorizer::at(self.pool.any());
        let cast = MapCast::Put { item };
        Ok(worker.cast_wait(cast).timeout(PATIENCE).await?)
    }

    #[info]
    fn finished(&self, down: Down) -> Flow {
        tracing::info!(count = self.count, "numbers read");
        Flow::Stop(down.reason)
    }
}

/// Applies a function to each item, and passes the result on.
struct Map<I, O: Send + 'static> {
    function: fn(I) -> O,
    next: SinkRef<O>,
}

type Factorizer = Map<u64, Factors>;

#[noex::server(local, implements(Sink<I>))]
impl<I: Send + 'static, O: Send + Sync + 'static> Map<I, O> {
    fn init(function: fn(I) -> O, next: SinkRef<O>, cx: &mut Context<Self>) -> Self {
        // With this, a stage empties its mailbox when its supervisor stops it.
        cx.trap_exit(true);
        Self { function, next }
    }

    #[cast]
    async fn put(&mut self, item: I) -> anyhow::Result<()> {
        let item = (self.function)(item);
        let cast = SinkCast::Put { item };
        Ok(self.next.cast_wait(cast).timeout(PATIENCE).await?)
    }
}

/// Owns the lock of the standard output, which is not `Send`, and whose writes block.
struct Printer(StdoutLock<'static>);

#[noex::server(local, blocking, implements(Sink<Factors>))]
impl Printer {
    fn init(cx: &mut Context<Self>) -> Self {
        cx.trap_exit(true);
        Self(io::stdout().lock())
    }

    #[cast]
    fn put(&mut self, item: Factors) -> io::Result<()> {
        writeln!(self.0, "{} = {:?}", item.number, item.primes)
    }
}

/// It stays on this node, so it needs no `Serialize`.
struct Factors {
    number: u64,
    primes: Vec<u64>,
}

fn factorize(number: u64) -> Factors {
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

#[noex::main]
async fn main() -> anyhow::Result<()> {
    let last = match std::env::args().nth(1) {
        Some(text) => text.parse()?,
        None => u64::MAX,
    };

    // A supervisor stops its children in reverse order, so the last stage comes first.
    let printer = || {
        Printer::start(())
            .name("printer")
            .mailbox_capacity(CAPACITY)
    };
    let worker =
        |_index| Factorizer::start((factorize, SinkRef::at("printer"))).mailbox_capacity(CAPACITY);
    let pool = PartitionSupervisor::new("workers");
    let workers = pool.builder(worker);
    let stages = Supervisor::builder()
        .child(ChildSpec::new("printer", printer).shutdown(Shutdown::Unlimited))
        .child(ChildSpec::supervisor("pool", move || {
            workers.clone().start()
        }))
        .start()
        .await?;

    let numbers = stream::iter(1..=last).take_until(shutdown_signal());
    let source = Source::start((numbers.boxed(), pool)).await?;
    let reason = source.ended().await;
    stages.stop().timeout(PATIENCE).await?;
    anyhow::ensure!(reason.is_orderly(), reason);
    Ok(())
}
