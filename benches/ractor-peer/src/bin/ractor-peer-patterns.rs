//! ractor with its defaults: a cast with a reply port, `DerivedActorRef`, and a `Factory` with
//! `QueuerRouting`. Its calls have no timeout here.

use harness::{Amount, Patterns, patterns_main};
use ractor::concurrency::oneshot;
use ractor::factory::queues::DefaultQueue;
use ractor::factory::routing::QueuerRouting;
use ractor::factory::*;
use ractor::{Actor, ActorProcessingErr, ActorRef, DerivedActorRef, RpcReplyPort};

enum Request {
    Add(u64, RpcReplyPort<u64>),
    Put(u64),
}

// With the feature `cluster`, ractor does not implement this for all types.
#[cfg(feature = "remote")]
impl ractor::Message for Request {}

/// The sender's message type. ractor needs its own trait and two conversions for it.
struct Put(Amount);

#[cfg(feature = "remote")]
impl ractor::Message for Put {}

impl From<Put> for Request {
    fn from(Put(Amount(value)): Put) -> Self {
        Self::Put(value)
    }
}

impl TryFrom<Request> for Put {
    type Error = ();

    fn try_from(request: Request) -> Result<Self, ()> {
        match request {
            Request::Put(value) => Ok(Self(Amount(value))),
            Request::Add(..) => Err(()),
        }
    }
}

fn handle(request: Request, sum: &mut u64) {
    match request {
        Request::Add(value, reply) => {
            *sum += value;
            reply.send(*sum).expect("the caller waits");
        }
        Request::Put(value) => *sum += value,
    }
}

struct Counter;

impl Actor for Counter {
    type Msg = Request;
    type State = u64;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Request>, (): ()) -> Result<u64, ActorProcessingErr> {
        Ok(0)
    }

    async fn handle(
        &self,
        _: ActorRef<Request>,
        request: Request,
        sum: &mut u64,
    ) -> Result<(), ActorProcessingErr> {
        handle(request, sum);
        Ok(())
    }
}

struct PoolCounter;

impl Worker for PoolCounter {
    type Key = ();
    type Message = Request;
    type State = u64;
    type Arguments = ();

    async fn pre_start(
        &self,
        _: WorkerId,
        _: &FactoryRef<(), Request>,
        (): (),
    ) -> Result<u64, ActorProcessingErr> {
        Ok(0)
    }

    async fn handle(
        &self,
        _: WorkerId,
        _: &FactoryRef<(), Request>,
        job: Job<(), Request>,
        sum: &mut u64,
    ) -> Result<(), ActorProcessingErr> {
        handle(job.msg, sum);
        Ok(())
    }
}

type CounterFactory =
    Factory<(), Request, (), PoolCounter, QueuerRouting<(), Request>, DefaultQueue<(), Request>>;

struct Ractor;

impl Patterns for Ractor {
    const NAME: &'static str = "ractor";
    type Counter = ActorRef<Request>;
    type Adapted = DerivedActorRef<Put>;
    type Pool = FactoryRef<(), Request>;

    async fn spawn() -> Self::Counter {
        Actor::spawn(None, Counter, ()).await.expect("it starts").0
    }

    async fn sum(counter: &Self::Counter) -> u64 {
        Self::enqueue(counter, 0).await
    }

    fn enqueue(counter: &Self::Counter, add: u64) -> impl Future<Output = u64> + Send {
        let (port, reply) = oneshot();
        let sent = counter.cast(Request::Add(add, port.into()));
        assert!(sent.is_ok(), "it runs");
        async { reply.await.expect("it answers") }
    }

    fn adapt(counter: &Self::Counter) -> Self::Adapted {
        counter.get_derived()
    }

    async fn cast(to: &Self::Adapted, amount: Amount) {
        assert!(to.send_message(Put(amount)).is_ok(), "it runs");
    }

    async fn pool(workers: usize) -> Self::Pool {
        let arguments = FactoryArguments::builder()
            .num_initial_workers(workers)
            .worker_builder(Box::new(worker_builder(|_id| (PoolCounter, ()))))
            .router(QueuerRouting::default())
            .queue(DefaultQueue::default())
            .build();
        let started = Actor::spawn(None, CounterFactory::default(), arguments).await;
        started.expect("it starts").0
    }

    async fn call_pool(pool: &Self::Pool, add: u64) -> u64 {
        let called = pool.call_job((), |reply| Request::Add(add, reply), None);
        let Ok(reply) = called.await else {
            panic!("the factory runs");
        };
        reply.expect("it answers")
    }
}

fn main() {
    patterns_main::<Ractor>();
}
