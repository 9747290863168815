//! `Customer`: places orders, each with a job and a durable message.

use std::env::var;
use std::time::Duration;

use noex::job::{Failure, Job};
use noex::prelude::*;
use tokio::sync::Notify;

/// Makes the `main` of the program return.
pub static EXIT: Notify = Notify::const_new();

/// Returns the mistake of the release that this program plays.
fn mistake() -> String {
    var("TEST_CUSTOMERS").unwrap_or_default()
}

#[derive(Serialize, Deserialize)]
pub struct Customer {
    orders: u64,
    referrals: u64,
}

#[noex::server(entity, durable, protocol = "customer", vis = pub)]
impl Customer {
    const fn init(_key: u32) -> Self {
        Self {
            orders: 0,
            referrals: 0,
        }
    }

    #[call]
    pub fn orders(&self) -> u64 {
        match mistake().as_str() {
            "aborts" => crate::crashing::crash(),
            "exits" => EXIT.notify_one(),
            _ => {}
        }
        self.orders
    }

    #[call]
    pub fn order(&mut self, cx: &mut Context<Self>) {
        self.orders += 1;
        cx.job().ship();
        let friend = cx.key() + 1;
        if mistake() == "sends news" {
            cx.deliver(NextCustomer::of(friend)).refer_with_bonus(5);
        } else {
            cx.deliver(Self::of(friend)).refer();
        }
    }

    #[cast]
    pub fn refer(&mut self) {
        self.referrals += 1;
    }

    #[call]
    pub async fn address(&self) {
        if mistake() == "hangs" {
            std::future::pending::<()>().await;
        }
    }

    #[call]
    pub async fn quote(&self) {
        let millis = if mistake() == "is slow" { 2_000 } else { 50 };
        tokio::time::sleep(Duration::from_millis(millis)).await;
    }

    #[job(timeout = Duration::from_secs(30))]
    async fn ship(job: Job<Self>) -> Result<(), Failure> {
        assert_ne!(mistake(), "breaks jobs", "the mistake of this release");
        // These customers have bad data, in each release.
        if job.key().is_multiple_of(50) {
            return Err(std::io::Error::other("no such street").into());
        }
        Ok(job.owner().address().await?)
    }
}

/// Has a cast that a [`Customer`] lacks.
#[derive(Serialize, Deserialize)]
struct NextCustomer {
    bonus: u64,
}

#[noex::server(entity, durable, protocol = "customer")]
impl NextCustomer {
    const fn init(_key: u32) -> Self {
        Self { bonus: 0 }
    }

    #[cast]
    const fn refer_with_bonus(&mut self, bonus: u64) {
        self.bonus += bonus;
    }
}
