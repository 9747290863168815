//! A stub that plays the payment provider. Replace it with the client of your provider.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use noex::job::{Failure, StepId};
use noex::prelude::*;

use crate::subscription::Invoice;

#[derive(Clone)]
pub(crate) struct Provider;

impl Provider {
    /// Charges once for each idempotency `key`. Returns `false` if the card is declined.
    pub(crate) async fn charge(&self, key: StepId, invoice: &Invoice) -> Result<bool, Failure> {
        static HAS_LOST_REPLY: AtomicBool = AtomicBool::new(false);
        if invoice.card == "declined" {
            return Ok(false);
        }
        let ledger = Ledger::of(invoice.subscription);
        ledger.record(invoice.period).id(&key).await?;
        tracing::info!(invoice.subscription, invoice.period, "charge accepted");
        tokio::time::sleep(Duration::from_millis(500)).await;
        if invoice.card == "flaky" && !HAS_LOST_REPLY.fetch_not(Ordering::Relaxed) {
            return Err("the provider's reply is lost".into());
        }
        Ok(true)
    }
}

/// The provider's books for one subscription. They are durable, so that a double charge would show
/// after a crash.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Ledger {
    periods: Vec<u32>,
}

#[noex::server(entity, durable, protocol = "ledger")]
impl Ledger {
    fn init(_subscription: u64) -> Self {
        Self::default()
    }

    #[call]
    fn record(&mut self, period: u32) {
        self.periods.push(period);
    }

    #[call]
    fn periods(&self) -> Vec<u32> {
        self.periods.clone()
    }
}
