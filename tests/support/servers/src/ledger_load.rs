//! `Load`: random calls and casts to entities that record all that they do. The simulation and the
//! test with OS processes share it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::ledger_history::{Event, Key, Message, Run, State};

/// The number of tasks that send random messages on each node.
const SENDERS: u32 = 4;

/// The number of calls that [`Load::call_all`] has in flight.
const CALLERS: u32 = 64;

/// The messages of one node.
pub struct Load {
    pub run: Run,
    pub keys: Key,
    /// The share of the messages with a handler that takes several 100 ms.
    pub slow_share: f64,
    pub call_timeout: Duration,
    /// Appends an event to the history.
    pub record: Box<dyn Fn(Event) + Send + Sync>,
}

impl Load {
    /// Sends random messages until the sender of `pause` is dropped, then waits for the last
    /// answers. Each task waits up to `pause` between its bursts.
    pub async fn send_at_random(&self, seed: u64, pause: watch::Receiver<Duration>) {
        let mut rng = StdRng::seed_from_u64(seed);
        let send = |task| self.send_bursts(task, StdRng::from_rng(&mut rng), pause.clone());
        join_all((0..SENDERS).map(send)).await;
    }

    /// Calls each entity once. This starts it, or shows whether it still has its state.
    pub async fn call_all(&self) {
        let call_some = async |first| {
            for key in (first..self.keys).step_by(CALLERS as usize) {
                let message = self.message(SENDERS, (key, 0));
                self.call(message, Work::default()).await;
            }
        };
        join_all((0..CALLERS).map(call_some)).await;
    }

    /// The messages of a burst go to one key and don't wait for each other, to test their order.
    async fn send_bursts(&self, task: u32, mut rng: StdRng, mut pause: watch::Receiver<Duration>) {
        let mut numbers = 0..;
        loop {
            let key = rng.random_range(0..self.keys);
            let burst = numbers.by_ref().take(rng.random_range(1..=3));
            let burst = burst.map(|number| {
                let message = self.message(task, (key, number));
                let work = self.work(key, &mut rng);
                let is_call = rng.random_bool(0.4);
                async move {
                    match is_call {
                        true => self.call(message, work).await,
                        false => self.cast(message, work),
                    }
                }
            });
            join_all(burst).await;
            let time = pause.borrow().mul_f64(rng.random());
            if let Ok(Err(_closed)) = timeout(time, pause.changed()).await {
                return;
            }
        }
    }

    const fn message(&self, task: u32, (key, number): (Key, u32)) -> Message {
        Message {
            key,
            sender: (self.run, task),
            via: None,
            number,
        }
    }

    fn work(&self, key: Key, rng: &mut StdRng) -> Work {
        let is_slow = rng.random_bool(self.slow_share);
        Work {
            time: is_slow.then(|| Duration::from_millis(rng.random_range(50..600))),
            // Entities only call smaller keys, so they can't deadlock.
            callee: (key > 0 && rng.random_bool(0.1)).then(|| rng.random_range(0..key)),
        }
    }

    async fn call(&self, message: Message, work: Work) {
        (self.record)(Event::Sent(message));
        let entity = Ledger::of(message.key);
        let answer = entity.enter(message, work).timeout(self.call_timeout).await;
        (self.record)(match answer {
            Ok(state) => Event::Answered(message, state),
            Err(error) => Event::Failed(message, error),
        });
    }

    fn cast(&self, message: Message, work: Work) {
        (self.record)(Event::Sent(message));
        if Ledger::of(message.key).post(message, work).is_err() {
            // Each error of a cast means that it was not sent.
            let error = CallError::NoConnection { sent: false };
            (self.record)(Event::Failed(message, error));
        }
    }
}

/// What a handler does after it has changed the state.
#[derive(Debug, Default, Clone, Copy, Serialize, Deserialize)]
pub struct Work {
    time: Option<Duration>,
    callee: Option<Key>,
}

/// An entity that records its start, its messages and its end.
#[derive(Serialize, Deserialize)]
pub struct Ledger {
    key: Key,
    state: State,
    /// `None` until this copy has started.
    #[serde(skip)]
    load: Option<Arc<Load>>,
}

#[noex::server(entity, movable, protocol = "ledger")]
impl Ledger {
    fn init(key: Key, _load: Arc<Load>) -> Self {
        let state = State::default();
        let load = None;
        Self { key, state, load }
    }

    #[continue_]
    fn record_start(&mut self, cx: &mut Context<Self>) {
        let load = self.load.insert(Self::shared(cx));
        (load.record)(Event::Started(self.key, load.run, self.state));
    }

    #[call]
    async fn enter(&mut self, message: Message, work: Work) -> State {
        let load = self.load.as_ref().expect("the entity has started");
        self.state = self.state.after(message);
        (load.record)(Event::Handled(message, load.run, self.state));
        if let Some(time) = work.time {
            sleep(time).await;
        }
        if let Some(key) = work.callee {
            let mut next = message;
            (next.key, next.via) = (key, Some(self.key));
            load.call(next, Work::default()).await;
        }
        self.state
    }

    #[cast]
    async fn post(&mut self, message: Message, work: Work) {
        self.enter(message, work).await;
    }
}

/// Unlike `terminate`, this also runs if the process is killed.
impl Drop for Ledger {
    fn drop(&mut self) {
        if let Some(load) = &self.load {
            (load.record)(Event::Ended(self.key, load.run));
        }
    }
}
