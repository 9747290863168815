//! Plain tokio: an unbounded channel with a one-shot channel for each reply, a boxed closure around the
//! sender, and workers that share one receiver.

use std::sync::Arc;

use harness::{Amount, Patterns, patterns_main};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::{Mutex, oneshot};

/// A value to add, and for a call the channel of the reply.
struct Request(u64, Option<oneshot::Sender<u64>>);

impl Request {
    fn handle(self, sum: &mut u64) {
        *sum += self.0;
        if let Some(reply) = self.1 {
            reply.send(*sum).expect("the caller waits");
        }
    }
}

struct Floor;

impl Patterns for Floor {
    const NAME: &'static str = "floor:tokio-unbounded";
    type Counter = UnboundedSender<Request>;
    type Adapted = Box<dyn Fn(Amount) + Send + Sync>;
    type Pool = UnboundedSender<Request>;

    async fn spawn() -> Self::Counter {
        let (tx, mut rx) = unbounded_channel::<Request>();
        tokio::spawn(async move {
            let mut sum = 0;
            while let Some(request) = rx.recv().await {
                request.handle(&mut sum);
            }
        });
        tx
    }

    async fn sum(counter: &Self::Counter) -> u64 {
        Self::enqueue(counter, 0).await
    }

    fn enqueue(counter: &Self::Counter, add: u64) -> impl Future<Output = u64> + Send {
        let (tx, rx) = oneshot::channel();
        counter.send(Request(add, Some(tx))).expect("it runs");
        async { rx.await.expect("it answers") }
    }

    fn adapt(counter: &Self::Counter) -> Self::Adapted {
        let counter = counter.clone();
        Box::new(move |Amount(add)| counter.send(Request(add, None)).expect("it runs"))
    }

    async fn cast(to: &Self::Adapted, amount: Amount) {
        to(amount);
    }

    async fn pool(workers: usize) -> Self::Pool {
        let (tx, rx) = unbounded_channel::<Request>();
        let rx = Arc::new(Mutex::new(rx));
        for _ in 0..workers {
            let rx = Arc::clone(&rx);
            tokio::spawn(async move {
                let mut sum = 0;
                loop {
                    let next = rx.lock().await.recv().await;
                    let Some(request) = next else { return };
                    request.handle(&mut sum);
                }
            });
        }
        tx
    }

    async fn call_pool(pool: &Self::Pool, add: u64) -> u64 {
        Self::enqueue(pool, add).await
    }
}

fn main() {
    patterns_main::<Floor>();
}
