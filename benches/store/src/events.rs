//! Compares the events of a durable server with the casts of one that has no events.

use std::future::pending;
use std::time::Instant;

use noex::prelude::*;
use tokio::sync::mpsc;

use crate::rounds::{STATE_SIZE, header, line, medians, round_time};
use crate::scratch_store::ScratchStore;

const ROUNDS: usize = 7;

/// The capacity of the channel and of the mailbox. The clock is read once for so many items.
const CAPACITY: usize = 1_024;

#[derive(Serialize, Deserialize)]
struct Reader {
    sum: u64,
    padding: String,
    #[serde(skip)]
    numbers: Option<mpsc::Receiver<u64>>,
}

#[noex::server(durable, protocol = "reader of events")]
impl Reader {
    fn init(numbers: mpsc::Receiver<u64>) -> Self {
        Self {
            sum: 0,
            padding: "x".repeat(STATE_SIZE),
            numbers: Some(numbers),
        }
    }

    #[next(then = add)]
    async fn next_number(&mut self) -> u64 {
        if let Some(numbers) = &mut self.numbers
            && let Some(number) = numbers.recv().await
        {
            return number;
        }
        pending().await
    }

    const fn add(&mut self, number: u64) {
        self.sum += number;
    }

    #[call]
    const fn sum(&self) -> u64 {
        self.sum
    }
}

#[derive(Serialize, Deserialize)]
struct Adder {
    sum: u64,
    padding: String,
}

#[noex::server(durable, protocol = "adder of casts")]
impl Adder {
    fn init() -> Self {
        Self {
            sum: 0,
            padding: "x".repeat(STATE_SIZE),
        }
    }

    #[cast]
    const fn add(&mut self, number: u64) {
        self.sum += number;
    }

    #[call]
    const fn sum(&self) -> u64 {
        self.sum
    }
}

pub(crate) async fn measure(scratch: &ScratchStore) {
    let node = Node::start_local().await;
    node.open_store(&scratch.url()).await.unwrap();
    let (tx, numbers) = mpsc::channel(CAPACITY);
    let reader = Reader::start(numbers).name(Global("reader")).await.unwrap();
    let adder = Adder::start(()).name(Global("adder"));
    let adder = adder.mailbox_capacity(CAPACITY.try_into().unwrap());
    let adder = adder.await.unwrap();

    let rates = medians(ROUNDS, async || {
        let send = async || tx.send(1).await.unwrap();
        let cast = async || noex::cast_wait(&adder).add(1).await.unwrap();
        [
            stored_rate(send, async || reader.sum().await.unwrap()).await,
            stored_rate(cast, async || adder.sum().await.unwrap()).await,
        ]
    })
    .await;
    header(scratch.name(), ["events", "casts"]);
    line("stored items/s of one server", rates, "≥ 0.9");
    node.stop().await;
}

/// Sends ones for the time of a round. Returns how many a second have reached the stored `sum`.
async fn stored_rate(send: impl AsyncFn(), sum: impl AsyncFn() -> u64) -> f64 {
    let before = sum().await;
    let began = Instant::now();
    let mut sent = 0;
    while began.elapsed() < round_time() {
        for _ in 0..CAPACITY {
            send().await;
        }
        sent += CAPACITY as u64;
    }
    while sum().await < before + sent {}
    sent as f64 / began.elapsed().as_secs_f64()
}
