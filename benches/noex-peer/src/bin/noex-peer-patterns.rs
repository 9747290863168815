//! noex as the guide teaches it, with its defaults: `enqueue`, `Adapted` and `next_free`.

use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicUsize, Ordering};

use harness::{Amount, Patterns, patterns_main};
use noex::gen_server::{Adapted, At};
use noex::prelude::*;
use noex::supervisor::{NextFree, PartitionSupervisor};

/// The number of pools so far. Each one needs its own name.
static POOLS: AtomicUsize = AtomicUsize::new(0);

struct Counter(u64);

#[noex::server]
impl Counter {
    fn init() -> Self {
        Self(0)
    }

    #[call]
    fn add(&mut self, value: u64) -> u64 {
        self.0 += value;
        self.0
    }

    #[cast]
    fn put(&mut self, value: u64) {
        self.0 += value;
    }
}

struct Noex;

impl Patterns for Noex {
    const NAME: &'static str = "noex";
    type Counter = ServerRef<Counter>;
    type Adapted = Adapted<Amount>;
    type Pool = At<Counter, NextFree>;

    async fn spawn() -> Self::Counter {
        Counter::start(()).await.expect("it starts")
    }

    async fn sum(counter: &Self::Counter) -> u64 {
        counter.add(0).await.expect("it answers")
    }

    fn enqueue(counter: &Self::Counter, add: u64) -> impl Future<Output = u64> + Send {
        let reply = counter.add(add).enqueue();
        async { reply.await.expect("it answers") }
    }

    fn adapt(counter: &Self::Counter) -> Self::Adapted {
        Adapted::new(counter.clone(), |Amount(value)| CounterCast::Put { value })
    }

    async fn cast(to: &Self::Adapted, amount: Amount) {
        to.cast_wait(amount).await.expect("it runs");
    }

    async fn pool(workers: usize) -> Self::Pool {
        let workers = NonZeroUsize::new(workers).expect("a pool has workers");
        let name = format!("pool-{}", POOLS.fetch_add(1, Ordering::Relaxed));
        let pool = PartitionSupervisor::new(name).partitions(workers);
        let supervisor = pool.builder(|_index| Counter::start(()));
        supervisor.start().await.expect("it starts");
        Counter::at(pool.next_free())
    }

    async fn call_pool(pool: &Self::Pool, add: u64) -> u64 {
        pool.add(add).await.expect("it answers")
    }

    async fn run(workloads: impl Future<Output = ()> + Send + 'static) {
        let _node = Node::start_local().await;
        noex::spawn(workloads).await.expect("the workloads end");
    }

    fn task(caller: impl Future<Output = ()> + Send + 'static) {
        noex::spawn(caller);
    }
}

fn main() {
    patterns_main::<Noex>();
}
