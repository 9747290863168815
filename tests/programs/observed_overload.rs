//! The part of `observed.rs` that gets more calls than it can answer.

use std::ops::Range;
use std::time::Duration;

use noex::prelude::*;
use noex_core::{EventKind, report};
use tokio::time::sleep;

/// The time that a call takes, and the pause between two batches of calls.
const STEP: Duration = Duration::from_millis(100);

struct Stall;

#[noex::server(entity, protocol = "stall")]
impl Stall {
    fn init(_number: u32) -> Self {
        Self
    }

    #[call]
    async fn buy(&mut self) {
        sleep(STEP).await;
    }
}

pub(crate) async fn host() -> Result<(), StartError> {
    Stall::host(()).await?;
    Ok(())
}

/// Sends each key `factor` times the calls that it can answer, and does not wait for the answers.
pub(crate) async fn rush(keys: Range<u32>, factor: usize) {
    loop {
        for key in keys.clone() {
            for _ in 0..factor {
                noex::spawn(async move { Stall::of(key).buy().timeout(30 * STEP).await });
            }
        }
        sleep(STEP).await;
    }
}

/// Reports the events of a slow store and of low memory, without their causes.
pub(crate) fn report_shortages() -> Option<()> {
    let node = Node::current()?.local().clone();
    report!(warn, node, EventKind::StoreSlow, "the store is slow");
    report!(warn, node, EventKind::MemoryLow, "memory is low");
    Some(())
}
