//! The part of the load with request ids and durable messages.

use std::error::Error;
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;

use super::load::{Answer, RUN, Tally, pause, report, value};
use super::value::Value;

/// The number of keys of each entity type.
const ITEMS: u32 = 6;

/// The pause between two looks at a receiver whose message has not arrived yet.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Serialize, Deserialize)]
struct Sender {
    key: u32,
    tally: Tally,
}

#[noex::server(entity, durable, protocol = "release-sender")]
impl Sender {
    fn init(key: u32) -> Self {
        let tally = Tally::default();
        Self { key, tally }
    }

    #[call]
    fn add(&mut self, run: u32, value: Value, cx: &mut Context<Self>) -> Answer {
        cx.deliver(Recipient::of(self.key)).add(run, value.clone());
        self.tally.add(run, value)
    }
}

#[derive(Serialize, Deserialize)]
struct Recipient {
    tally: Tally,
}

#[noex::server(entity, durable, protocol = "release-recipient")]
impl Recipient {
    fn init(_key: u32) -> Self {
        let tally = Tally::default();
        Self { tally }
    }

    #[cast]
    fn add(&mut self, run: u32, value: Value) {
        self.tally.add(run, value);
    }

    #[call]
    fn get(&self) -> Answer {
        self.tally.answer()
    }
}

pub(crate) async fn host() -> Result<(), Box<dyn Error>> {
    Sender::host(()).min_hosts(3).await?;
    Recipient::host(()).min_hosts(3).await?;
    Ok(())
}

/// Calls each sender until the node stops.
pub(crate) async fn call() {
    join_all((0..ITEMS).map(call_sender)).await;
}

async fn call_sender(key: u32) {
    let sender = Sender::of(key);
    let mut count = 0_u64;
    let mut previous = None;
    while pause().await {
        // The sender may have moved to a node of the other release since it handled this id.
        if let Some(previous) = &previous {
            let repeated = sender.add(*RUN, value()).id(&(*RUN, count)).await;
            assert_eq!(&repeated, previous);
        }
        count += 1;
        let answer = sender.add(*RUN, value()).id(&(*RUN, count)).await;
        report("once", key, answer.clone());
        report("delivered", key, wait_for_message(key, count).await);
        previous = Some(answer);
    }
}

/// Waits until a recipient has handled `count` messages of this run.
async fn wait_for_message(key: u32, count: u64) -> Result<Answer, CallError> {
    loop {
        let answer = Recipient::of(key).get().await?;
        if answer
            .counts
            .get(&RUN)
            .is_some_and(|handled| *handled >= count)
        {
            return Ok(answer);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
