//! `examples/billing`, with a mock for its provider.

#[path = "../../../../../examples/billing/subscription.rs"]
mod subscription;

use std::time::Duration;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{Fault, explore, quiet};
use serde_json::json;
use tokio::time::sleep;

use provider::Provider;
use subscription::{Outcome, Status, Subscription, SubscriptionClient};

const PERIOD: Duration = Duration::from_mins(20);

mod provider {
    use std::collections::BTreeMap;
    use std::sync::{Arc, Mutex};

    use noex::job::{Failure, StepId};

    use super::subscription::Invoice;

    /// The period that was charged with each idempotency key.
    #[derive(Clone, Default)]
    pub(crate) struct Provider(Arc<Mutex<BTreeMap<String, u32>>>);

    impl Provider {
        pub(crate) async fn charge(&self, key: StepId, invoice: &Invoice) -> Result<bool, Failure> {
            let charges = self.0.clone();
            let period = invoice.period;
            let is_good = invoice.card == "good";
            let charge = async move {
                if is_good {
                    charges.lock().unwrap().insert(key.to_string(), period);
                }
                is_good
            };
            Ok(noex::testing::request("charge", charge).await?)
        }

        pub(super) fn periods(&self) -> Vec<u32> {
            let mut periods: Vec<u32> = self.0.lock().unwrap().values().copied().collect();
            periods.sort_unstable();
            periods
        }
    }
}

async fn host(provider: Provider) {
    Subscription::host(provider).await.unwrap();
}

async fn subscribe(card: &str) {
    let plan = json!({ "card": card, "cents": 900, "period_seconds": PERIOD.as_secs() });
    let plan = serde_json::from_value(plan).unwrap();
    assert!(Subscription::of(1).subscribe(plan).once().await.unwrap());
}

async fn periods_with(outcome: Outcome) -> Vec<u32> {
    let log = Store::current().unwrap().log::<Subscription>(1);
    let mut entries = log.after(0, usize::MAX).await.unwrap();
    entries.retain(|(_, payment)| payment.outcome == outcome);
    entries.iter().map(|(_, payment)| payment.period).collect()
}

#[tokio::test]
#[ignore = "takes long: simulates hours, with many seeds"]
async fn each_period_is_charged_at_most_once_and_none_after_a_cancellation() {
    let scenario = async |provider: Provider| {
        let subscription = Subscription::of(1);
        subscribe("declined").await;
        sleep(PERIOD + PERIOD / 20).await;
        subscription
            .change_card("good".into())
            .once()
            .await
            .unwrap();
        sleep(PERIOD / 10).await;
        quiet().await;
        sleep(PERIOD).await;
        subscription.cancel().once().await.unwrap();
        quiet().await;

        let charged = provider.periods();
        assert!(charged.is_sorted_by(|a, b| a < b), "{charged:?}");
        let paid = periods_with(Outcome::Paid).await;
        let unknown = periods_with(Outcome::Unknown).await;
        assert!(paid.iter().all(|period| charged.contains(period)));
        for period in &charged {
            assert!(paid.contains(period) || unknown.contains(period));
        }

        sleep(PERIOD).await;
        quiet().await;
        assert_eq!(provider.periods(), charged);
        assert_eq!(subscription.status().await, Ok(Status::Cancelled));
    };
    let search = explore(Provider::default, host, scenario);
    search.faults(Fault::COMMON).runs(super::runs()).await;
}
