//! kameo with its defaults: `try_enqueue`, `Recipient`, and the `ActorPool` of `kameo_actors`. That pool
//! gives each call to the worker with the fewest calls, and has no shared queue.

use harness::{Amount, Patterns, patterns_main};
use kameo::prelude::*;
use kameo_actors::pool::{ActorPool, Dispatch};

#[derive(Actor)]
struct Counter(u64);

struct Add(u64);

impl Message<Add> for Counter {
    type Reply = u64;

    async fn handle(&mut self, Add(value): Add, _: &mut Context<Self, u64>) -> u64 {
        self.0 += value;
        self.0
    }
}

impl Message<Amount> for Counter {
    type Reply = ();

    async fn handle(&mut self, Amount(value): Amount, _: &mut Context<Self, ()>) {
        self.0 += value;
    }
}

struct Kameo;

impl Patterns for Kameo {
    const NAME: &'static str = "kameo";
    type Counter = ActorRef<Counter>;
    type Adapted = Recipient<Amount>;
    type Pool = ActorRef<ActorPool<Counter>>;

    async fn spawn() -> Self::Counter {
        Counter::spawn(Counter(0))
    }

    async fn sum(counter: &Self::Counter) -> u64 {
        counter.ask(Add(0)).await.expect("it answers")
    }

    fn enqueue(counter: &Self::Counter, add: u64) -> impl Future<Output = u64> + Send {
        let reply = counter.ask(Add(add)).try_enqueue().expect("there is room");
        async { reply.await.expect("it answers") }
    }

    fn adapt(counter: &Self::Counter) -> Self::Adapted {
        counter.clone().recipient()
    }

    async fn cast(to: &Self::Adapted, amount: Amount) {
        to.tell(amount).await.expect("it runs");
    }

    async fn pool(workers: usize) -> Self::Pool {
        ActorPool::spawn(ActorPool::new(workers, || Counter::spawn(Counter(0))))
    }

    async fn call_pool(pool: &Self::Pool, add: u64) -> u64 {
        pool.ask(Dispatch(Add(add))).await.expect("it answers")
    }
}

fn main() {
    patterns_main::<Kameo>();
}
