//! The part of the load with request ids and durable messages. Release 0.1.1 has no jobs.

use std::error::Error;
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;

use super::load::{Answer, RUN, Tally, pause, report, value};
use super::value::Value;

/// The number of senders. The recipient of a sender has the key of that sender plus this number.
const SENDERS: u32 = 6;

/// The pause before each look at a recipient.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A sender or a recipient. They have one type, because each type makes a handover longer.
#[derive(Serialize, Deserialize)]
struct Party {
    key: u32,
    tally: Tally,
}

#[noex::server(entity, durable, protocol = "release-party")]
impl Party {
    fn init(key: u32) -> Self {
        let tally = Tally::default();
        Self { key, tally }
    }

    #[call]
    fn add(&mut self, run: u32, value: Value, cx: &mut Context<Self>) -> Answer {
        let recipient = Self::of(self.key + SENDERS);
        cx.deliver(recipient).take(run, value.clone());
        self.tally.add(run, value)
    }

    #[cast]
    fn take(&mut self, run: u32, value: Value) {
        self.tally.add(run, value);
    }

    #[call]
    fn get(&self) -> Answer {
        self.tally.answer()
    }
}

pub(crate) async fn host() -> Result<(), Box<dyn Error>> {
    Party::host(()).min_hosts(3).await?;
    Ok(())
}

/// Calls each sender until the node stops.
pub(crate) async fn call() {
    join_all((0..SENDERS).map(call_sender)).await;
}

async fn call_sender(key: u32) {
    let sender = Party::of(key);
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

/// Waits until the recipient of a sender has handled `count` messages of this run.
async fn wait_for_message(key: u32, count: u64) -> Result<Answer, CallError> {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let answer = Party::of(key + SENDERS).get().await?;
        if answer
            .counts
            .get(&RUN)
            .is_some_and(|handled| *handled >= count)
        {
            return Ok(answer);
        }
    }
}
