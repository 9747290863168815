//! `Sales`: adds up the payments, and mails a report each night.

use std::time::Duration;

use noex::job::{Every, Failure, Job};
use noex::prelude::*;

use super::mail;

/// The key of the only entity of this type.
pub(crate) const SHOP: &str = "shop";

#[derive(Serialize, Deserialize)]
pub(crate) struct Sales {
    /// The sum since the last report.
    cents: u64,
}

#[noex::server(entity, durable, protocol = "sales")]
impl Sales {
    fn init(_shop: String) -> Self {
        Self { cents: 0 }
    }

    /// Unlike `init`, this runs at each start, so a new version can change the time.
    #[continue_]
    fn set_schedule(&self, cx: &mut Context<Self>) {
        let night = Every::cron("0 3 * * *", "Europe/Prague").expect("the schedule is valid");
        cx.repeat("night", night).report();
    }

    #[cast]
    const fn add(&mut self, cents: u64) {
        self.cents += cents;
    }

    #[call]
    const fn cents(&self) -> u64 {
        self.cents
    }

    /// If the program is down at 3:00, this runs when it is back.
    #[cast]
    fn report(&mut self, cx: &mut Context<Self>) {
        cx.job().send_report(self.cents);
        self.cents = 0;
    }

    #[job(timeout = Duration::from_secs(30))]
    async fn send_report(cents: u64, job: Job<Self>) -> Result<(), Failure> {
        let text = format!("Sales since the last report: {cents} cents.");
        mail::send(job.id(), "owner@example.com", &text).await
    }
}
