//! A server as a task. A timer is a task that sleeps, and the entities are in sharded maps.

use std::collections::HashMap;
use std::sync::{LazyLock, Mutex};
use std::time::Instant;

use harness::latency::{Casts, Entities, Server, Timers, count_timer};
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep_until;

/// The same as the default of noex.
pub const CAPACITY: usize = 65_536;
const SHARDS: usize = 1_024;

static ENTITIES: LazyLock<[Mutex<HashMap<u64, Task>>; SHARDS]> =
    LazyLock::new(|| std::array::from_fn(|_| Mutex::default()));

enum Message {
    Call(oneshot::Sender<()>),
    Cast,
    Timer,
}

#[derive(Clone)]
pub struct Task(mpsc::Sender<Message>);

impl Task {
    fn spawn() -> Self {
        let (tx, mut rx) = mpsc::channel(CAPACITY);
        tokio::spawn(async move {
            while let Some(message) = rx.recv().await {
                match message {
                    Message::Call(reply) => reply.send(()).expect("the caller waits"),
                    Message::Cast => {}
                    Message::Timer => count_timer(),
                }
            }
        });
        Self(tx)
    }

    fn of(key: u64) -> Self {
        let shard = &ENTITIES[key as usize % SHARDS];
        let mut shard = shard.lock().expect("no task panics");
        shard.entry(key).or_insert_with(Self::spawn).clone()
    }

    async fn send(&self, message: Message) {
        self.0.send(message).await.expect("the server runs");
    }
}

impl Server for Task {
    async fn start() -> Self {
        Self::spawn()
    }

    async fn call(&self) {
        let (tx, rx) = oneshot::channel();
        self.send(Message::Call(tx)).await;
        rx.await.expect("the server replies");
    }
}

impl Casts for Task {
    async fn cast_wait(&self) {
        self.send(Message::Cast).await;
    }
}

impl Timers for Task {
    async fn set_timers(&self, count: u64, due: Instant) {
        for number in 0..count {
            let server = self.clone();
            tokio::spawn(async move {
                sleep_until(due.into()).await;
                server.send(Message::Timer).await;
            });
            // A timer is only set once its task has run.
            if number % 32 == 0 {
                tokio::task::yield_now().await;
            }
        }
    }
}

impl Entities for Task {
    async fn call_entity(key: u64) {
        Self::of(key).call().await;
    }
}
