//! The effects of a customer's jobs, and the commands that don't depend on its type.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use noex::job::Failure;
use noex::store::{MessageFilter, Store};

use crate::console::{Outcome, unknown};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

static IS_GATE_OPEN: AtomicBool = AtomicBool::new(false);

pub(crate) fn effect(name: &str) -> Result<(), Failure> {
    println!("effect {name}");
    Ok(())
}

/// Fails until the command `open`.
pub(crate) fn gated_effect(name: &str) -> Result<(), Failure> {
    if !IS_GATE_OPEN.load(Ordering::Relaxed) {
        let delay = Duration::from_millis(100);
        return Err(Failure::after(delay, "the gate is closed"));
    }
    effect(name)
}

pub(crate) async fn obey(store: &Store, words: &[&str]) -> Outcome<String> {
    let control = |tenant: u64| store.job_control("customer", "mail").key(tenant);
    match *words {
        ["open"] => IS_GATE_OPEN.store(true, Ordering::Relaxed),
        ["pause", tenant] => control(tenant.parse()?).pause().await?,
        ["resume", tenant] => control(tenant.parse()?).resume().await?,
        ["count", queue] => return Ok(store.count_messages(&filter(queue)).await?.to_string()),
        ["front", queue] => {
            let waiting = store.messages(&filter(queue), None).await?;
            if let Some(front) = waiting.first()
                && let Some(error) = &front.error
            {
                return Ok(format!("{} failures: {error}", front.failures));
            }
        }
        _ => return unknown(),
    }
    Ok(String::new())
}

fn filter(queue: &str) -> MessageFilter {
    match queue {
        "messages" => MessageFilter::new("customer"),
        function => MessageFilter::jobs("customer", function),
    }
}
